from tests.compatibility.database import configured_server, connect, released_database, run_program

VALUE_ERROR = "builtins.ValueError"
WORKER_LOST = "django_pgbus.exceptions.WorkerLost"


def job(status, value=None, errors=()):
    return {"status": status, "value": value, "errors": list(errors)}


def longest_usable_lease(database):
    """Workers requeue expired jobs only once the server has been up for one lease, and a test server is young."""
    with connect(database) as connection:
        connection.execute("SELECT pg_sleep_until(pg_postmaster_start_time() + interval '5 seconds')")
        [uptime] = connection.execute("SELECT now() - pg_postmaster_start_time()").fetchone()
    return min(30, uptime.total_seconds())


def test_data_written_by_0_1_0_is_migrated_and_drained():
    with released_database(configured_server()) as database:
        outcomes = run_program("drain", database, lease=longest_usable_lease(database))

    assert outcomes["jobs"] == {
        "archived": job("SUCCESSFUL", {"total": 12.5}),
        "dead": job("FAILED", errors=[VALUE_ERROR]),
        "redriven": job("SUCCESSFUL", errors=[VALUE_ERROR]),
        "retrying": job("SUCCESSFUL", errors=[VALUE_ERROR]),
        "snoozed": job("SUCCESSFUL"),
        "member succeeded": job("SUCCESSFUL"),
        "member dead": job("FAILED", errors=[VALUE_ERROR]),
        "member delayed": job("SUCCESSFUL"),
        "running": job("SUCCESSFUL", errors=[WORKER_LOST]),
        "slot holder": job("SUCCESSFUL", errors=[WORKER_LOST]),
        "ready": job("SUCCESSFUL", ["Zoë", 1, None]),
        "ready with priority": job("SUCCESSFUL"),
        "delayed": job("SUCCESSFUL"),
        "not due": job("READY"),
        "unique": job("SUCCESSFUL"),
        "parked 1": job("SUCCESSFUL"),
        "parked 2": job("SUCCESSFUL"),
    }

    # Everything unfinished ran exactly once, and nothing that had finished ran again.
    calls = outcomes["calls"]
    assert sorted(calls) == sorted(
        [
            *("ready", "ready with priority", "delayed", "retrying", "snoozed", "running", "redriven", "unique"),
            *("slot holder", "parked 1", "parked 2", "enqueued after the upgrade"),
            *("member delayed", "callback import {'file': 7} total=3 succeeded=2 failed=1"),
            *("event orders.interrupted {'order': 2} web", "event orders.ready {'order': 3} web"),
            *("entry 2", "entry 5", "entry 6", "entry 7", "entry 8"),
        ]
    )
    assert calls.index("slot holder") < calls.index("parked 1") < calls.index("parked 2")
    assert outcomes["unique_key_held"] == {"before": True, "after": False}
    assert outcomes["open_batches"] == 0

    assert outcomes["event_outcomes"] == [
        ["orders.handled", "skipped"],
        ["orders.handled", "succeeded"],
        ["orders.interrupted", "succeeded"],
        ["orders.ready", "succeeded"],
    ]
    assert outcomes["completed_claims"] == 3

    assert outcomes["entries"] == [1, 2, 3, 4, 5, 6, 7, 8]
    assert outcomes["failed_entries"] == [[3, "dead"]]
    assert outcomes["lag"] == 0

    remaining = {
        **dict.fromkeys(["Message", "BlockedExecution", "Slot", "UniquenessKey", "RangeLease"], 0),
        "Delayed": 1,
        "DeadLetter": 2,
        "Archived": 20,
    }
    assert {model: outcomes["rows"][model] for model in remaining} == remaining
