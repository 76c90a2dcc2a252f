"""When a worker process is recycled."""

from __future__ import annotations

import mmap

import pytest

from django_pgbus.storage.queues.leases import HeldDeliveries
from django_pgbus.worker.recycling import JobBudget, reason_to_recycle, resident_memory
from tests.worker.plans import process_plan


@pytest.mark.parametrize(
    ("limits", "reason"),
    [
        ({}, None),
        ({"max_jobs": 101, "max_memory": 1 << 30, "max_age": 61.0}, None),
        ({"max_jobs": 100}, "100 jobs done"),
        ({"max_memory": 512 << 20}, "512 MiB of memory in use"),
        ({"max_age": 60.0}, "60 s old"),
    ],
)
def test_a_process_is_recycled_for_a_reason(limits, reason):
    assert reason_to_recycle(process_plan(**limits), jobs=100, memory=512 << 20, age=60.0) == reason


def test_a_budget_refuses_the_jobs_that_were_claimed_beyond_it():
    spent = []
    budget = JobBudget(2, HeldDeliveries(), lambda: spent.append(True))

    assert ([budget.take() for _ in range(3)], budget.room(), spent) == ([True, True, False], 0, [True])


def test_processes_that_start_together_do_not_all_end_together():
    plan = process_plan(max_age=100.0)

    assert reason_to_recycle(plan, jobs=0, memory=0, age=91.0, spread=1.0) == "91 s old"
    assert reason_to_recycle(plan, jobs=0, memory=0, age=91.0, spread=0.5) is None


def test_memory_in_use_is_measured():
    before = resident_memory()
    # Map new pages, because malloc could reuse resident memory that an earlier test has freed.
    with mmap.mmap(-1, 64 << 20, flags=mmap.MAP_PRIVATE) as ballast:
        ballast[::4096] = b"x" * len(ballast[::4096])
        assert resident_memory() > before + (48 << 20)


def test_memory_is_measured_without_proc(monkeypatch):
    def no_proc(self, **kwargs):
        raise FileNotFoundError

    monkeypatch.setattr("pathlib.Path.read_text", no_proc)

    assert 1 << 20 < resident_memory() < 1 << 40
