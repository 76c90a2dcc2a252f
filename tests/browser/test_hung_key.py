"""A real worker has one key that hangs and one that is busy. An operator tells them apart, and frees the first."""

from __future__ import annotations

import re
import threading
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from django_pgbus import limits_concurrency, task
from django_pgbus.models import BlockedExecution, Slot
from tests.browser.checks import NARROW, faults, keep
from tests.browser.states import locks
from tests.support.queueing import state
from tests.support.rows import now
from tests.support.running import a_worker
from tests.support.waiting import until

pytestmark = [
    pytest.mark.browser,
    pytest.mark.django_db(transaction=True, databases="__all__"),
    pytest.mark.usefixtures("strict"),
]

TIMEOUT_MILLISECONDS = 60_000
gateway_answers = threading.Event()
turns = threading.Semaphore(0)


def call_the_gateway():
    gateway_answers.wait(300)


@limits_concurrency(to=1, key="gateway")
@task
def charge(hangs):
    if hangs:
        call_the_gateway()


@limits_concurrency(to=1, key="imports")
@task
def import_row():
    turns.acquire(timeout=300)


def test_the_hung_key_is_found_explained_and_freed(opened, complaints, settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "VISIBILITY_TIMEOUT": 5}
    gateway_answers.clear()
    holder, waiter = (int(charge.enqueue(hangs).id) for hangs in (True, False))
    imports = [int(import_row.enqueue().id) for _ in range(10)]
    with a_worker("*: 3"):
        try:
            until(lambda: Slot.objects.filter(leased_until__isnull=False).count() == 2, seconds=60, pause=0.1)
            # Both keys have kept jobs waiting for long, but only one of them changes hands.
            long_ago = now() - timedelta(minutes=20)
            Slot.objects.update(taken_at=long_ago)
            BlockedExecution.objects.update(parked_at=long_ago)
            turns.release(2)
            until(lambda: state(imports[1]) == "succeeded", seconds=60, pause=0.1)

            page = opened(locks())
            expect(page.locator("#pgbus tbody th code")).to_have_text(["imports", "gateway"])
            busy, hung = page.locator("#pgbus tbody tr").all()
            expect(hung).to_contain_text(re.compile(rf"stuck.*running for.*{charge.module_path}", re.DOTALL))
            expect(busy).not_to_contain_text("stuck")
            assert faults(page, complaints) == []
            keep(page, "hung-key")

            turns.release(3)
            page.locator("[data-pgbus-refresh] button").click()
            expect(busy.locator(".pgbus-holders a")).to_have_text(f"job {imports[5]}", timeout=TIMEOUT_MILLISECONDS)
            page.set_viewport_size(NARROW)
            keep(page, "hung-key-narrow")

            hung.get_by_role("link", name=f"job {holder}, {charge.module_path}").click()
            line = call_the_gateway.__code__.co_firstlineno + 1
            place = re.compile(rf"test_hung_key\.py\D+{line}\D.*call_the_gateway")
            expect(page.locator("#pgbus-stack")).to_contain_text(place, timeout=TIMEOUT_MILLISECONDS)

            opened(locks()).get_by_role("link", name="Release gateway").click()
            page.locator(".pgbus-confirm input[type=submit]").click()
            page.wait_for_selector(".messagelist .success")
            until(lambda: state(waiter) == "succeeded", seconds=60, pause=0.1)
            expect(opened(locks()).locator("#pgbus-keys")).not_to_contain_text("stuck")
        finally:
            gateway_answers.set()
            turns.release(len(imports))
