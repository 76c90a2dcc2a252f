"""Every list has the one toolbar, and colours a job by its risk."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.contrib import admin
from django.test import Client
from django.urls import reverse

from django_pgbus.admin.batches import BatchStateFilter
from django_pgbus.models import Batch
from tests.admin.job_lists import listed
from tests.support import rows
from tests.support.factories import BatchFactory, DelayedFactory

pytestmark = pytest.mark.django_db

LISTS = "message blockedexecution error queuestate worker schedule batch subscription runcount semaphore streamlog"


@pytest.mark.parametrize("model", LISTS.split())
def test_a_list_has_one_toolbar(model: str, admin_client: Client) -> None:
    text = admin_client.get(reverse(f"admin:pgbus_{model}_changelist")).text
    assert text.count('id="toolbar"') == text.count('class="pgbus-toolbar"') == 1
    assert 'id="changelist-filter"' not in text


def test_a_search_and_a_filter_keep_each_other(admin_client: Client) -> None:
    text = admin_client.get(reverse("admin:pgbus_batch_changelist", query={"q": "7", "state": "finished"})).text
    assert '<input type="hidden" name="state" value="finished">' in text
    assert text.count('name="q"') == 1
    assert '<a href="?q=7&amp;state=finished" aria-current="true">' in text


def test_a_projects_filter_keeps_its_template(
    admin_client: Client, monkeypatch: Any, settings: Any, tmp_path: Any
) -> None:
    class Own(BatchStateFilter):
        template = "own_filter.html"

    (tmp_path / Own.template).write_text("<p>{{ choices|length }} own choices</p>")
    settings.TEMPLATES = [{**settings.TEMPLATES[0], "DIRS": [tmp_path]}]
    monkeypatch.setattr(admin.site.get_model_admin(Batch), "list_filter", [Own])
    BatchFactory()
    assert admin_client.get(reverse("admin:pgbus_batch_changelist")).text.count("3 own choices") == 1


@pytest.mark.parametrize(("reason", "kind"), [("scheduled", "planned"), ("snoozed", "planned"), ("retry", "waiting")])
def test_only_a_setback_makes_a_delayed_job_amber(reason: str, kind: str, admin_client: Client) -> None:
    DelayedFactory(reason=reason, due_at=rows.now() + timedelta(hours=1))
    [row] = listed(admin_client, "delayed")["rows"]
    assert row["standing"].kind == kind
