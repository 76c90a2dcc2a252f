"""Workers of a release share keyed groups with new ones. Those of 0.6.0 commit whole ranges, and later ones each call."""

import os
import signal

import pytest

from django_pgbus import Stream
from tests.processes.conftest import holding, runworker  # noqa: F401
from tests.processes.support.harness import ROOT, count, execute, suspend, until, value
from tests.processes.support.stream_state import _nothing_is_remembered  # noqa: F401
from tests.settings import WORKER_APPS
from tests.support.previous_release import PREVIOUS, released  # noqa: F401

OLDER = [pytest.param(release, marks=pytest.mark.release) for release in ("0.6.0", "0.7.0", "0.8.0", "0.9.0")]

pytestmark = [
    pytest.mark.processes,
    pytest.mark.django_db(transaction=True),
    pytest.mark.timeout(200),
    pytest.mark.parametrize("released", [PREVIOUS, *OLDER], indirect=True),
]

GROUPS = ("plain", "transactional")
LONG_LEASE = 600  # No test can wait for it.
SHORT_LEASE = 10  # for a process that may freeze in a transaction, which the server ends after a lease
IS_DRAINED = """
    SELECT (SELECT count(*) FROM pgbus_stream_cursors WHERE claimed = %s) = 2
        AND NOT EXISTS (SELECT FROM pgbus_stream_leases) AND NOT EXISTS (SELECT FROM pgbus_stream_exceptions)
"""
OTHER_TRANSACTIONS = """
    SELECT count(xact_start) FROM pg_stat_activity
    WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()
"""


@pytest.fixture
def stream(transactional_db):
    execute("CREATE TABLE mixed_effects (name text, position bigint, side text, id serial)")
    stream = Stream("mixed")
    stream.ensure()
    yield stream
    execute("DROP TABLE mixed_effects")


@pytest.fixture
def start(stream, runworker, released):  # noqa: F811
    def start(side, *, will_freeze=False):
        paths = [released, ROOT] if side == "old" else [ROOT]
        worker = runworker(
            "--threads=1",
            "--interval=0.2",
            pgbus={"VISIBILITY_TIMEOUT": SHORT_LEASE if will_freeze and side == "new" else LONG_LEASE},
            settings={"INSTALLED_APPS": [*WORKER_APPS, "tests.compatibility.mixed_streams"]},
            environment={"PYTHONPATH": os.pathsep.join(map(str, paths))},
            logs_drain=True,
        )
        worker.ready()
        return worker

    return start


def handled(group, side="%"):
    found = execute("SELECT position FROM mixed_effects WHERE name = %s AND side LIKE %s ORDER BY id", group, side)
    return [position for (position,) in found]


def freeze(pid, side):
    """Up to 0.8.0, a process that freezes during a keyed claim keeps the cursor locked, so an old one must be idle."""

    def try_to_suspend():
        suspend(pid)
        may_stay_frozen = side == "new" or value(OTHER_TRANSACTIONS) == 0
        if not may_stay_frozen:
            os.kill(pid, signal.SIGCONT)
        return may_stay_frozen

    until(try_to_suspend)


def assert_once_and_in_key_order(positions, keys):
    key_of = dict(enumerate(keys, start=1))
    assert sorted(positions, key=key_of.get) == sorted(key_of, key=key_of.get)


def test_both_releases_share_a_keyed_group(stream, start):
    keys = []

    def both_took_part():
        more = [f"key {number % 7}" if number % 2 else f"own {len(keys) + number}" for number in range(500)]
        stream.append_many(more)
        keys.extend(more)
        until(lambda: value(IS_DRAINED, len(keys)))
        return all(handled(group, side) for group in GROUPS for side in ("old", "new"))

    workers = [start("old"), start("new")]
    until(both_took_part)

    assert [worker.stop() for worker in workers] == [0, 0]
    for group in GROUPS:
        assert_once_and_in_key_order(handled(group), keys)


