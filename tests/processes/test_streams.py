"""Consumer groups recover when real workers are killed, stopped, suspended or lose the database."""

from __future__ import annotations

import os
import signal
import time

import pytest

from django_pgbus import Stream
from django_pgbus.streams import groups
from tests.processes.support.harness import alive, database_time, execute, runs, suspend, until, value, when
from tests.settings import WORKER_APPS

pytestmark = [pytest.mark.usefixtures("_nothing_is_remembered"), pytest.mark.processes]
COMMITTED = pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])

FOLLOWERS = {"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.followers"]}
LEASE = 2
LAST_START = "SELECT pid, at FROM process_test_runs WHERE name = %s AND event = 'began' ORDER BY id DESC LIMIT 1"
# A lease that was taken after the given start may belong to a live process, and is left alone.
EXPIRE_ENTRY = """
    UPDATE pgbus_stream_exceptions
    SET until = clock_timestamp()
    WHERE position = %s
      AND status = 'running'
      AND until > clock_timestamp()
      AND until < %s + make_interval(secs => %s)
"""


@pytest.fixture
def follow(runworker):
    """Start a worker that follows one group, and wait until it works."""
    return following(runworker)


def following(runworker):
    def start(group, *arguments, processes=1, lease=LEASE, **said):
        said.setdefault("pgbus", {"VISIBILITY_TIMEOUT": lease, "POLL_INTERVAL": 0.2})
        started = runworker(
            *arguments, f"--streams={group}", f"--processes={processes}", settings=FOLLOWERS, sweep_every=0.5, **said
        )
        if "--burst" not in arguments:
            started.ready(processes)
        return started

    return start


def appended(number, name="step", each=None, **special):
    """Append so many entries in one transaction; `special` is what becomes of one of them, as in n3={"seconds": 1}."""
    stream = Stream("steps")
    stream.ensure()
    stream.append_many({"name": name, "n": n, **(each or {}), **special.get(f"n{n}", {})} for n in range(1, number + 1))
    return stream


def began(n, name="step"):
    return runs(f"{name} {n}", "began")


def ended(number, name="step", event="ended"):
    """Return how often each entry came to its end."""
    return [runs(f"{name} {n}", event) for n in range(1, number + 1)]


def state(group="entries"):
    """Return (claimed, committed) of a group."""
    ((*found,),) = execute(
        "SELECT claimed, committed FROM pgbus_stream_cursors JOIN pgbus_stream_groups AS groups ON groups.id = group_id"
        " WHERE groups.name = %s",
        group,
    )
    return tuple(found)


def leases():
    return execute("SELECT low, high, reclaims, until < clock_timestamp() FROM pgbus_stream_leases ORDER BY low")


def failed():
    return execute("SELECT position, status, attempts FROM pgbus_stream_exceptions ORDER BY position")


def done_with(number, group="entries", seconds=40.0):
    """Wait until a group has done with so many positions; a crash of the server may have skipped some."""

    def there():
        if not execute("SELECT 1 FROM pgbus_stream_groups WHERE name = %s", group):
            return False
        claimed, committed = state(group)
        return claimed == committed >= number and claimed == Stream("steps").head()

    until(there, seconds)


def runner_of(name, event="began"):
    return value(
        "SELECT pid FROM process_test_runs WHERE name = %s AND event = %s ORDER BY id DESC LIMIT 1", name, event
    )


def wait_until_dead(position, *, attempts, lease):
    """Wait until an entry that ends its processes is a dead letter. Expire its lease early whenever a process has exited."""

    def is_dead():
        for pid, at in execute(LAST_START, f"step {position}"):
            if not alive(pid):
                execute(EXPIRE_ENTRY, position, at, lease)
        return failed() == [(position, "dead", attempts)]

    until(is_dead, 100)


# --- killed ---------------------------------------------------------------------------------------------


@COMMITTED
@pytest.mark.parametrize("group", ["entries", "batches"])
def test_the_range_of_a_killed_process_is_handled_by_another_one_at_once(group, follow):
    """Its supervisor says so: nobody waits for the end of a lease."""
    worker = follow(group="*/" + group, processes=2, lease=60)
    appended(10, n5={"seconds": 60, "once": True})
    until(lambda: began(5))
    stored = 4 if group == "entries" else 0  # A batch is one call, which has not finished.
    until(lambda: leases()[0][0] == stored)
    killed, at = runner_of("step 5"), database_time()
    os.kill(killed, signal.SIGKILL)
    done_with(10, group)
    assert ended(10) == [1 if stored else 2] * 4 + [1] * 6
    assert runner_of("step 5") != killed
    print(f"begun again {when('step 5', 'began', 'max') - at:.2f} s after the kill")
    assert when("step 5", "began", "max") - at < 20
    assert failed() == []
    assert worker.stop() == 0


