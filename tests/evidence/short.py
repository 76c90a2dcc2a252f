"""The tables at the top of the page: a guard of each leading rule, and how much there is of each promise."""

from __future__ import annotations

from tests.evidence import speed
from tests.evidence.marked import all_marked, showing
from tests.evidence.quoting import edited
from tests.evidence.removals import Removal, best, lead, removals, taken_away
from tests.evidence.rules import Claim, Keeper, Promise, promises
from tests.evidence.words import at, named, table

HEAD = (
    "Promise",
    "Rules",
    "Tests",
    "Guards taken away",
    "of them seen by a test",
    "and by a run of chaos made for it",
    "Keepers never taken away",
)


def leading() -> str:
    """Return the claims of the promises, each with what was taken away and the test that failed then."""
    head = ("Promise", "Claim", "SQL statements", "What keeps it, and how it was taken away", "Test that failed then")
    return table(head, [(promise.title, *_cells(claim)) for promise in promises() for claim in promise.lead])


def summary() -> str:
    """Return the numbers of each promise."""
    counted: set[object] = set()
    return table(HEAD, [_numbers(promise, counted) for promise in promises()])


def breaks() -> tuple[int, int]:
    """Return how many guards the suite takes away by itself, and by how many tests."""
    several = [one for one in all_marked() if one.breaks]
    return sum(len(one.breaks) for one in several), len(several)


def _cells(claim: Claim) -> tuple[str, ...]:
    taken = [lead(claim.rule, name) for name in claim.guards]
    changed = [edit.at for one in taken for edit in one.edits if Keeper(name=edit.at, clause="").statement]
    return (
        f"[{claim.says}](#{claim.slug})" + (f". {claim.note}" if claim.note else ""),
        ", ".join(at(name) for name in dict.fromkeys([*claim.sql, *changed])) or "none: Python",
        _numbered(["; ".join(f"{at(edit.at)}: {edited(edit)}" for edit in one.edits) for one in taken]),
        _numbered([", ".join(map(named, best(claim.rule, one))) or "not recorded yet" for one in taken]),
    )


def _numbered(parts: list[str]) -> str:
    return parts[0] if len(parts) == 1 else " ".join(f"({number}) {part}" for number, part in enumerate(parts, 1))


def _numbers(promise: Promise, counted: set[object]) -> tuple[str, ...]:
    tests = {test.id for rule in promise.rules for test in showing(rule.slug)}
    mine: dict[object, Removal] = {one.edits: one for rule in promise.rules for one in removals(rule)}
    fresh = [one for edits, one in mine.items() if edits not in counted]
    counted.update(mine)
    seen = sum(one.red for one in fresh)
    by_chaos = sum(bool(one.chaos and one.chaos["red"]) for one in fresh)
    title = f"{promise.title} (benchmarks: {speed.state()})" if promise.is_measured else promise.title
    keepers = [taken_away(keeper, rule) for rule in promise.rules for keeper in rule.kept_by]
    numbers = (len(promise.rules), len(tests), len(fresh), seen, by_chaos)
    return (title, *map(str, numbers), f"{keepers.count('no')} of {len(keepers)}")