@pytest.mark.parametrize("ending", ["stop", "kill"])
@pytest.mark.parametrize(("leaving", "staying"), [("new", "old"), ("old", "new")])
def test_the_other_release_takes_over_a_half_finished_range(
    leaving,
    staying,
    ending,
    stream,
    start,
    holding,  # noqa: F811
    tmp_path,
    request,
):
    def wait_until_held(position):
        until(lambda: all((tmp_path / f"held {group} {position}").exists() for group in GROUPS))

    release = request.node.callspec.params["released"]
    stores_each_call = leaving == "new" or release != "0.6.0"
    claims_ahead = staying == "old" and release in {"0.6.0", "0.7.0"}
    # In the range 3-12, entries 3 and 4 finish in order, 6 and 8 overtake the waiting key "a", and 10 is held.
    keys = list("aabbabababab")
    with holding(f"{staying} 1"):
        successor = start(staying)
        stream.append_many(keys[:1] if claims_ahead else keys[:2])
        wait_until_held(1)
        if claims_ahead:  # It claims one range ahead, and then has no room for the third.
            stream.append(keys[1])
            until(lambda: count("pgbus_stream_leases") == 2 * len(GROUPS))
        with holding(f"{leaving} 10"):
            worker = start(leaving)
            stream.append_many(keys[2:])
            wait_until_held(10)
            if stores_each_call:
                overtaking = "SELECT array_agg(position ORDER BY position) FROM pgbus_stream_routed GROUP BY group_id"
                until(lambda: execute(overtaking) == [([6, 8],)] * len(GROUPS))
            if ending == "stop":
                worker.drain()
            else:
                worker.send(signal.SIGSTOP)  # The process would begin to stop if its supervisor died first.
                os.kill(*worker.children(), signal.SIGKILL)
                worker.end()
                execute("UPDATE pgbus_stream_leases SET until = now() WHERE high = %s", len(keys))
        assert worker.wait() == (0 if ending == "stop" else -signal.SIGKILL)
    until(lambda: value(IS_DRAINED, len(keys)))
    assert successor.stop() == 0

    assert_once_and_in_key_order(handled("transactional"), keys)
    if stores_each_call:
        assert_once_and_in_key_order(handled("plain"), keys)
        for group in GROUPS:
            assert handled(group, leaving) == ([3, 4, 6, 8, 10] if ending == "stop" else [3, 4, 6, 8])
    else:  # 0.6.0 does not store all finished calls of a plain handler, so they may run again.
        assert_once_and_in_key_order(dict.fromkeys(handled("plain")), keys)
    for group in GROUPS:
        assert {5, 7, 9, 11} <= set(handled(group, staying))


@pytest.mark.parametrize(
    "ending", [signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM], ids=["killed", "frozen", "stopped"]
)
@pytest.mark.parametrize(("leaving", "staying"), [("new", "new"), ("new", "old"), ("old", "new")])
def test_the_others_go_on_without_the_process_that_has_a_group(leaving, staying, ending, stream, start):
    keys = []

    def trickle():
        for more in ("a", "ba", "b"):
            stream.append_many(list(more))
            keys.extend(more)
            until(lambda: value(IS_DRAINED, len(keys)))

    successor = start(staying, will_freeze=True)
    worker = start(leaving, will_freeze=ending == signal.SIGSTOP)
    (process,) = worker.children()
    (standing_by,) = successor.children()
    freeze(standing_by, staying)  # The other process thus gets both groups.
    trickle()
    os.kill(standing_by, signal.SIGCONT)
    if ending == signal.SIGTERM:
        assert worker.stop() == 0
    else:
        worker.send(signal.SIGSTOP)  # The supervisor would replace the process.
        if ending == signal.SIGSTOP:
            freeze(process, leaving)
        else:
            os.kill(process, ending)
    trickle()
    worker.end()
    for group in GROUPS:
        assert_once_and_in_key_order(handled(group), keys)