@COMMITTED
def test_the_ranges_of_a_worker_that_is_killed_as_a_whole_are_handled_when_their_leases_are_over(follow):
    lease = 4
    first = follow("*/entries", "--worker-id=first", lease=lease)
    appended(10, n5={"seconds": 60, "once": True})
    until(lambda: began(5))
    until(lambda: leases()[0][0] == 4)
    victims = [first.pid, *first.children()]
    at = database_time()
    suspend(first.pid)  # It must not see that its process is gone.
    for pid in reversed(victims):
        os.kill(pid, signal.SIGKILL)
    first.process.wait()
    until(lambda: not any(alive(pid) for pid in victims))
    expires = float(value("SELECT extract(epoch FROM min(until)) FROM pgbus_stream_leases"))
    second = follow("*/entries", "--worker-id=second", lease=lease)
    done_with(10)
    assert ended(10) == [1] * 10
    waited = when("step 5", "began", "max") - at
    print(f"begun again {waited:.2f} s after the kill, the lease is {lease} s")
    assert when("step 5", "began", "max") > expires > at, "somebody handled a range whose lease was valid"
    assert second.stop() == 0


@COMMITTED
def test_a_range_that_crashes_its_processes_is_split_and_only_the_guilty_entry_dies(follow):
    worker = follow("*/entries", processes=2, lease=15)
    appended(12, n6={"kills": True})
    wait_until_dead(6, attempts=3, lease=15)
    done_with(12)
    assert [times > 0 for times in ended(12)] == [n != 6 for n in range(1, 13)]
    assert began(6) == 3 + 3, "three times in its range, and three times alone"
    assert "entries one at a time" in worker.log
    assert worker.stop() == 0


# --- stopped --------------------------------------------------------------------------------------------


@COMMITTED
def test_sigterm_lets_the_entry_end_and_hands_back_the_rest_of_its_range(follow, holding):
    first = follow("*/entries", lease=60, logs_drain=True)
    with holding("step 4"):
        appended(10)
        until(lambda: began(4))
        first.drain()

    assert first.wait() == 0
    assert ended(10) == [1, 1, 1, 1, 0, 0, 0, 0, 0, 0]
    assert leases() == [(4, 10, -1, True)]
    assert state() == (10, 4)
    second = follow("*/entries", lease=60)
    done_with(10)
    assert ended(10) == [1] * 10
    assert "reclaimed" not in second.log, "it was given back, so it was not lost"
    assert second.stop() == 0


@COMMITTED
def test_sigterm_lets_the_batch_end(follow, holding):
    worker = follow("*/batches", lease=60, logs_drain=True)
    with holding("step 3"):
        appended(20)
        until(lambda: began(3) and state("batches") == (20, 0))
        worker.drain()

    assert worker.wait() == 0
    assert ended(20) == [1] * 10 + [0] * 10
    # What was claimed ahead, and not begun, is anybody's.
    assert leases() == [(10, 20, -1, True)]
    assert state("batches") == (20, 10)


@COMMITTED
def test_a_handler_that_ignores_the_grace_period_is_handed_back_after_its_process_ends(follow):
    first = follow("*/entries", "--grace=0.3", lease=60)
    appended(10, n4={"seconds": 60, "once": True})
    until(lambda: began(4))
    assert first.stop() in {0, 64}
    assert leases() == [(3, 10, -1, True)]
    second = follow("*/entries", lease=60)
    done_with(10)
    assert ended(10) == [1] * 10
    assert second.stop() == 0


# --- longer than a lease --------------------------------------------------------------------------------


@COMMITTED
@pytest.mark.parametrize(
    "group", ["entries", *(pytest.param(group, marks=pytest.mark.release) for group in ("batches", "asleep", "atomic"))]
)
def test_a_handler_three_times_as_long_as_its_lease_keeps_it(group, follow):
    worker = follow("*/" + group, processes=2)
    appended(3, n2={"seconds": 3 * LEASE})
    done_with(3, group)
    assert [began(n) for n in (1, 2, 3)] == [1, 1, 1]
    assert ended(3, event="effect" if group == "atomic" else "ended") == [1, 1, 1]
    assert failed() == []
    assert worker.stop() == 0


