"""
Let a lookalike take the place of the lost declaration, if that had no work and no worker. See `lookalikes.py`.

The first release with the new name records the pair. The two are then rivals: only one is stored at a time, and each
continues where the other has stopped. So a rollback, an old container or a switch back to the first branch repeats nothing.

Two names stop being rivals once a release declares both, or NOT_RENAMED lists one.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from datetime import datetime
from typing import Final, NamedTuple

from django_pgbus.conf import is_test_run
from django_pgbus.releases import known, lookalikes
from django_pgbus.releases.kinds import Declaration, Kind
from django_pgbus.releases.known import State, View
from django_pgbus.releases.lookalikes import Lookalike

KIND: Final = "taken over"


class Predecessor(NamedTuple):
    """The rival under whose name a row is stored. It keeps the row for as long as a live worker declares it."""

    name: str
    is_running: bool


def record(found: Iterable[Lookalike]) -> dict[str, dict[str, Declaration]]:
    """Return what to store with a new release's declarations."""
    pairs = {pair.key: Declaration("", pair.terms()) for pair in found if pair.takes_over}
    return {KIND: pairs} if pairs else {}


def predecessor(kind: Kind, name: str, stored_among: Callable[[list[str]], Collection[str]]) -> Predecessor | None:
    """Return the rival whose row `name` continues, or None. `stored_among` returns those of some names that have a row."""
    if is_test_run():
        return None
    view = known.view()
    rivals = _rivals(view, kind.name, name)
    stored = stored_among([name, *rivals]) if rivals else ()
    if not stored or name in stored:
        return None
    rival = min(stored)
    return Predecessor(rival, lookalikes.has_live_worker(view, kind.name, rival))


def has_running_rival(kind: Kind, name: str) -> bool:
    """Return whether a live worker declares a rival of `name`."""
    if is_test_run():
        return False
    view = known.view()
    return any(lookalikes.has_live_worker(view, kind.name, rival) for rival in _rivals(view, kind.name, name))


def outranked(view: View, kind: str) -> set[str]:
    """Return the first names that give way to a rival: to one with a live worker, or else to the one deployed last."""

    def rank(name: str) -> list[tuple[bool, datetime]]:
        in_force = (stored for one in lookalikes.all_names(view, kind, name) for stored in view.in_force(kind, one))
        ranks = ((stored.release.state is State.RUNNING, stored.release.deployed_at) for stored in in_force)
        return sorted(ranks, reverse=True)

    names = {name for pair in _linked_names(view, kind) for name in pair}
    return {name for name in names if any(rank(rival) > rank(name) for rival in _rivals(view, kind, name))}


def contested(view: View) -> list[Lookalike]:
    """Return the pairs of rivals that both have live workers. Only one of each pair runs."""
    return [
        pair
        for pair in _pairs(view)
        if _are_rivals(view, pair.kind, pair.old, pair.new)
        and all(lookalikes.has_live_worker(view, pair.kind, name) for name in (pair.old, pair.new))
    ]


def _pairs(view: View) -> list[Lookalike]:
    return sorted(Lookalike.from_terms(declaration.terms) for declaration in view.names(KIND).values())


def _linked_names(view: View, kind: str) -> list[set[str]]:
    """Return the two first names of each recorded pair."""
    return [
        {view.identity(kind, name).traced_first_name for name in (pair.old, pair.new)}
        for pair in _pairs(view)
        if pair.kind == kind
    ]


def _rivals(view: View, kind: str, name: str) -> list[str]:
    """Return the first names of the rivals. If `b` took over from `a`, and `c` from `b`, then `a` and `c` are rivals too."""
    pairs = _linked_names(view, kind)
    family = {view.identity(kind, name).traced_first_name}
    while more := {other for pair in pairs if pair & family for other in pair} - family:
        family |= more
    return sorted(other for other in family if _are_rivals(view, kind, name, other))


def _are_rivals(view: View, kind: str, one: str, other: str) -> bool:
    names, other_names = lookalikes.all_names(view, kind, one), lookalikes.all_names(view, kind, other)
    if names & other_names or any(map(lookalikes.is_listed_as_not_renamed, names | other_names)):
        return False
    all_declared = (release.declared(kind).keys() for release in view.releases)
    return not any(declared & names and declared & other_names for declared in all_declared)
