"""The chaos checks excuse the job in a killed child of the process pool, and no other."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.processes.support.harness import signal_if_there
from tests.tools.chaos_records import ONE, claims, ends, enters, fault, records, red, returns, run
from tools.chaos import pools
from tools.chaos.records import Ending, Sent

pytestmark = pytest.mark.release

WORKER, CHILD, SIBLING = 5, 7, 8
RETRIED = [
    enters(),
    claims(1),
    ends(4, place="delayed", reason="retry"),
    enters(5, "line", 1, 1),
    claims(6, 2, 2),
    ends(9, 2, 2),
]
SECOND_RUN = run(7, 8, delivery=2, pid=SIBLING, worker=ONE)


def retried(first_runs, killed, jobs=(1,), moves=RETRIED, kind="plain"):
    return records(
        children={CHILD: WORKER, SIBLING: WORKER},
        faults=[fault("kill_pool_child", 3.5, 3.6, pid) for pid in killed],
        sent={id: Sent(kind) for id in jobs},
        moves={id: [move._replace(id=id) for move in moves] for id in jobs},
        runs=[one._replace(id=id) for id in jobs for one in (*first_runs, SECOND_RUN)],
        endings={id: [Ending("archive", "succeeded", 2, 2, "t")] for id in jobs},
    )


@pytest.mark.parametrize(
    ("first", "checks"), [(run(2, None, None), {"duplicated"}), (run(2, 3), {"duplicated", "counted"})]
)
def test_only_the_job_in_the_killed_child_may_use_an_attempt_and_run_again(first, checks):
    assert red(retried([first], [CHILD])) == set()
    assert red(retried([first], [SIBLING])) == checks


def test_a_killed_child_excuses_one_job_that_had_recorded_no_run():
    assert red(retried([], [CHILD])) == set()
    assert red(retried([], [CHILD], jobs=(1, 2))) == {"counted"}
    assert red(retried([], [CHILD, SIBLING], jobs=(1, 2))) == set()


def test_only_a_fault_of_the_worker_process_may_make_a_suspect():
    books = retried(
        [], [CHILD], moves=[enters(), claims(1), returns(4, 1, lapsed=True), claims(6, 2, 2), ends(9, 2, 2)]
    )
    assert red(books) == {"suspects", "lapsed"}
    books.faults.append(fault("kill_child", 3.5, 3.6, WORKER))
    assert red(books) == set()


@pytest.mark.skipif(sys.platform != "linux", reason="Needs /proc.")
def test_a_process_that_outlives_its_worker_process_is_reported(monkeypatch):
    monkeypatch.setattr(pools, "MARGIN", 0.0)
    with subprocess.Popen(["/bin/sh", "-c", "sleep 60 & echo $!; wait"], stdout=subprocess.PIPE) as worker:
        template = int(worker.stdout.readline())
        found = pools.Pools(lambda: [worker.pid])
        found.look()
        worker.kill()
    try:
        assert found.templates == {template: worker.pid}
        assert len(found.left_at_the_end()) == 1
    finally:
        signal_if_there(template, 9)


def test_a_rate_limited_job_may_lose_its_child_before_it_records_its_run():
    assert "rate-attempts" not in red(retried([], [CHILD], kind="rate_even"))
    assert "rate-attempts" in red(retried([], [], kind="rate_even"))
    assert "rate-attempts" in red(retried([], [CHILD], jobs=(1, 2), kind="rate_even"))
