"""The shop's export: the file, cancellation, and who may use its pages."""

from __future__ import annotations

import csv
import io
from unittest import mock

import pytest
from django.test import Client
from django.urls import reverse
from shop import exports
from shop.models import Export, Order

from django_pgbus import cancel, get_progress
from django_pgbus.models import Archived, DeadLetter
from django_pgbus.testing import run_enqueued
from tests.support.factories import PaymentFactory, UserFactory
from tests.support.shop import create_orders

pytestmark = [pytest.mark.django_db, pytest.mark.urls("config.urls")]


def state(export):
    return exports.status(Export.objects.get(pk=export.pk)).state


def downloaded(client, export):
    response = client.get(reverse("export-download", args=[export.pk]))
    return list(csv.DictReader(io.StringIO(response.content.decode(), newline="")))


@pytest.fixture
def export(client):
    client.force_login(UserFactory(username="ann", permissions=["view_order"]))
    client.post(reverse("export-start"))
    return Export.objects.get()


@pytest.mark.parametrize("count", [0, 4, 5])
def test_the_file_has_each_order_once(client, export, monkeypatch, count):
    monkeypatch.setattr(exports, "ORDERS_PER_QUERY", 2)
    create_orders(count)
    assert state(export) == "waiting"
    run_enqueued()
    assert state(export) == "finished"
    assert [(row["order_id"], row["amount"]) for row in downloaded(client, export)] == [
        (str(number), "9.90") for number in range(1, count + 1)
    ]


def test_text_stays_text(client, export):
    formulas, plain = ["=1+1", "+1", "-1", "@SUM(A1)", "\t=1", "\r=1", " =1"], ['a,"b"\n=c', "Zoë"]
    create_orders(len(formulas + plain))
    for number, text in enumerate(formulas + plain, start=1):
        PaymentFactory(order=Order.objects.get(pk=number), amount=1, reference=text)
    run_enqueued()
    assert [row["payment_reference"] for row in downloaded(client, export)] == [f"'{one}" for one in formulas] + plain


def test_a_waiting_export_is_cancelled(client, export):
    client.post(reverse("export-cancel", args=[export.pk]))
    assert state(export) == "cancelled"
    assert [result.task.name for result in run_enqueued()] == ["mark_failed"]
    Archived.objects.all().delete()
    assert state(export) == "cancelled"


def test_a_running_export_stops_and_leaves_no_file(client, export):
    create_orders(3)
    with mock.patch.object(exports, "as_cell", side_effect=lambda value: cancel(export.job_id)):
        run_enqueued(raise_failures=False)
    assert state(export) == "cancelled"
    assert client.get(reverse("export-download", args=[export.pk])).status_code == 404


def test_a_finished_export_survives_a_late_cancel_and_the_deletion_of_its_job(client, export):
    create_orders(2)
    run_enqueued()
    assert get_progress(export.job_id).done == 2
    client.post(reverse("export-cancel", args=[export.pk]))
    Archived.objects.all().delete()
    assert state(export) == "finished"
    assert len(downloaded(client, export)) == 2


def test_an_error_is_shown_as_a_failure(export):
    with mock.patch.object(exports, "_rows", side_effect=OSError):
        run_enqueued(include_delayed=True, raise_failures=False)
    assert state(export) == "failed"
    assert Export.objects.get().failure == "failed"
    DeadLetter.objects.all().delete()
    assert state(export) == "failed"


@pytest.mark.parametrize(
    ("user", "expected"),
    [({"is_staff": True}, 200), ({}, 404), ({"is_staff": True, "permissions": []}, 404), (None, 302)],
)
def test_only_the_owner_and_staff_who_may_view_orders_have_access(client, export, user, expected):
    run_enqueued()
    waiting = exports.start(export.owner)
    client.logout()
    if user is not None:
        client.force_login(UserFactory(username="bob", **{"permissions": ["view_order"], **user}))
    for name in ("export", "export-progress", "export-download"):
        assert client.get(reverse(name, args=[export.pk])).status_code == expected
    assert (str(export.pk).encode() in client.get(reverse("exports")).content) == (expected == 200)
    client.post(reverse("export-cancel", args=[waiting.pk]))
    assert state(waiting) == ("cancelled" if expected == 200 else "waiting")


def test_starting_needs_the_permission_to_view_orders(client):
    client.force_login(UserFactory(username="bob"))
    assert client.post(reverse("export-start")).status_code == 403
    assert not Export.objects.exists()


def test_starting_and_cancelling_need_a_post_with_a_csrf_token(export):
    client = Client(enforce_csrf_checks=True)
    client.force_login(export.owner)
    for url in (reverse("export-start"), reverse("export-cancel", args=[export.pk])):
        assert (client.get(url).status_code, client.post(url).status_code) == (405, 403)
    assert state(Export.objects.get()) == "waiting"
