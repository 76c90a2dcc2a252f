"""Each payload is an account's letter and the entry's position, such as "a1"."""

import os

from upgrade_app.calls import BEFORE_UPGRADE, fail_before_upgrade, record

from django_pgbus import Snooze, Stream, consume

SECOND_WORKER = "UPGRADE_APP_SECOND_WORKER"  # This variable is set for the worker that runs the retries.
FAILURES = 6  # one more than `pgbus status` tolerates
ONE_DAY = 24 * 3600

payouts = Stream("payouts", partition_size=1000)


def account(entry):
    return entry.payload[0]


def retry_delay(exception, entry):
    if SECOND_WORKER not in os.environ or entry.attempt == FAILURES:
        return ONE_DAY
    return None if entry.payload == "d5" else 0


@consume(payouts, group="bank", key=account, max_attempts=FAILURES + 1, backoff=retry_delay)
def pay(entry):
    snoozes = "c4" if SECOND_WORKER in os.environ else "a1"
    if BEFORE_UPGRADE and entry.payload == snoozes:
        raise Snooze(ONE_DAY)
    fail_before_upgrade()
    record(f"payout {entry.payload}, attempt {entry.attempt}")
