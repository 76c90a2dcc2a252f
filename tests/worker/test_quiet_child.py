"""A worker process and its busy child send each other only what is new."""

import math
import multiprocessing
import os
import signal
from types import SimpleNamespace

import pytest

from django_pgbus.runtime.execution import shortages
from django_pgbus.storage.queues.message import Delivery, ProgressReport
from django_pgbus.worker.pools import child, processes
from tests.support.factories import DeliveryFactory


def received(channel):
    return [channel.recv() for _ in iter(channel.poll, False)]


@pytest.fixture
def pipe():
    reader, writer = multiprocessing.Pipe(duplex=False)
    with reader, writer:
        yield reader, writer


def test_the_worker_sends_a_check_for_news_or_a_deadline(pipe, monkeypatch):
    monkeypatch.setattr(processes, "UNCHANGED_CHECK_INTERVAL_SECONDS", math.inf)
    handle = processes.Child(SimpleNamespace(start=lambda *channels: SimpleNamespace(pid=os.getpid())), 0, None)
    job = DeliveryFactory()

    def checks(*, is_interrupt_due=False):
        handle._has_unanswered_check = False
        handle._check(job, is_interrupt_due=is_interrupt_due)
        return [check.fields[Delivery].get("discard", False) for check in received(pipe[0])]

    with handle._jobs, handle._checks:
        handle._checks = pipe[1]
        assert [checks(), checks(), checks(is_interrupt_due=True)] == [[False], [], [False]]
        job.discard = True
        assert [checks(), checks()] == [[True], []]


def test_a_child_reports_each_change_once(pipe, monkeypatch):
    monkeypatch.setattr(shortages, "listeners", [])
    monkeypatch.setattr(child, "Executor", SimpleNamespace)
    with monkeypatch.context() as patch:
        patch.setattr(signal, "signal", lambda number, handler: None)
        server = child._Server(SimpleNamespace(plan=SimpleNamespace(of_child=None), name="", worker=""), pipe[1], None)
    server._running_job = job = DeliveryFactory()

    def reports():
        server._report("state", only_news=True)
        return len(received(pipe[0]))

    assert [reports(), reports()] == [1, 0]
    job.progress = ProgressReport(1, 2, "")
    assert [reports(), reports()] == [1, 0]
    job.cancel_seen = True
    assert [reports(), reports()] == [1, 0]
