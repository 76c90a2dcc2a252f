"""The server changes while handlers of every kind are in the middle of their entries. No test can outwait a lease."""

from __future__ import annotations

import shutil

import pytest

from django_pgbus import Stream
from tests.processes.support.harness import count, execute, terminate, until, value
from tests.settings import WORKER_APPS

pytestmark = [pytest.mark.usefixtures("_nothing_is_remembered"), pytest.mark.processes]

GROUPS = ["plain", "keyed", "async", "transactional", "backlog", "retries"]
POSITIONS = list(range(1, 13))


@pytest.fixture
def start(runworker_there):
    orders = Stream("orders")
    orders.ensure()
    orders.append_many(POSITIONS)
    return lambda: runworker_there(
        "--processes=1",
        settings={"INSTALLED_APPS": [*WORKER_APPS, "tests.processes.support.recovering"]},
        pgbus={"VISIBILITY_TIMEOUT": 600, "POLL_INTERVAL": 0.2},
    )


def effects():
    return dict(execute("SELECT name, array_agg(event::int ORDER BY id) FROM process_test_runs GROUP BY name"))


def until_in_call(position):
    """Wait until each group has written this entry's effect, and has stored the calls before it."""
    until(lambda: effects() == dict.fromkeys(GROUPS, POSITIONS[:position]))
    until(lambda: value("SELECT min(low) FROM pgbus_stream_leases") == position - 1)
    until(lambda: value("SELECT min(position) FROM pgbus_stream_exceptions") == position)


def final_effects():
    until(lambda: not count("pgbus_stream_leases") and not count("pgbus_stream_exceptions"))
    return effects()


@pytest.mark.parametrize("change", ["failover", "recovery"])
def test_calls_whose_writes_were_lost_are_repeated(change, server, start, holding):
    postgres = server.postgres
    copy = postgres.folder / "copy"
    copy.mkdir(mode=0o700)
    postgres._chown_to_server_user(copy)
    with holding("8"):
        with holding("3"):
            start()
            until_in_call(3)
            backup = postgres._tool("pg_basebackup", "-d", postgres.url(), "-D", str(copy), "-c", "fast", "--no-sync")
            assert backup.returncode == 0, backup.stdout
        until_in_call(8)
        server.stop()
        shutil.rmtree(postgres.cluster)
        copy.rename(postgres.cluster)
        if change == "failover":
            (postgres.cluster / "standby.signal").touch()
        server.start()
        if change == "failover":
            execute("SELECT pg_promote()")
        # The worker has finished with these retries and no longer knows their token, so their leases must expire.
        execute("UPDATE pgbus_stream_exceptions SET until = now() - interval '1 s' WHERE key IS NULL AND position < 8")
    found = final_effects()
    assert found.pop("transactional") == POSITIONS
    # Until the worker has noticed the change, further calls can run. They are repeated too, in order.
    for group in ("plain", "keyed", "async", "backlog"):
        assert found[group][-10:] == POSITIONS[2:], group
    assert set(found["retries"]) == set(POSITIONS)


def test_a_restart_repeats_only_the_running_call(server, start, holding):
    with holding("8"):
        start()
        until_in_call(8)
        server.stop("fast")
        server.start()
        until(lambda: execute("SELECT 1 FROM pg_stat_activity WHERE application_name = 'pgbus follower'"))
    assert final_effects() == {**dict.fromkeys(GROUPS, sorted([*POSITIONS, 8])), "transactional": POSITIONS}


def test_a_cut_connection_repeats_nothing(start, holding):
    with holding("8"):
        start()
        until_in_call(8)
        assert terminate()
    assert final_effects() == dict.fromkeys(GROUPS, POSITIONS)
