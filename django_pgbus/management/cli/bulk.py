"""Report the progress of a change to many jobs, and how far it got if it is cut short."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from django_pgbus.management.cli.console import Terminal
from django_pgbus.queues.stats import Count


@contextmanager
def reporting_progress(terminal: Terminal, total: Count) -> Iterator[Callable[[int], None]]:
    """Yield a function to call with the number of jobs in each committed batch."""
    done = 0

    def advance(number: int) -> None:
        nonlocal done
        done += number
        terminal.progress(f"Processed {done:,} of {total} jobs.")

    try:
        yield advance
    except BaseException:
        # "At least", because the batch that was cut short may have committed.
        terminal.note(f"Stopped after at least {done:,} of {total} jobs. Their changes are kept.")
        raise
