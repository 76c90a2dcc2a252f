"""Tasks that use the worker's output and signals."""

from __future__ import annotations

import os
import signal
import subprocess
import sys

from django_pgbus import task
from tests.processes.support.tasks import record, sleep

IGNORES_HANGUP = "import signal; print(signal.getsignal(signal.SIGHUP) == signal.SIG_IGN)"


@task
def prints_at_the_end(name: str) -> None:
    record(name, "began")
    sleep(name, 0)
    print(name, flush=True)
    print(name, file=sys.stderr, flush=True)


@task
def ignores_hangup() -> list[bool]:
    """Return whether this process ignores SIGHUP, and whether a program that it starts does."""
    program = subprocess.check_output([sys.executable, "-c", IGNORES_HANGUP], text=True)
    return [signal.getsignal(signal.SIGHUP) == signal.SIG_IGN, program.strip() == "True"]


@task
def floods(descriptor: int) -> None:
    os.write(descriptor, b"x" * (1 << 21))
