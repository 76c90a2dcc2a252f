"""Waiting for the result of a task that was sent in an open transaction."""

from __future__ import annotations

import pytest
from celery import chain, chord, group
from celery.backends.base import DisabledBackend
from celery.exceptions import TimeoutError as NotReady
from django.db import connection, transaction
from django.db.transaction import TransactionManagementError

from django_pgbus.testing import run_enqueued
from tests.contrib.celery import tasks
from tests.contrib.celery.app import app

add, echo = tasks.add.s, tasks.echo.s
WAITS = {
    "get": lambda: add(1, 2).delay().get(timeout=1),
    "wait": lambda: add(1, 2).delay().wait(timeout=1),
    "by id": lambda: app.AsyncResult(app.send_task("send-email").id).get(timeout=1),
    "group": lambda: group(add(1, 2), add(3, 4)).delay().get(timeout=1),
    "join": lambda: group(add(1, 2), add(3, 4)).delay().join(timeout=1),
    "join_native": lambda: group(add(1, 2), add(3, 4)).delay().join_native(timeout=1),
    "chain": lambda: chain(add(1, 2), add(3), add(4)).delay().get(timeout=1),
    "chord": lambda: chord([add(1, 2), add(3, 4)], echo()).delay().get(timeout=1),
    "group of chains": lambda: group(add(1, 2) | add(3), add(1, 2) | add(4)).delay().get(timeout=1),
    "chain with a chord": lambda: (add(1, 2) | group(add(1), add(2)) | echo()).delay().get(timeout=1),
    "chain that ends in a group": lambda: (add(1, 2) | group(add(1), add(2))).delay().get(timeout=1),
}


@pytest.mark.django_db
@pytest.mark.parametrize("backend", ["django-db", "cache+memory://"])
@pytest.mark.parametrize("wait", WAITS.values(), ids=WAITS)
def test_waiting_in_a_test_case_names_the_helper(wait, backend, monkeypatch):
    monkeypatch.setattr(app, "backend_cls", backend)
    monkeypatch.setattr(app._local, "backend", app._get_backend(), raising=False)
    with pytest.raises(TransactionManagementError, match="run_enqueued"):
        wait()


@pytest.mark.django_db(transaction=True)
def test_only_the_sending_transaction_is_refused():
    earlier = tasks.add.delay(1, 1)
    assert not connection.run_on_commit
    with transaction.atomic():
        with transaction.atomic():
            result = tasks.add.delay(1, 2)
        with pytest.raises(TransactionManagementError):
            result.get(timeout=1)
        with pytest.raises(NotReady):
            earlier.get(timeout=0.01, interval=0.01)
    with transaction.atomic(), pytest.raises(NotReady):
        result.get(timeout=0.01, interval=0.01)
    run_enqueued()
    assert result.get() == 3


@pytest.mark.django_db
def test_results_that_need_no_wait_are_returned():
    result = (add(1, 2) | add(3)).delay()
    run_enqueued()
    assert result.get() == 6
    assert tasks.add.apply((1, 2)).get() == 3
    assert tasks.add.apply_async((1, 2), ignore_result=True).get() is None


@pytest.mark.django_db
def test_without_a_result_backend_celery_explains_that(monkeypatch, django_capture_on_commit_callbacks):
    monkeypatch.setattr(app._local, "backend", DisabledBackend(app), raising=False)
    with pytest.raises(NotImplementedError, match="result backend"):
        app.send_task("send-email").get(timeout=1)
    with django_capture_on_commit_callbacks(execute=True):
        assert app.control.revoke("unsent", reply=True)
