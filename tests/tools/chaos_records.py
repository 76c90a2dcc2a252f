"""Build the records that the chaos checker reads."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from uuid import UUID

from tools.chaos.checks import CHECKS
from tools.chaos.records import Ending, Fault, Move, Records, Run, Sent

START = datetime(2026, 1, 1, tzinfo=UTC)
ONE, TWO = UUID(int=1), UUID(int=2)


def at(seconds: float) -> datetime:
    return START + timedelta(seconds=seconds)


def enters(moment=0.0, place="line", delivery=0, attempts=0, reason=None):
    return Move(1, place, delivery, attempts, False, False, False, None, reason, at(moment))


def claims(moment, delivery=1, attempts=1, worker=ONE):
    return Move(1, "line", delivery, attempts, True, False, False, worker, None, at(moment))


def returns(moment, delivery=2, attempts=1, lapsed=False):
    return Move(1, "line", delivery, attempts, False, lapsed, True, ONE, None, at(moment))


def ends(moment, delivery=1, attempts=1, place="archive", reason="succeeded"):
    return Move(1, place, delivery, attempts, False, False, False, ONE, reason, at(moment))


def run(began=2.0, ended=3.0, outcome="succeeded", delivery=1, kind="plain", pid=7, worker=ONE):
    return Run(1, kind, worker, pid, at(began), None if ended is None else at(ended), outcome, delivery)


def fault(name, after, before, pid=7):
    return Fault(name, frozenset({pid}), at(after), at(before))


def records(kind="plain", **more):
    """Return the books of one job that was sent, claimed, run and archived."""
    usual = {
        "sent": {1: Sent(kind)},
        "moves": {1: [enters(), claims(1), ends(4)]},
        "runs": [run(kind=kind)],
        "endings": {1: [Ending("archive", "succeeded", 1, 1, "t")]},
    }
    return Records(**{**usual, **more})


def red(books: Records) -> set[str]:
    return {name for name, found in CHECKS.items() if list(found(books))}
