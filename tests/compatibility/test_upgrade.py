from collections.abc import Sequence
from typing import NamedTuple
from unittest.mock import ANY

import pytest

from django_pgbus.tasks.masking import MASK
from tests.compatibility.database import RELEASES, configured_server, connect, released_database, run_program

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


JOBS = {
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
CALLS = [
    *("ready", "ready with priority", "delayed", "retrying", "snoozed", "running", "redriven", "unique"),
    *("slot holder", "parked 1", "parked 2", "enqueued after the upgrade"),
    *("member delayed", "callback import {'file': 7} total=3 succeeded=2 failed=1"),
    *("event orders.interrupted {'order': 2} web", "event orders.ready {'order': 3} web"),
    *("entry 2", "entry 5", "entry 6", "entry 7", "entry 8"),
]
EVENTS = [
    ["orders.handled", "skipped"],
    ["orders.handled", "succeeded"],
    ["orders.interrupted", "succeeded"],
    ["orders.ready", "succeeded"],
]
# What the dumps of 0.2.0 and later add.
JOBS_0_2_0 = {
    "sleeping": job("SUCCESSFUL", [True, "no funds"]),
    "receiving": job("SUCCESSFUL", {"cents": 1999}),
    "sent early": job("SUCCESSFUL", "stored message"),
    "gathering": job("SUCCESSFUL", [1, None]),
    "chain": job("SUCCESSFUL", 2),  # the first link
    "rate 1": job("SUCCESSFUL"),
    "rate 2": job("SUCCESSFUL"),
    "rate 3": job("READY"),  # The stored limit allows one start in five minutes.
    "debounced": job("SUCCESSFUL", 2),
    "debounced again": job("SUCCESSFUL", 1),  # A call after the upgrade is a job of its own.
    "secret": job("SUCCESSFUL"),
    "one attempt": job("FAILED", errors=[VALUE_ERROR]),
    "expired": job("FAILED", errors=["django_pgbus.exceptions.JobExpired"]),
    "typed": job("SUCCESSFUL", True),
    "in context": job("SUCCESSFUL", ["de", "Asia/Tokyo", "acme"]),
    "member retrying": job("SUCCESSFUL", errors=[VALUE_ERROR]),
    "placeholder": job("FAILED", errors=["django_pgbus.exceptions.BatchError"]),
    "refused": job("SUCCESSFUL", "accepted", errors=["django_pgbus.exceptions.MessageRefused"]),
}
CALLS_0_2_0 = [
    *("after sleep", "before sent early", "child snoozed", "second link", "last link"),
    *("rate 2", "debounced 2", "debounced again 1", "secret", "one attempt", "typed", "in context", "scheduled"),
    *("member retrying", "on_success export {'file': 8}", "on_failure hooks {'file': 9}"),
    *("message ready", "message refused"),
]
SCENARIOS_0_2_0 = {
    "chain": ["SUCCESSFUL", "20 kg"],
    "progress": [1, 2, "half"],
    "debounce_merged": False,
    "secret_key_held": True,
    "typed_result": True,
    "schedules": ["app_0_2_0.tasks.leap_day", "due", "paused"],
    "refusal": "MessageRefused",
    "relay_handler": "django_pgbus.brokers.remote.relay()",
    "unsent_before": [["remote"]],
    "unsent_after": [],
}
# What the dumps of 0.3.0 and later add, together with the above.
JOBS_0_3_0 = {
    **JOBS_0_2_0,
    "compensated": job("FAILED", errors=["django_pgbus.exceptions.JobCancelled"]),
    "concurrent waits": job("SUCCESSFUL", "both ended"),
    "retried step": job("SUCCESSFUL", "booked"),
    "impatient": job("SUCCESSFUL", ["timed_out"]),
    "ordered 1": job("SUCCESSFUL", errors=[VALUE_ERROR]),
    "ordered 2": job("SUCCESSFUL"),
    "ordered 3": job("SUCCESSFUL"),
    "opened the breaker": job("SUCCESSFUL"),
    "behind the breaker": job("SUCCESSFUL"),
    "resumed key": job("SUCCESSFUL"),
    "paused key": job("READY"),
}
CALLS_0_3_0 = [
    *CALLS_0_2_0,
    *("compensation", "retried step", "ordered 1", "ordered 2", "ordered 3", "resumed key", "manual run"),
    *("opened the breaker", "behind the breaker"),
    *("celery retry 1", "celery countdown", "celery compressed", "celery link", "celery link 2"),
]
SCENARIOS_0_3_0 = {
    **SCENARIOS_0_2_0,
    "schedules": ["app_0_2_0.tasks.leap_day", "by hand", "due", "paused"],
    "cancelled": [True, True],
    "message_was_new": False,
    "overrides": 1,
}
# What the dumps of 0.4.0 and later add, together with the above.
JOBS_0_4_0 = {
    **JOBS_0_3_0,
    "awaiting its code": job("SUCCESSFUL"),
    "logged": job("SUCCESSFUL", errors=[VALUE_ERROR]),
    "in a child": job("SUCCESSFUL", True, errors=[WORKER_LOST]),
    "replaced": job("FAILED", errors=["django_pgbus.exceptions.JobCancelled"]),
    "replacement": job("SUCCESSFUL"),
    "lost its slot": job("SUCCESSFUL"),
    "got the slot": job("SUCCESSFUL"),
}
CALLS_0_4_0 = [
    *CALLS_0_3_0,
    *("awaiting its code", "logged", "in a child", "replacement", "lost its slot", "got the slot"),
    *("named handler invoices.before", "named handler invoices.after", "change 2", "change 3"),
    *("canvas middle", "canvas member 1", "canvas member 2"),
]
EVENTS_0_4_0 = [["invoices.after", "succeeded"], ["invoices.before", "succeeded"]]
SCENARIOS_0_4_0 = {
    **SCENARIOS_0_3_0,
    "awaited_code": ["app_0_4_0.tasks.added"],
    "copies_after_migrate": 1,  # `migrate` subscribes an unbound handler again.
    "empty_columns": [],
    "logs": [[attempt, f"Zoë signs in with {MASK}."] for attempt in (1, 2)],
    "canvas_jobs": 3,
}
# What the dumps of 0.5.0 and later add, together with the above.
JOBS_0_5_0 = {
    **JOBS_0_4_0,
    "backfill": job("SUCCESSFUL", 5, errors=[VALUE_ERROR]),
    "followed before": job("FAILED", errors=[VALUE_ERROR]),
    "will fail": job("FAILED", errors=[VALUE_ERROR]),
    "will expire": job("FAILED", errors=["django_pgbus.exceptions.JobExpired"]),
    "was cancelled": job("FAILED", errors=["django_pgbus.exceptions.JobCancelled"]),
    "report": job("SUCCESSFUL", "north"),
    "waits in north": job("SUCCESSFUL", "for north"),
    "waits in south": job("SUCCESSFUL", "for south"),
    "reads in north": job("SUCCESSFUL", "stored for north"),
    "reads in south": job("SUCCESSFUL", "new for south"),
}
CALLS_0_5_0 = [
    *CALLS_0_4_0,
    *("rows 3 4", "rows 5", "members.joined in south", "members.left in south"),
    "will fail: failed in north with ValueError",
    "will expire: expired in north with JobExpired",
    "was cancelled: cancelled in north with JobCancelled",
    "errback ValueError('backed up')",
]
EVENTS_0_5_0 = [
    *EVENTS_0_4_0,
    *([f"members.{verb}", end] for verb in ("joined", "left") for end in ("skipped", "succeeded", "succeeded")),
]
SCENARIOS_0_5_0 = {
    **SCENARIOS_0_4_0,
    "schedules": [*SCENARIOS_0_4_0["schedules"], "yearly"],
    "message_id_was_new": {"north": False, "south": True},
    "may_take_the_key": ["south"],
    "may_change_the_schedule": ["north"],
    "errback_backups": 1,
    "stored_queues": ["default"],
    "stored_signature_accepts": ["1"],
}
# What the dumps of 0.6.0 and later add, together with the above.
JOBS_0_6_0 = {
    **JOBS_0_5_0,
    "holds the index": job("SUCCESSFUL", True),
    "save 1": job("FAILED"),  # replaced before the upgrade
    "save 2": job("FAILED"),  # parked before the upgrade, and replaced after it
    "save 3": job("SUCCESSFUL"),
    "refreshing": job("SUCCESSFUL", errors=[WORKER_LOST]),
    "dropped": job("FAILED"),
    "retries without a slot": job("SUCCESSFUL", errors=[VALUE_ERROR]),
    "overtook the retry": job("SUCCESSFUL"),
    "will release its slot": job("READY", errors=[VALUE_ERROR]),
    "will overtake": job("SUCCESSFUL"),
    "logged privately": job("SUCCESSFUL", errors=[VALUE_ERROR]),
}
CALLS_0_6_0 = [
    *CALLS_0_5_0,
    *("save 3", "refreshing", "members.paid in north"),
    *("retries without a slot", "will release its slot", "will overtake"),
]
EVENTS_0_6_0 = [*EVENTS_0_5_0, ["members.paid", "succeeded"]]
SCENARIOS_0_6_0 = {
    **SCENARIOS_0_5_0,
    "key_holder": ["unique"],
    "jobs_of_the_limit": ["will release its slot", "will overtake"],
    "log_names_the_handler": True,
    "ran_instead": {"dropped": "refreshing", "save 1": "save 3", "save 2": "save 3"},
    "duplicates_with_a_start": [],
    "external_ids": ["billing:Zoë-60"],
}
# What the dumps of 0.7.0 and later add, together with the above.
JOBS_0_7_0 = {
    **JOBS_0_6_0,
    "holds the printer": job("FAILED", errors=["django_pgbus.exceptions.JobCancelled"]),
    "has the reservation": job("SUCCESSFUL"),
    "behind the reservation": job("SUCCESSFUL"),
    "feed 1": job("FAILED"),  # replaced when it was claimed
    "feed 2": job("FAILED"),  # replaced while it waited for a slot
    "feed 3": job("SUCCESSFUL"),
    "woken long ago": job("SUCCESSFUL", "kept past its expiry"),
    "first of a series": job("SUCCESSFUL", {"restarted_as": ANY}),
}
CALLS_0_7_0 = [
    *CALLS_0_6_0,
    *("has the reservation", "behind the reservation", "feed 3"),
    *(f"{group} {entry}" for group in ("atomic", "plain") for entry in ("a1", "a3", "d5", "e6")),
]
SCENARIOS_0_7_0 = {
    **SCENARIOS_0_6_0,
    "reserved_for": ["has the reservation"],
    "promoted_past_the_reservation": 0,
    "parked_in_outage": True,
    "restarts_kept": 1,
    "series_cancelled": True,
    "open_ranges": [[4, 6], [4, 6]],
    "postponed_entries": [[1, 0], [1, 0], [3, 0], [3, 0]],
    "resumed_groups": ["plain"],
    "lag_of_transfers": [0, 0],
}
# What the dumps of 0.8.0 and later add, together with the above.
CALLS_0_8_0 = [
    *CALLS_0_7_0,
    *("payout a1, attempt 7", "payout b2, attempt 7", "payout b3, attempt 1"),
    *("payout c4, attempt 2", "payout d5, attempt 1"),
]
SCENARIOS_0_8_0 = {
    **SCENARIOS_0_7_0,
    "payout_retries": [
        [1, "ready", 6, VALUE_ERROR],
        [2, "ready", 6, VALUE_ERROR],
        [3, "ready", 0, ""],
        [4, "ready", 1, VALUE_ERROR],  # The snooze used no attempt, and kept the earlier error.
        [5, "dead", 2, VALUE_ERROR],
    ],
    "dead_payout": '"d5"',  # The field holds JSON text.
    "failing_payout": {"position": 2, "failures": 6},  # Entry 1 is as old, but its first failure is recent.
    "lag_of_payouts": 0,
}
# What the dumps of 0.9.0 and later add, together with the above.
JOBS_0_9_0 = {
    **JOBS_0_7_0,
    "cancelled by force": job("FAILED", errors=["django_pgbus.exceptions.JobCancelled"]),
    "quote 1": job("FAILED", errors=["django_pgbus.exceptions.JobExpired"]),  # lost its key before the upgrade
    "quote 2": job("FAILED", errors=["django_pgbus.exceptions.JobExpired"]),  # lost its key after the upgrade
    "quote 3": job("SUCCESSFUL"),
}
CALLS_0_9_0 = [
    *CALLS_0_8_0,
    *("mailed notices.interrupted", "mailed notices.ready", "quote 3"),
    *("refund a1", "refund b2", "refund a3", "refund a4"),
]
EVENTS_0_9_0 = [
    *EVENTS_0_6_0,
    # Both handlers completed each event and skipped its duplicate. One of them also ran it again.
    *([f"notices.{name}", end] for name in ("interrupted", "ready") for end in 2 * ["skipped"] + 3 * ["succeeded"]),
]
SCENARIOS_0_9_0 = {
    **SCENARIOS_0_8_0,
    "place": [["upgrade_app/tasks.py", "interrupted"], ["upgrade_app/calls.py", "hang_before_upgrade"]],
    "cancellation_keeps_the_place": True,
    "under_the_shared_key": [1, 2, 3],
    "key_failures_before": [["refunds/cashier", 3, VALUE_ERROR]],
    "key_failures_after": [],
    "lag_of_refunds": 0,
}
# What the dumps of 0.10.0 and later add, together with the above.
JOBS_0_10_0 = {
    **JOBS_0_9_0,
    "label": job("SUCCESSFUL"),
    "label again": job("SUCCESSFUL"),
    "label once more": job("SUCCESSFUL"),
}
CALLS_0_10_0 = [*CALLS_0_9_0, "label"]
SCENARIOS_0_10_0 = {
    **SCENARIOS_0_9_0,
    "label_rerun": {"original": "label again", "first": "label"},
    "event_rerun": ["mailer", "notices.ready"],
    "labels_to_rerun": 1,
}
# What the dumps of 0.11.0 and later add or change, together with the above.
JOBS_0_11_0 = {
    **JOBS_0_10_0,
    "debounced again": job("SUCCESSFUL", 2),  # A call after the upgrade replaces the stored one.
    "posting 1": job("SUCCESSFUL", errors=[VALUE_ERROR]),
    "posting 2": job("SUCCESSFUL"),
    "draft 1": job("SUCCESSFUL", "draft 2"),  # The id of a merged call leads to the job that ran.
    "draft 2": job("SUCCESSFUL", "draft 2"),
}
CALLS_0_11_0 = [
    *(call for call in CALLS_0_10_0 if call != "debounced again 1"),
    *("debounced again 2", "posting 1", "posting 2", "draft 2", "tracked parcels.delivered"),
    *("count 1", "count 2", "booking a1", "booking a3"),
]
EVENTS_0_11_0 = [
    *EVENTS_0_9_0,
    ["parcels.delivered", "succeeded"],
    *([f"parcels.{verb}", end] for verb in ("packed", "sent") for end in ("skipped", "succeeded")),
    *(2 * [["stock.counted", "succeeded"]]),
]
SCENARIOS_0_11_0 = {
    **SCENARIOS_0_10_0,
    "empty_columns": ["first_call_at"],  # A debounced job has that time in its rule.
    "held_bookings": [[1, True], [3, False]],
    "parked_events": 1,
    "posting_waits": True,
    "merged_drafts": 1,
    "lag_of_bookings": 0,
}
# What the dumps of 0.12.0 and later add, together with the above.
TURNS = ["sync ann 1", "sync bob 1", "sync ann 2", "sync bob 2", "sync ann 3"]
SUCCEEDING_0_12_0 = [
    *TURNS,
    *("export ann 1", "export ann 2", "export bob 1", "ahead of the retry", "preview 2"),
    *("north's first till", "till in north", "till in south", "member in north"),
]
JOBS_0_12_0 = {
    **JOBS_0_11_0,
    **dict.fromkeys(SUCCEEDING_0_12_0, job("SUCCESSFUL")),
    "sync ann 0": job("FAILED", errors=["django_pgbus.exceptions.JobCancelled"]),
    "released retry": job("SUCCESSFUL", errors=[VALUE_ERROR]),
    "preview 1": job("SUCCESSFUL", errors=[WORKER_LOST]),
}
CALLS_0_12_0 = [
    *CALLS_0_11_0,
    *SUCCEEDING_0_12_0,
    *("released retry", "preview 1", "price 200", "price 300", "supply ann"),
]
EVENTS_0_12_0 = [
    *EVENTS_0_11_0,
    *(3 * [["prices.changed", "skipped"], ["prices.changed", "succeeded"]]),
    *(2 * [["stock.ordered", "succeeded"]]),
]
SCENARIOS_0_12_0 = {
    **SCENARIOS_0_11_0,
    "awaiting_a_turn": ["sync ann 2", "sync ann 3", "sync bob 1", "sync bob 2"],
    "over_its_share": ["export ann 2"],
    "behind_its_tenant": ["till in north"],
    "released_key": "scanner",
    "preview_waits": True,
    "see_the_batch": ["north"],
    "releases_with_a_replacement": 1,
}


# Calls that must keep their order, in each dump that holds them
SEQUENCES = [
    ["slot holder", "parked 1", "parked 2"],
    ["ordered 1", "ordered 2", "ordered 3"],
    ["got the slot", "lost its slot"],
    ["has the reservation", "behind the reservation"],
    ["atomic a1", "atomic a3"],
    ["plain a1", "plain a3"],
    ["payout b2, attempt 7", "payout b3, attempt 1"],
    ["refund a1", "refund a3", "refund a4"],
    ["posting 1", "posting 2"],
    ["booking a1", "booking a3"],
    TURNS,
    ["export ann 1", "export ann 2"],
    ["ahead of the retry", "released retry"],
]


def test_the_newest_dump_holds_every_sequence():
    assert {call for sequence in SEQUENCES for call in sequence} <= {*CALLS, *CALLS_0_12_0}


class Dump(NamedTuple):
    """What a release's dump adds to the work that every dump holds, and the rows that are left after the drain."""

    jobs: dict
    calls: list
    scenarios: dict
    rows: dict
    events: Sequence = ()
    claims: int = 3
    exit_code: int = 1  # Some jobs are meant to fail.


def left(*, delayed, parked=2, dead, archived, empty=("Compensation",)):
    counted = {"Delayed": delayed, "BlockedExecution": parked, "DeadLetter": dead, "Archived": archived}
    return dict.fromkeys(["Message", "Slot", "UniquenessKey", "RangeLease", *empty], 0) | counted


DUMPS = {
    "0.1.0": Dump({}, [], {}, left(delayed=1, parked=0, dead=2, archived=20), exit_code=0),
    "0.2.0": Dump(
        JOBS_0_2_0, CALLS_0_2_0, SCENARIOS_0_2_0, left(delayed=2, parked=1, dead=4, archived=46, empty=["WorkflowWait"])
    ),
    "0.3.0": Dump(JOBS_0_3_0, CALLS_0_3_0, SCENARIOS_0_3_0, left(delayed=2, dead=4, archived=70)),
    "0.4.0": Dump(JOBS_0_4_0, CALLS_0_4_0, SCENARIOS_0_4_0, left(delayed=2, dead=4, archived=85), EVENTS_0_4_0),
    "0.5.0": Dump(
        JOBS_0_5_0, CALLS_0_5_0, SCENARIOS_0_5_0, left(delayed=2, dead=7, archived=104), EVENTS_0_5_0, claims=7
    ),
    "0.6.0": Dump(
        JOBS_0_6_0, CALLS_0_6_0, SCENARIOS_0_6_0, left(delayed=3, dead=7, archived=116), EVENTS_0_6_0, claims=8
    ),
    "0.7.0": Dump(
        JOBS_0_7_0, CALLS_0_7_0, SCENARIOS_0_7_0, left(delayed=3, dead=7, archived=125), EVENTS_0_6_0, claims=8
    ),
    "0.8.0": Dump(
        JOBS_0_7_0, CALLS_0_8_0, SCENARIOS_0_8_0, left(delayed=3, dead=7, archived=125), EVENTS_0_6_0, claims=8
    ),
    "0.9.0": Dump(
        JOBS_0_9_0, CALLS_0_9_0, SCENARIOS_0_9_0, left(delayed=3, dead=7, archived=139), EVENTS_0_9_0, claims=12
    ),
    "0.10.0": Dump(
        JOBS_0_10_0, CALLS_0_10_0, SCENARIOS_0_10_0, left(delayed=3, dead=7, archived=142), EVENTS_0_9_0, claims=12
    ),
    "0.11.0": Dump(
        JOBS_0_11_0, CALLS_0_11_0, SCENARIOS_0_11_0, left(delayed=2, dead=7, archived=155), EVENTS_0_11_0, claims=15
    ),
    "0.12.0": Dump(
        JOBS_0_12_0, CALLS_0_12_0, SCENARIOS_0_12_0, left(delayed=2, dead=7, archived=180), EVENTS_0_12_0, claims=18
    ),
}
DUMPS["0.10.1"] = DUMPS["0.10.0"]  # It stores nothing new.


@pytest.mark.parametrize("release", RELEASES)
def test_data_written_by_a_release_is_migrated_and_drained(release):
    dump = DUMPS[release]

    with released_database(configured_server(), release) as database:
        outcomes = run_program("drain", database, release, lease=longest_usable_lease(database))

    assert outcomes["jobs"] == JOBS | dump.jobs
    assert outcomes["scenarios"] == dump.scenarios
    assert outcomes["exit_code"] == dump.exit_code

    # Everything unfinished ran exactly once, and nothing that had finished ran again.
    assert sorted(outcomes["calls"]) == sorted(CALLS + dump.calls)
    for sequence in SEQUENCES:
        calls_made = [call for call in outcomes["calls"] if call in sequence]
        assert calls_made in ([], sequence)
    assert outcomes["unique_key_held"] == {"before": True, "after": False}
    assert outcomes["open_batches"] == 0

    assert outcomes["event_outcomes"] == sorted([*EVENTS, *dump.events])
    assert outcomes["completed_claims"] == dump.claims

    assert outcomes["entries"] == [1, 2, 3, 4, 5, 6, 7, 8]
    assert outcomes["failed_entries"] == [[3, "dead"]]
    assert outcomes["lag"] == 0

    assert {model: outcomes["rows"][model] for model in dump.rows} == dump.rows