@COMMITTED
@pytest.mark.parametrize("group", ["entries", "atomic"])
def test_a_suspended_process_loses_its_range_and_writes_nothing_afterwards(group, follow, holding):
    first = follow("*/" + group, "--worker-id=first")
    (child,) = first.children()
    with holding("step 2"):
        appended(3, n2={"seconds": 1.5})
        until(lambda: began(2))
        suspend(child)
    second = follow("*/" + group, "--worker-id=second", lease=60)

    done_with(3, group)
    assert began(2) == 2
    os.kill(child, signal.SIGCONT)
    until(lambda: "lost" in first.log)
    if group == "atomic":
        assert ended(3, event="effect") == [1, 1, 1]
    # It goes on to work.
    assert second.stop() == 0
    Stream("steps").append({"name": "step", "n": 4})
    done_with(4, group)
    assert runner_of("step 4") == child
    assert first.stop() == 0
    assert failed() == []


@COMMITTED
def test_timeout_ends_an_entry(follow):
    worker = follow("*/limited", lease=15)
    appended(4, n2={"seconds": 60})
    until(lambda: failed() == [(2, "dead", 2)])
    done_with(4, "limited")
    assert ended(4) == [1, 0, 1, 1]
    assert (began(2), len(worker.children())) == (2, 1)
    assert worker.stop() == 0


@pytest.mark.release
@COMMITTED
def test_an_entry_that_ignores_its_timeout_ends_its_process_and_becomes_a_dead_letter(follow):
    worker = follow("*/limited", processes=2, lease=15, hard_margin=0.5)
    appended(4, n2={"seconds": 60, "stubborn": True})
    wait_until_dead(2, attempts=2, lease=15)
    done_with(4, "limited")
    assert [times > 0 for times in ended(4)] == [True, False, True, True]
    assert worker.stop() == 0


# --- the database ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("group", [pytest.param("entries", marks=pytest.mark.release), "atomic"])
@pytest.mark.needs_session("restarts a server of its own, before which no pooler stands")
def test_consuming_survives_a_database_restart(group, server, runworker_there):
    follow = following(runworker_there)
    worker = follow("*/" + group, processes=2, lease=5)
    children = worker.children()
    number = 300
    appended(number, each={"seconds": 0.01})
    until(lambda: began(50))
    server.stop("immediate")
    time.sleep(1)  # no proof: the length of the outage
    server.start()
    done_with(number, group)
    assert worker.children() == children
    if group == "atomic":
        assert ended(number, event="effect") == [1] * number
    else:
        assert min(ended(number)) >= 1
    assert failed() == []
    assert worker.stop() == 0


# --- who gets what --------------------------------------------------------------------------------------


@COMMITTED
def test_two_processes_share_a_group(follow):
    worker = follow("*/entries", processes=2, lease=60)
    for part in range(8):
        appended(100, name=f"part{part}", each={"seconds": 0.002})
    done_with(800)
    assert value("SELECT count(DISTINCT pid) FROM process_test_runs WHERE event = 'ended'") == 2
    assert value("SELECT count(*) FROM process_test_runs WHERE event = 'ended'") == 800
    assert worker.stop() == 0


@COMMITTED
@pytest.mark.release
def test_three_processes_handle_the_entries_of_one_key_in_order(follow):
    follow("*/serial", processes=3, lease=60)
    appended(1000)
    until(lambda: runs("step 1000", "ended"), 100)
    handled = execute("SELECT name, event FROM process_test_runs ORDER BY id")
    assert handled == [(f"step {n}", event) for n in range(1, 1001) for event in ("began", "ended")]


@COMMITTED
@pytest.mark.release
def test_several_groups_consume_one_stream_each_at_its_own_pace(follow):
    worker = follow("steps/entries,steps/others")
    appended(20, n1={"seconds": 5})
    done_with(20, "others")
    assert leases() == [(0, 20, 0, False)]
    assert ended(20, name="others step", event="ran") == [1] * 20
    assert state() == (20, 0)
    done_with(20)
    assert ended(20) == [1] * 20
    assert value("SELECT count(*) FROM pgbus_stream_groups") == 2
    assert worker.stop() == 0


@COMMITTED
def test_a_new_group_begins_with_the_entries_appended_before_it(follow):
    appended(5)
    worker = follow("steps")
    done_with(5)
    assert ended(5)[0] >= 1
    assert groups.find("steps", "atomic")
    assert worker.stop() == 0


@COMMITTED
@pytest.mark.release
def test_a_burst_ends_when_it_has_caught_up_and_its_exit_code_shows_failures(follow):
    appended(300)
    assert follow("*/entries", "--burst", processes=2).wait() == 0
    assert ended(300) == [1] * 300
    assert state() == (300, 300)
    assert follow("*/entries", "--burst").wait() == 0
    appended(3, name="more", n2={"fails": True})
    assert follow("*/entries", "--burst").wait() == 1
    assert ended(3, name="more") == [1, 0, 1]
    assert failed() == [(302, "dead", 3)]
