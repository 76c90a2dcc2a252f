"""Each declaration in the guide to uniqueness and limits meets its need."""

from __future__ import annotations

import sys
import threading
from contextlib import contextmanager
from types import ModuleType, SimpleNamespace
from unittest import mock

import pytest
from django.apps.registry import Apps
from django.db import connection, models

from django_pgbus.events.handlers import handlers
from django_pgbus.models import BlockedExecution, Message
from django_pgbus.testing import run_enqueued
from tests.support.pages import blocks_of
from tests.support.running import a_worker, run_burst
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])

PAGE = "guides/uniqueness-and-limits.md"
APP = "limits_guide"


@pytest.fixture
def paste(monkeypatch):
    """Return a function that loads one example into an app with mock clients and, optionally, one model."""
    created = {}

    def load(need, model=None, **fields):
        if model:
            meta = type("Meta", (), {"app_label": APP, "apps": Apps()})
            created[model] = type(model, (models.Model,), {"__module__": APP, "Meta": meta, **fields})
            with connection.schema_editor() as editor:
                editor.create_model(created[model])
        module = ModuleType(f"{APP}.{need}")
        module.__package__ = APP
        monkeypatch.setitem(sys.modules, APP, ModuleType(APP))
        monkeypatch.setitem(
            sys.modules, f"{APP}.clients", mock.Mock(spec=["gateway", "crm", "search", "vendor", "retry_after"])
        )
        monkeypatch.setitem(sys.modules, f"{APP}.models", SimpleNamespace(**created))
        monkeypatch.setitem(sys.modules, module.__name__, module)
        (block,) = (block for block in blocks_of(PAGE) if block.mark == f"need: {need}")
        exec(compile("\n" * block.line + block.text, f"docs/{PAGE}", "exec"), vars(module))
        return module

    with mock.patch.dict(handlers, clear=True):
        yield load
    with connection.schema_editor() as editor:
        for model in created.values():
            editor.delete_model(model)


@contextmanager
def hanging(client_method, answer=None):
    """Run a worker with spare threads, in which calls of the method hang until the block ends. Then run all other jobs."""
    calls = []
    released = threading.Event()

    def hang(*args, **kwargs):
        calls.append(args)
        assert released.wait(TIMEOUT_SECONDS)
        return answer

    client_method.side_effect = hang
    with a_worker(threads=6):
        try:
            yield calls
        finally:
            released.set()
    run_burst()


def test_an_order_is_charged_once(paste):
    shop = paste("charge", "Order", total=models.IntegerField(), paid=models.BooleanField(default=False))
    charges = []
    remembered = set()

    def charge_and_lose_the_reply(amount, idempotency_key=None):
        if idempotency_key is None or idempotency_key not in remembered:
            remembered.add(idempotency_key)
            charges.append(amount)
            raise TimeoutError

    shop.gateway.charge.side_effect = charge_and_lose_the_reply
    orders = [shop.Order.objects.create(total=total) for total in (10, 20)]
    for order in orders:
        first = shop.charge_order.enqueue(order.pk)
        assert shop.charge_order.enqueue(order.pk).id == first.id
    run_enqueued(include_delayed=True, raise_failures=False)
    assert shop.gateway.charge.call_count == 4
    assert shop.Order.objects.filter(paid=True).count() == 2

    remembered.clear()  # By now, both the gateway's key and the uniqueness key are gone.
    shop.charge_order.enqueue(orders[0].pk)
    assert len(run_enqueued()) == 1
    assert sorted(charges) == [10, 20]


def test_a_customers_jobs_wait_only_for_each_other(paste):
    shop = paste("customer")
    for customer, order in [(7, 1), (7, 2), (8, 3)]:
        shop.sync_order.enqueue(customer, order)
    with hanging(shop.crm.push) as calls:
        until(lambda: len(calls) >= 2)
        assert sorted(calls) == [(7, 1), (8, 3)]
        assert BlockedExecution.objects.count() == 1
    assert calls[2:] == [(7, 2)]


def test_the_gateway_gets_four_calls_at_once(paste):
    shop = paste("gateway")
    for order in range(6):
        shop.check_payment.enqueue(order)
    with hanging(shop.gateway.status) as calls:
        until(lambda: len(calls) >= 4)
        assert BlockedExecution.objects.count() == 2
    assert sorted(calls) == [(order,) for order in range(6)]


def test_one_customers_backlog_leaves_a_slot_to_the_others(paste):
    shop = paste("shares")
    invoices = [(customer, number) for number, customer in enumerate([1, 1, 1, 1, 1, 2, 3, 4])]
    for invoice in invoices:
        shop.send_invoice.enqueue(*invoice)
    with hanging(shop.vendor.send, mock.Mock(status_code=200)) as calls:
        until(lambda: len(calls) >= 3 and BlockedExecution.objects.count() == 5)
        assert sorted(customer for customer, _ in calls) == [1, 1, 2]
    assert sorted(calls) == invoices


def test_twelve_saves_during_a_run_cause_one_more_that_sees_the_last(paste):
    shop = paste("reindex", "Product", name=models.TextField())
    product = shop.Product.objects.create(name="first")
    with hanging(shop.search.index) as calls:
        until(lambda: calls)
        for number in range(1, 13):
            product.name = f"save {number}"
            product.save()
        until(lambda: Message.objects.count() == 1 and BlockedExecution.objects.count() == 1)
        assert len(calls) == 1
    assert calls == [(product.pk, "first"), (product.pk, "save 12")]
