"""
Set the scenes of tests/test_core.py: keep a job running, let time pass, and list what has run.

Jobs report to the test through files in the folder `settings.SCENE`, because some run in a worker's process.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

from django.conf import settings
from django.core.management import call_command
from django.db.models import DateTimeField, F
from django.test import override_settings

from django_pgbus.models import BlockedExecution, Message, ProcessedEvent, Slot, UniquenessKey
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

PATIENCE_SECONDS = 100  # Only a test that hangs waits this long, even if a busy machine must start a worker first.


def work(name: str) -> None:
    """Record a run. A run named "slow" then continues until the test leaves its `while_running()` block."""
    with Path(settings.SCENE, "runs").open("a") as file:
        file.write(f"{name}\n")
    if name == "slow":
        until(Path(settings.SCENE, "finish").exists, PATIENCE_SECONDS)


def runs() -> list[str]:
    """Return the names of the runs that have started, in order."""
    file = Path(settings.SCENE, "runs")
    return file.read_text().splitlines() if file.exists() else []


@contextmanager
def while_running(runner: Callable[[], Any]) -> Iterator[None]:
    """Call `runner` on a second connection. The block runs between the start and the end of the "slow" job."""
    with sessions() as other:
        running = other.begin(runner)
        try:
            until(lambda: "slow" in runs() or running.done(), PATIENCE_SECONDS)
            assert not running.done(), f"The runner ended with {running.result()!r} before the slow job did."
            yield
        finally:
            Path(settings.SCENE, "finish").touch()
        running.result(PATIENCE_SECONDS)


def let_pass(duration: timedelta) -> None:
    """Move the stored times of jobs, keys, slots and claims into the past, because a test cannot set PostgreSQL's clock."""
    for model in (Message, BlockedExecution, Slot, UniquenessKey, ProcessedEvent):
        times = {field.name for field in model._meta.fields if isinstance(field, DateTimeField)}
        times.discard("claimed_at")  # A worker recognises its own run by this value.
        model.objects.update(**{name: F(name) - duration for name in times})


def run_worker(queues: str = "default,@events") -> None:
    """Run a real worker until these queues are empty."""
    call_command("runworker", queues=queues, burst=True, skip_checks=True)


def run_maintenance() -> None:
    """Let a real worker run its maintenance once, but no job."""
    # No lease expires until PostgreSQL has been up for the length of one, and the tests' server may have just started.
    uptime = "SELECT extract(epoch FROM statement_timestamp() - pg_postmaster_start_time())::int"
    until(lambda: execute(uptime)[0][0] > 5)
    with override_settings(PGBUS={"VISIBILITY_TIMEOUT": min(execute(uptime)[0][0] - 1, 30)}):
        run_worker(queues="unused")
