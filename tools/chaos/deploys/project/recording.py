"""What every generated task and handler does. Runs are recorded in a file, so that a restart of PostgreSQL loses none."""

import functools
import json
import time
from pathlib import Path

from django.db import connection

from django_pgbus import TryLater, current_job

RELEASE = Path(__file__).parent.name
SHARED = Path(__file__).parents[1]
HOLD_SECONDS = 0.03  # long enough for the jobs of a burst to overlap if nothing limits them


def run(subject, number, attempt, transactional, kind=None, argument=None):
    record = {"subject": subject, "number": number, "attempt": attempt, "release": RELEASE, "argument": argument}
    record["share"] = share_of(number)
    record["claimed"] = record["began"] = time.time()
    record["failed"] = kind == "breaker" and (SHARED / "outage").exists()
    # In every other burst, the vendor refuses one call, which opens its breaker.
    if kind == "vendor" and number % 40 == 6 and not (refusal := SHARED / f"refused-{number}").exists():
        refusal.touch()
        record["failed"] = True
    if kind == "rate":
        claimed = "SELECT extract(epoch FROM min(claimed_at))::float8 FROM pgbus_messages WHERE id = %s"
        record["claimed"] = execute(claimed, current_job().id)[0] or 0.0
    if kind in {"limit", "ordered", "vendor"}:
        time.sleep(HOLD_SECONDS)
    if transactional:
        execute("INSERT INTO deploy_effects VALUES (%s, %s) RETURNING 1", subject, number)
    with (SHARED / "runs").open("ab", buffering=0) as file:
        file.write(f"{json.dumps(record | {'ended': time.time()})}\n".encode())
    if record["failed"]:
        raise TryLater(0.3) if kind == "vendor" else ConnectionError("The service is down.")


def share_of(number):
    """The first two jobs or events of a burst have one share, and the next two one each. Any others join the first."""
    return number % 10 if number % 10 in {2, 3} else 1


def execute(statement, *values):
    with connection.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.fetchone()


def wrapped(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper
