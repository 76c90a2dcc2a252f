"""Every model names its rows, as the shell and the admin's log show them."""

from __future__ import annotations

import uuid
from datetime import UTC, datetime

import pytest
from django.apps import apps
from django.db import models

MODELS = list(apps.get_app_config("pgbus").get_models())


def unsaved_row(model, number):
    """Return a row whose texts, numbers, ids and times all derive from `number`."""
    samples = {
        (models.CharField, models.TextField): f"text-{number}",
        (models.IntegerField, models.ForeignKey): number,
        models.UUIDField: uuid.UUID(int=number),
        models.DateTimeField: datetime(2026, 1, number, tzinfo=UTC),
    }
    row = model()
    for field in model._meta.concrete_fields:
        for field_classes, value in samples.items():
            if isinstance(field, field_classes):
                setattr(row, field.attname, value)
    return row


@pytest.mark.parametrize("model", MODELS, ids=lambda model: model.__name__)
def test_the_name_of_a_row_tells_it_from_another_without_a_query(model):
    """The test has no access to the database, so a query would fail it."""
    first, second = unsaved_row(model, 1), unsaved_row(model, 2)
    assert str(first) != str(second)
    assert str(first) != models.Model.__str__(first)
