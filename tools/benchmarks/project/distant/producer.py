"""Send the backlogs of `network --parts kinds`."""

from __future__ import annotations

from django_pgbus import Stream, publish_many
from tools.benchmarks import turns
from tools.benchmarks.project import options


def send(kind: str, count: int) -> None:
    """Send numbered items to the task, topic or stream named `kind`. The first task also creates the table of rows."""
    if kind in ("plain", "limit_1"):
        getattr(options, kind)(count)
    elif kind == "idempotent_event":
        publish_many([(kind, number) for number in range(count)])
    else:
        Stream(kind).append_many(range(count))


def serve() -> None:
    turns.serve(send)
