"""Upgrade while jobs are parked, and run real workers of a release and of this checkout side by side."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.compatibility.database import (
    HERE,
    ROOT,
    connect,
    environment,
    run_program,
)
from tests.processes.support.harness import until
from tests.support.previous_release import PREVIOUS
from tests.support.previous_release import database as database
from tests.support.previous_release import released as released

pytestmark = pytest.mark.processes

SETTINGS_OF = "0.2.0"  # Every old worker can load this release's apps and settings.
OLDER = [
    pytest.param(release, marks=pytest.mark.release)
    for release in ("0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0")
]
KINDS = ("slot", "key", "rate")
AT_ONCE = {"slot": 2, "key": 1}
STARTS_PER_SECOND = 10
CALL_LAG = 0.25  # seconds from a worker's decision to start a job to the task's first line, on a busy machine
RUNS = "CREATE TABLE app_runs (id bigint, kind text, source text, began float8, ended float8)"


@contextmanager
def command(database, source, *arguments):
    """Run a management command with the package in `source`. Stop it after the block, and expect a clean exit."""
    variables = environment(database, SETTINGS_OF, source=source)
    process = subprocess.Popen([sys.executable, "-m", "django", *arguments], env=variables, cwd=HERE / "project")
    try:
        yield process
    finally:
        process.terminate()
        process.wait(60)
    assert process.returncode == 0


def manage(database, source, *arguments):
    with command(database, source, *arguments) as process:
        process.wait(100)


def worker(database, source, queues):
    return command(database, source, "runworker", f"--queues={queues}", "--threads=4")


def most_at_once(runs):
    return max(sum(began <= start < ended for began, ended in runs) for start, _ in runs)


@pytest.mark.timeout(300)
@pytest.mark.parametrize("released", [PREVIOUS, *OLDER], indirect=True)
def test_a_worker_of_the_previous_release_runs_through_the_upgrade_and_shares_work_with_a_new_one(database, released):
    def enqueue(source, line):
        """Only one worker serves each of the two queues, so slots, keys and turns must change sides."""
        jobs = []
        for queue in ("old", "new") * 2:
            jobs += [[kind, queue] for kind in (*KINDS, "guarded")]
            jobs += [["in_order", queue, line, first_run] for first_run in ("snoozes", "succeeds")]
        ids = run_program("enqueue_keyed", database, SETTINGS_OF, json.dumps(jobs), source=source)
        return dict(zip(ids, jobs, strict=True))

    def column(statement, *values):
        return [value for (value,) in connection.execute(statement, values)]

    def succeeded():
        return set(column("SELECT id FROM pgbus_archive WHERE outcome = 'succeeded'"))

    with connect(database) as connection:
        connection.execute(RUNS)
        manage(database, released, "migrate", "--verbosity=0")
        with worker(database, released, "old"):
            jobs = enqueue(released, "enqueued by old")
            until(lambda: min(jobs) in succeeded(), 60)
            manage(database, ROOT, "migrate", "--verbosity=0")
            with worker(database, ROOT, "new"):
                jobs |= enqueue(ROOT, "enqueued by new")
                while len(done := succeeded()) < len(jobs):
                    until(lambda: succeeded() != done, 60)

        assert column("SELECT DISTINCT attempts FROM pgbus_archive") == [1]
        assert column("SELECT key FROM pgbus_semaphore_slots UNION ALL SELECT key FROM pgbus_uniqueness_keys") == []
        runs = connection.execute("SELECT id, kind, source, began, ended FROM app_runs ORDER BY began").fetchall()

    sources = {"old": str(released), "new": str(ROOT)}
    expected = [(id, sources[job[1]]) for id, job in jobs.items() for _ in range(2 if "snoozes" in job else 1)]
    assert sorted((id, source) for id, _, source, *_ in runs) == sorted(expected)
    for line in ("enqueued by old", "enqueued by new"):
        assert [id for id, kind, *_ in runs if kind == line] == [id for id, _ in expected if line in jobs[id]]
    for limited, allowed in AT_ONCE.items():
        assert most_at_once([times for _, kind, _, *times in runs if kind == limited]) <= allowed


@pytest.mark.release
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    "released", ["0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", PREVIOUS], indirect=True
)
def test_parked_jobs_run_and_limits_hold_while_old_and_new_workers_run_together(database, released):
    def enqueue(source, queues):
        return run_program("enqueue_constrained", database, SETTINGS_OF, *queues, source=source)

    def column(statement, *values):
        return [value for (value,) in connection.execute(statement, values)]

    def parked():
        return column("SELECT DISTINCT split_part(task, '.', 3) FROM pgbus_blocked_executions")

    def have_run(ids):
        return set(ids) <= set(column("SELECT id FROM pgbus_archive WHERE outcome = 'succeeded'"))

    with connect(database) as connection:
        connection.execute(RUNS)
        manage(database, released, "migrate", "--verbosity=0")
        before = enqueue(released, ["default"] * 40)
        while set(parked()) != set(KINDS):  # A job that ends while the worker stops can release the last one of a kind.
            with worker(database, released, "default"):
                until(lambda: set(parked()) == set(KINDS))

        manage(database, ROOT, "migrate", "--verbosity=0")
        with worker(database, ROOT, "default,new"):
            until(lambda: have_run(before))
            # Only one worker serves each of the queues "old" and "new", so slots, keys and turns must change sides.
            with worker(database, released, "default,old"):
                until(lambda: len(column("SELECT pid FROM pgbus_workers WHERE state = 'running'")) == 2)
                queues = ["old", "new", "default"] * 12
                with ThreadPoolExecutor() as pool:
                    by_old, by_new = pool.map(enqueue, [released, ROOT], [queues, queues])
                together = by_old + by_new
                until(lambda: have_run(together), 90)

        assert column("SELECT id FROM app_runs ORDER BY id") == sorted(before + together)
        assert column("SELECT DISTINCT attempts FROM pgbus_archive") == [1]
        assert column("SELECT key FROM pgbus_semaphore_slots UNION ALL SELECT key FROM pgbus_uniqueness_keys") == []
        runs = {
            kind: connection.execute("SELECT began, ended FROM app_runs WHERE kind = %s ORDER BY 1", [kind]).fetchall()
            for kind in KINDS
        }
        for kind in KINDS:
            sources = column("SELECT DISTINCT source FROM app_runs WHERE kind = %s AND id = ANY(%s)", kind, together)
            assert set(sources) == {str(released), str(ROOT)}

    for kind, allowed in AT_ONCE.items():
        assert most_at_once(runs[kind]) == allowed
    starts = [began for began, _ in runs["rate"]]
    for seconds in (1, 2, 5):
        most = max(sum(since <= start < since + seconds - CALL_LAG for start in starts) for since in starts)
        assert most <= seconds * STARTS_PER_SECOND


@pytest.mark.release
@pytest.mark.timeout(300)
@pytest.mark.parametrize("released", ["0.2.0"], indirect=True)
def test_an_old_worker_leaves_ordered_jobs_halted_keys_and_breakers_alone(database, released):
    def enqueue(*jobs):
        return run_program("enqueue_keyed", database, SETTINGS_OF, json.dumps(jobs))

    def column(statement, *values):
        return [value for (value,) in connection.execute(statement, values)]

    def runs(kind):
        return column("SELECT id FROM app_runs WHERE kind = %s ORDER BY began", kind)

    def have_run(*ids):
        return set(ids) <= set(column("SELECT id FROM pgbus_archive WHERE outcome = 'succeeded'"))

    def let_the_old_worker_try():
        """Return once the old code has run its sweeps, and its worker has claimed all that was ready afterwards."""
        run_program("sweep_0_2_0", database, SETTINGS_OF, source=released)
        (last,) = enqueue(["plain", "default"])
        until(lambda: have_run(last) and not column("SELECT id FROM pgbus_messages"))

    with connect(database) as connection:
        connection.execute(RUNS)
        manage(database, ROOT, "migrate", "--verbosity=0")
        with worker(database, released, "default"):
            first_runs = ["snoozes", "succeeds", "succeeds"] * 5
            ordered = enqueue(*(["in_order", "default", "line", first_run] for first_run in first_runs))
            dying, *behind = enqueue(
                *(["in_order", "default", "halting", run] for run in ("gives up", *first_runs[1:3]))
            )
            guarded = enqueue(*[["guarded", "default"]] * 10)
            (ordinary,) = enqueue(["plain", "default", True])
            let_the_old_worker_try()
            assert column("SELECT DISTINCT kind FROM app_runs") == ["plain"]

            with worker(database, ROOT, "default"):
                until(lambda: have_run(*ordered, *guarded))
                until(lambda: column("SELECT id FROM pgbus_dead_letters ORDER BY id") == [dying, ordinary])

            connection.execute("UPDATE pgbus_dead_letters SET died_at = died_at - interval '10 years'")
            let_the_old_worker_try()
            assert column("SELECT id FROM pgbus_dead_letters") == [dying]
            assert column("SELECT message_id FROM pgbus_semaphore_slots") == [dying]
            assert runs("halting") == [dying]

            with worker(database, ROOT, "default"):
                manage(database, ROOT, "pgbus", "retry", str(dying))
                until(lambda: have_run(dying, *behind))

        assert runs("line") == sorted(ordered + ordered[::3])
        assert runs("halting") == [dying, dying, *behind]
        assert sorted(runs("guarded")) == guarded
        assert column("SELECT DISTINCT source FROM app_runs WHERE kind <> 'plain'") == [str(ROOT)]
        assert column("SELECT DISTINCT attempts FROM pgbus_archive") == [1]
        assert column("SELECT key FROM pgbus_semaphore_slots") == []


@pytest.mark.timeout(300)
@pytest.mark.parametrize("released", ["0.4.0"], indirect=True)
def test_an_old_worker_loses_no_on_failure_task(database, released):
    def column(statement):
        return [value for (value,) in connection.execute(statement)]

    with connect(database) as connection:
        connection.execute(RUNS)
        manage(database, ROOT, "migrate", "--verbosity=0")
        failing, cancelled = run_program(
            "enqueue_keyed", database, SETTINGS_OF, json.dumps([["doomed", "default"]] * 2)
        )
        # The old worker ends this job without claiming it: a new one had it when it was cancelled, and then died.
        connection.execute(
            "UPDATE pgbus_messages SET delivery = 1, attempts = 1, started = true, discard_requested = true, "
            "worker = '00000000-0000-0000-0000-000000000000', claimed_at = now(), leased_until = now() WHERE id = %s",
            [cancelled],
        )
        with worker(database, released, "default"):
            until(lambda: not column("SELECT id FROM pgbus_messages"), 120)
        assert column("SELECT id FROM pgbus_blocked_executions") == [failing]
        assert column("SELECT id FROM pgbus_archive") == [cancelled]

        with worker(database, ROOT, "default,new"):
            until(lambda: len(column("SELECT id FROM pgbus_archive WHERE outcome = 'succeeded'")) == 2, 120)
        assert sorted(column("SELECT kind FROM app_runs")) == sorted([f"{failing} failed", f"{cancelled} cancelled"])
        assert column("SELECT id FROM pgbus_messages") == []


@pytest.mark.timeout(300)
@pytest.mark.parametrize("released", ["0.5.0"], indirect=True)
def test_an_old_worker_keeps_the_limits_of_jobs_with_keep_last_or_a_released_slot(database, released):
    def enqueue(task, *queues):
        return run_program("enqueue_keyed", database, SETTINGS_OF, json.dumps([[task, queue] for queue in queues]))

    def column(statement, *values):
        return [value for (value,) in connection.execute(statement, values)]

    def parked():
        return column("SELECT id FROM pgbus_blocked_executions ORDER BY id")

    def ended(outcome):
        return column("SELECT id FROM pgbus_archive WHERE outcome = %s ORDER BY id", outcome)

    with connect(database) as connection:
        connection.execute(RUNS)
        manage(database, ROOT, "migrate", "--verbosity=0")
        with worker(database, released, "old"), worker(database, ROOT, "new"):
            connection.execute("SELECT pg_advisory_lock(1)")
            first = enqueue("keeps_last", "old", "old", "old")
            until(lambda: len(parked()) == 2, 60)  # The old worker parks both, as with "reject".
            # A new worker cannot tell whether those jobs have started, so it replaces only the ones that it parks.
            *replaced, successor = enqueue("keeps_last", "new", "new", "new")
            until(lambda: ended("discarded") == replaced, 60)
            last = enqueue("keeps_last", "old")
            until(lambda: parked()[2:] == [successor, *last])
            connection.execute("SELECT pg_advisory_unlock(1)")

            retried = enqueue("releases", *["old", "new"] * 5)
            kept = [*first, successor, *last]
            until(lambda: ended("succeeded") == kept + retried, 60)

        assert ended("discarded") == replaced
        assert column("SELECT id FROM app_runs ORDER BY id") == sorted(kept + retried * 2)
        assert column("SELECT key FROM pgbus_semaphore_slots UNION ALL SELECT key FROM pgbus_uniqueness_keys") == []
        for kind, allowed in {"keeps_last": 1, "releases": 2}.items():
            runs = connection.execute("SELECT began, ended FROM app_runs WHERE kind = %s", [kind]).fetchall()
            assert most_at_once(runs) <= allowed
            assert set(column("SELECT source FROM app_runs WHERE kind = %s", kind)) == {str(released), str(ROOT)}
