"""In what state the record of the benchmarks is."""

from __future__ import annotations

from tests.benchmarks.goals import GOALS, met, rows
from tests.benchmarks.page import reading
from tests.benchmarks.page.markdown import RECORD
from tests.benchmarks.record import Record
from tests.evidence.words import table

PAGE = "[benchmarks](operations/benchmarks.md)"
PROMISED = {"P1": "jobs", "P2": "depth", "P3": "snapshot"}


def state() -> str:
    """Return it in a few words, for a table."""
    record = Record.read(RECORD)
    if not record.parts:
        return "not measured yet"
    verdicts = [met(name, record.goals) for name in GOALS]
    counts = {"met": True, "**not met**": False, "not measured": None}
    return ", ".join(f"{verdicts.count(value)} {words}" for words, value in counts.items() if value in verdicts)


def sentences() -> str:
    """Return it in sentences, for the head of the promise."""
    record = Record.read(RECORD)
    if not record.parts:
        return (
            f"**Not measured yet.** There is no record of the {PAGE}: the promise itself is not shown. What follows is what"
            " a statement reads, locks and writes, which does not depend on the machine."
        )
    missed = [name for name in GOALS if met(name, record.goals) is False]
    caveats = reading.caveats(record)
    parts = [
        f"Measured on {reading.days(record)} at commit {reading.commits(record)}:",
        f"of {len(GOALS)} goals {state()}; see {PAGE}.",
        "A ratio is the median of the ratios within each run, which need not be the ratio of two medians.",
        f"**Not met**: {'; '.join(_missed(name, record) for name in missed)}." if missed else "",
        f"**No figures of record**: {' '.join(caveats)}" if caveats else "",
        "What follows is what a statement reads, locks and writes, which does not depend on the machine.",
    ]
    figures = [
        (f"{name}, {GOALS[name].what}", row.what, row.wanted, row.reached, f"`python3 dev.py bench {bench}`")
        for name, bench in PROMISED.items()
        for row in rows(name, record.goals)
    ]
    head = ("Goal", "What", "Wanted", "Reached", "Measured by")
    beside = [
        f"{name} beside the peers of its run, the median and in brackets the lowest and highest:\n\n"
        + table(found.heads, found.rows)
        for name, bench in PROMISED.items()
        if bench in record.parts and (found := reading.by_system(record.parts[bench]))
    ]
    return "\n\n".join([table(head, figures), *beside, " ".join(part for part in parts if part)])


def _missed(name: str, record: Record) -> str:
    short = [f"{row.what}: {row.reached}, wanted {row.wanted}" for row in rows(name, record.goals) if row.met is False]
    return f"{name}, {GOALS[name].what} ({'; '.join(short)})"
