"""The recipe for a service's Retry-After header keeps its promise."""

from __future__ import annotations

import sys
from types import ModuleType, SimpleNamespace
from unittest import mock

import pytest
from django.utils.http import http_date

from django_pgbus import TryLater
from django_pgbus.limits.breakers import hooks
from django_pgbus.models import Archived, BlockedExecution
from django_pgbus.tasks import lifecycle
from tests.support.pages import blocks_of
from tests.support.running import a_worker
from tests.support.terminal import document, pgbus
from tests.support.waiting import until

APP = "breakers_guide"
NOW = 1_800_000_000


@pytest.fixture
def shop(monkeypatch):
    """The recipe as a module, with a mock client."""
    module = ModuleType(f"{APP}.tasks")
    module.__package__ = APP
    monkeypatch.setitem(sys.modules, APP, ModuleType(APP))
    monkeypatch.setitem(sys.modules, f"{APP}.clients", mock.Mock(spec=["crm"]))
    monkeypatch.setitem(sys.modules, module.__name__, module)
    (block,) = (block for block in blocks_of("guides/circuit-breakers.md") if block.mark == "need: retry_after")
    exec(compile("\n" * block.line + block.text, f"docs/{block.page}", "exec"), vars(module))
    with mock.patch.dict(hooks._last_seen_by_key, clear=True):
        yield module


def refusal(header):
    return mock.Mock(status_code=429, headers={} if header is None else {"Retry-After": header})


@pytest.mark.parametrize(
    ("header", "seconds"),
    [
        ("120", 120),
        ("2.5", 2.5),
        ("0", 1),
        ("-1", 1),
        ("nan", 1),
        ("2592000", 86_400),
        (http_date(NOW + 90), 90),
        (http_date(NOW - 90), 1),
        (None, 30),
        ("soon", 30),
    ],
)
def test_each_form_of_the_header_gives_a_delay(shop, header, seconds):
    shop.time = SimpleNamespace(time=lambda: NOW)
    shop.crm.push.return_value = refusal(header)
    with pytest.raises(TryLater) as raised:
        shop.push_order.func(1)
    assert raised.value.seconds == seconds


@pytest.mark.django_db(transaction=True)
def test_one_refusal_makes_all_jobs_wait_while_the_status_is_ok(shop):
    shop.crm.push.return_value = refusal("240")
    with a_worker("*, @*"):
        first = shop.push_order.enqueue(0)
        until(lambda: BlockedExecution.objects.count() == 1)
        for order in range(1, 10):
            shop.push_order.enqueue(order)
        until(lambda: BlockedExecution.objects.count() == 10)
        assert shop.crm.push.call_count == 1
        assert set(BlockedExecution.objects.values_list("attempts", flat=True)) == {0}
        assert pgbus("status", "--check").code == 0, document("status")["reasons"]

        shop.crm.push.return_value = mock.Mock(status_code=200)
        lifecycle.run_now([int(first.id)])
        until(lambda: Archived.objects.filter(outcome="succeeded").count() == 10)
    assert shop.crm.push.call_count == 11
