"""
During a deploy, every job that a healthy worker can run does run, once and within its rule.

`support/deploying/table.py` lists the situations.
"""

import random
from itertools import accumulate

import pytest

from tests.processes.support.deploying.fleet import Fleet, web_process
from tests.processes.support.deploying.table import JOBS, ROWS, RULES, STATES, Row
from tests.processes.support.harness import TIMEOUT_SECONDS, execute, runs
from tests.support.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

SEED = 22  # Its sample has every state, change and rule.
SAMPLE_SIZE = 12
# The old worker claims first here, and frees the slot of each job that it parks.
HARDEST_ROW = Row("new-failed", "argument", "limit1")
# A job that passes between the workers without end gains about three deliveries a second.
MAX_DELIVERIES = 40

UNFINISHED = ("pgbus_messages", "pgbus_delayed", "pgbus_blocked_executions")
TABLES = (*UNFINISHED, "pgbus_archive", "pgbus_dead_letters")


@pytest.fixture
def fleet(runworker, holding):
    with web_process("old") as old, web_process("new") as new:
        yield Fleet(runworker, holding, {"old": old, "new": new})


def stored_jobs(row):
    """Return (table, deliveries) for each of the row's jobs. One statement cannot miss a job that moves."""
    selects = [f"SELECT '{table}', delivery FROM {table} WHERE strpos(payload::text, '{row}') > 0" for table in TABLES]
    return execute(" UNION ALL ".join(selects))


def have_finished(row):
    jobs = stored_jobs(row)
    assert max(deliveries for _, deliveries in jobs) <= MAX_DELIVERIES
    return not any(table in UNFINISHED for table, _ in jobs)


def check(fleet, row):
    print(f"Row {row}")  # The last of these lines names the row that has failed.
    with fleet.in_situation(row):
        fleet.send_jobs(row)
        until(lambda: have_finished(row), TIMEOUT_SECONDS, pause=0.05, progress=lambda: runs(str(row)))

    records = execute("SELECT event FROM process_test_runs WHERE name = %s ORDER BY id", str(row))
    events = [event.split() for (event,) in records]
    started = [int(number) for kind, number in events if kind == "start"]
    most_at_once = max(accumulate(1 if kind == "start" else -1 for kind, _ in events), default=0)

    assert [table for table, _ in stored_jobs(row)] == ["pgbus_archive"] * JOBS
    assert sorted(started) == list(range(JOBS))
    assert most_at_once <= RULES[row.rule]
    if row.rule == "ordered":
        assert started == sorted(started)


def in_running_order(rows):
    """Put rollbacks last, and keep the rows with a broken worker together, so that few workers must be started."""
    return sorted(rows, key=lambda row: (row.change == "rollback", row.state == "one-broken", row))


@pytest.mark.timeout(300)
def test_a_sample_of_the_rows_holds(fleet):
    sample = random.Random(SEED).sample(ROWS, SAMPLE_SIZE)
    for row in in_running_order({HARDEST_ROW, *sample}):
        check(fleet, row)


@pytest.mark.release
@pytest.mark.timeout(900)
@pytest.mark.parametrize("state", STATES)
def test_every_row_holds(fleet, state):
    for row in in_running_order(row for row in ROWS if row.state == state):
        check(fleet, row)
