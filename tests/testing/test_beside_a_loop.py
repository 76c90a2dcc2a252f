"""Playwright leaves an event loop running in the test's thread. Django then keeps its connections in context variables."""

from __future__ import annotations

import asyncio

from django.contrib.auth.models import Group
from django.db import connections, transaction

from django_pgbus.testing import run_enqueued
from tests.testing import tasks


def test_a_job_runs_in_the_transaction_of_the_test(transactional_db, monkeypatch):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "true")

    async def run_and_roll_back():
        try:
            with transaction.atomic():
                tasks.adds_group.enqueue("editors")
                run_enqueued()
                assert Group.objects.get().name == "editors"
                transaction.set_rollback(True)
        finally:
            connections.close_all()

    asyncio.run(run_and_roll_back())
    assert not Group.objects.exists()
