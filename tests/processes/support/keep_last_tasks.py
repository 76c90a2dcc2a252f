"""A `keep_last` task that records the value that it has read, and any overlap with another run."""

from __future__ import annotations

import fcntl
from pathlib import Path

from django.db import connection

from django_pgbus import ensures_uniqueness, task
from tests.processes.support.tasks import at_once, record, sleep


@ensures_uniqueness(key=lambda: "recount", strategy="while_executing", on_conflict="keep_last")
@task(backoff=at_once, max_attempts=10)
def recount() -> None:
    with Path("recount.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)  # A killed run holds it for exactly as long as it lives.
        except BlockingIOError:
            record("recount", "overlapped")
        with connection.cursor() as cursor:
            cursor.execute("SELECT count(*) FROM process_test_runs WHERE name = 'change'")
            (changes,) = cursor.fetchone()
        record("recount", f"read {changes}")
        sleep("recount", 0.02)
        record("total", str(changes))
