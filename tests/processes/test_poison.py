"""A job that cannot run fails with a readable reason, becomes a dead letter and blocks no other job."""

from __future__ import annotations

import pytest

from tests.processes.support import tasks
from tests.processes.support.harness import count, database_time, dead, execute, is_dead, runs, until, when

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

NOTE = "tests.processes.support.tasks.note"
GOOD = '{"args": [], "kwargs": {}}'
# The jobs are more than a day old. Otherwise some would first wait for newer code.
INSERT = """
    INSERT INTO pgbus_messages (queue, task, payload, backend, attempts, delivery, enqueued_at)
    VALUES ('default', %s, %s::json, %s, %s, %s, now() - interval '25 hours')
    RETURNING id
"""

# what, task, payload, backend, what its error says
POISON = [
    ("args are a number", NOTE, '{"args": 1}', "default", "do not have the shape"),
    ("args are an object", NOTE, '{"args": {}, "kwargs": {}}', "default", "do not have the shape"),
    ("kwargs are a list", NOTE, '{"args": [], "kwargs": []}', "default", "do not have the shape"),
    ("a list", NOTE, "[]", "default", "do not have the shape"),
    ("null", NOTE, "null", "default", "do not have the shape"),
    ("a string", NOTE, '"x"', "default", "do not have the shape"),
    ("too many arguments", NOTE, '{"args": [1, 2, 3], "kwargs": {}}', "default", "TypeError"),
    ("unknown argument", NOTE, '{"args": [], "kwargs": {"nobody": 1}}', "default", "nobody"),
    ("deeper than anybody can read", NOTE, "[" * 5000 + "]" * 5000, "default", ""),
    ("NUL", NOTE, '{"args": ["\\u0000"], "kwargs": {}}', "default", "NUL"),
    ("no such module", "nowhere.tasks.run", GOOD, "default", "nowhere"),
    ("no such task", "tests.processes.support.tasks.deleted", GOOD, "default", "has no 'deleted'"),
    ("not a task", "os.getcwd", GOOD, "default", "expected a task"),
    ("a module", "tests.processes.support", GOOD, "default", "expected a task"),
    ("no path", "", GOOD, "default", "not the path of a task"),
    ("a module that raises", "tests.processes.support.broken_module.run", GOOD, "default", "This module is broken."),
    ("a module that exits", "tests.processes.support.exiting_module.run", GOOD, "default", "SystemExit"),
    ("code", "__import__('os')._exit(1)", GOOD, "default", "not the path of a task"),
]


def test_an_unrunnable_job_is_dead_lettered_with_its_reason_and_the_next_runs_at_once(runworker):
    worker = runworker("--threads=1", pgbus={"MAX_ATTEMPTS": 2, "BACKOFF_BASE": 0.2})
    children = worker.ready()
    ids = {}
    for what, task, payload, backend, _ in POISON:
        ((ids[what],),) = execute(INSERT, task, payload, backend, 0, 0)
    sent = database_time()
    tasks.note.enqueue("after")
    until(lambda: runs("after"))
    print(f"behind {len(POISON)} poisoned jobs the next one ran after {when('after', 'ran') - sent:.3f} s")
    for what, *_, says in POISON:
        until(lambda: is_dead(ids[what]))  # noqa: B023
        letter = dead(ids[what])
        assert (letter["attempts"], letter["reason"], len(letter["errors"])) == (2, "exhausted", 2), what
        for error in letter["errors"]:
            assert says in error["exception"] + error["traceback"], what
            assert error["traceback"].strip(), what
    assert worker.children() == children
    assert count("pgbus_messages") == count("pgbus_delayed") == 0
    assert worker.stop() == 0


def test_malformed_rows_block_no_other_job(runworker):
    worker = runworker("--threads=1", pgbus={"MAX_ATTEMPTS": 2})
    children = worker.ready()
    ((exhausted,),) = execute(INSERT, NOTE, GOOD, "default", 2, 7)
    ((beyond,),) = execute(INSERT, NOTE, GOOD, "default", 2**31 - 10, 7)
    execute(INSERT, NOTE, '{"args": ["negative"], "kwargs": {}}', "default", -3, 7)
    execute(INSERT, NOTE, '{"args": ["foreign"], "kwargs": {}}', "no such backend", 0, 0)
    tasks.note.enqueue("after")
    until(lambda: runs("after") and runs("negative"))
    until(lambda: is_dead(exhausted) and is_dead(beyond))
    assert runs("note") == 0, "No attempt was left: not run once more."
    assert dead(exhausted)["attempts"] == 2
    until(lambda: count("pgbus_messages") == 0)
    print("a row of an unknown backend ran" if runs("foreign") else "a row of an unknown backend failed")
    assert worker.children() == children
    assert "; continuing" not in worker.log, worker.log
    assert worker.stop() == 0
