"""Shared memory records which jobs were running when a process died, and only those become suspects."""

from __future__ import annotations

import multiprocessing
import os
import signal
import uuid

import pytest

from django_pgbus.models import Message
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs.outcomes import HeldMessage
from django_pgbus.storage.queues.claimer import Claimer
from django_pgbus.storage.queues.message import Level
from django_pgbus.worker.shared_memory import Scoreboard, cells_for
from django_pgbus.worker.supervisor.reported_state import HeldJob, ReportedState
from tests.storage import jobs
from tests.support.waiting import until
from tests.worker.shared_memory_child import write_and_wait

SPAWN = multiprocessing.get_context("spawn")


@pytest.mark.parametrize("has_memfd", [True, False])
def test_what_a_killed_process_wrote_can_still_be_read(monkeypatch, has_memfd):
    if not has_memfd:
        monkeypatch.setattr("ctypes.CDLL", lambda name: None)
    board = Scoreboard.shared([2])
    assert board.running() is None
    child = SPAWN.Process(target=write_and_wait, args=[board])
    child.start()
    try:
        until(lambda: board.running() == {42, 43}, seconds=30)
    finally:
        os.kill(child.pid, signal.SIGKILL)
        child.join()
    assert board.running() == {42, 43}


def test_each_queue_group_has_its_own_cells():
    board = Scoreboard.private([2, 3])
    board.open()
    board.writer(0, cells_for(2))(cells_for(2) - 1, 7)
    board.writer(cells_for(2), cells_for(3))(0, 8)
    assert board.running() == {7, 8}
    with pytest.raises(AssertionError):
        board.writer(1, cells_for(2) + cells_for(3))


def test_an_incomplete_table_of_running_jobs_is_not_trusted():
    board = Scoreboard.private([1])
    board.open()
    board.disable()
    assert board.running() is None


def test_a_start_whose_report_was_not_sent_is_known_from_shared_memory():
    ledger = ReportedState()
    ledger.record(("claimed", {None: [(1, 1, False, None), (2, 1, False, None), (3, 1, False, None)]}))
    ledger.record(("started", [1]))
    ledger.ids_on_scoreboard = frozenset({2})
    assert ledger.held() == [
        HeldJob(1, 1, started=True, suspect=False, running=False),
        HeldJob(2, 1, started=True, suspect=False, running=True),
        HeldJob(3, 1, started=False, suspect=False, running=False),
    ]


@pytest.mark.django_db(transaction=True)
def test_only_running_jobs_become_suspects():
    ids = [int(jobs.noop.enqueue().id) for _ in range(4)]
    deliveries = {d.id: d for d in Claimer().claim([Level("default", 0)], 4, uuid.uuid4(), 30.0)}
    known = [(True, True), (True, False), (False, False), (False, None)]  # started, running
    recover.reap(
        HeldMessage(id=id, delivery=deliveries[id].delivery, started=started, running=running)
        for id, (started, running) in zip(ids, known, strict=True)
    )
    rows = {m.id: (m.suspect, m.attempts) for m in Message.objects.all()}
    assert [rows[id] for id in ids] == [(True, 1), (False, 1), (False, 0), (True, 0)]
