"""
Find the handlers, consumer groups and schedules that seem to have been renamed, and would repeat work under the new name.

A lookalike is a new declaration that resembles one which this code has lost. The two are never merged, because merging
two that only look alike would lose the work of one. If the lost one has work, a pause or a live worker, the new one is
held back until the code says which it is: the release lists it under `KIND` instead of declaring it, so nothing subscribes,
creates or fires it. Otherwise it starts like any new declaration, with a warning.

A handler or schedule that any stored release declares is not new, so a rollback or an old container has no lookalikes of
them. A group is new whenever it is not stored, and deletes the idle one that it replaces. Otherwise a rollback would find
the old position, and handle the entries after it again.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from importlib.util import find_spec
from typing import Final, NamedTuple

from django.apps import apps

from django_pgbus.conf import get_settings, is_test_run
from django_pgbus.storage.postgres.sql import HAS_TEST_MARK
from django_pgbus.storage.releases.kinds import Declaration, Kind, Renaming, Terms
from django_pgbus.storage.releases.known import State, StoredDeclaration, View
from django_pgbus.storage.releases.renames import Declared

KIND: Final = "held back"


class Lookalike(NamedTuple):
    """
    A new declaration, and the lost one that it resembles.

    option: what the new one needs to keep the old name, such as `group="mail"`.
    risk: why the new one is held back, such as "has handled entries", or "" if it runs.
    is_surely_lost: False if the old one may belong to other code, such as another service. Both then run.
    forgets: whether the old one is deleted once the new one runs in its place.
    """

    kind: str
    old: str
    new: str
    option: str
    risk: str = ""
    is_surely_lost: bool = True
    forgets: bool = False

    @classmethod
    def from_terms(cls, terms: Terms) -> Lookalike:
        """Return the names and the option that a release has stored."""
        return cls(terms["kind"], terms["old"], terms["new"], terms["option"])

    def terms(self) -> Terms:
        """Return what a release stores. The risk is left out, because it changes while the code does not."""
        return {"kind": self.kind, "old": self.old, "new": self.new, "option": self.option}

    @property
    def is_held_back(self) -> bool:
        """Whether `migrate` refuses the new one, and workers skip it."""
        return bool(self.risk)

    def explain(self) -> str:
        """Return what was found, and what to write in each of the two cases."""
        found = f"The new {self.kind} {self.new} looks like {self.old}, which this code no longer declares."
        if not self.is_surely_lost:
            return (
                f"{found} That may belong to another service, so both will run.\n"
                f"  If you renamed it, it will repeat work. Give it {self.option} before you start the new workers."
            )
        if self.forgets:
            return (
                f"{found} That has no work and no worker, so the new one replaces it.\n"
                "  A rollback counts as another rename."
            )
        if not self.is_held_back:
            return (
                f"{found} That has no work and no worker, so the new one starts afresh.\n"
                f"  If you renamed it, give it {self.option} before you start the new workers. It then keeps its state, "
                "and a rollback repeats nothing."
            )
        return (
            f"{found} That {self.risk}, so a new name could repeat work, lose work or lift a pause.\n"
            f"  If you renamed or moved it, give it {self.option}.\n"
            f'  If it is new, add "{self.old}" to the list PGBUS["NOT_RENAMED"].'
        )


def find(kind: Kind, declared: Declared, view: View) -> list[Lookalike]:
    """Return the lookalikes among `declared`, the result of `own.declarations()`. A test database has none."""
    if kind.renaming is None or is_test_run():
        return []
    renaming = kind.renaming
    recorded = () if renaming.forgets else view.identities(kind.name)
    new = {name: found for name, found in declared.items() if name not in recorded and not found.aliases}
    if not new:
        return []

    active = renaming.active()
    lookalikes = [
        _judge(kind, renaming, old, name, view, is_surely_lost=_is_surely_lost(kind, old, old_declaration, view))
        for old, old_declaration in _lost(kind, active, declared, view).items()
        for name, declaration in sorted(new.items())
        if name not in active
        and renaming.traits(old, old_declaration) & renaming.traits(name, declaration)
        and not renaming.differs(old_declaration, name)
    ]
    # `is_test_run()` is False in a worker process that a test has started, so also ask whether this is a test database.
    return [] if lookalikes and HAS_TEST_MARK.row().is_marked else lookalikes


def _judge(kind: Kind, renaming: Renaming, old: str, new: str, view: View, *, is_surely_lost: bool) -> Lookalike:
    """Decide whether the new name could repeat or lose work. `migrate` and workers both follow this one rule."""
    if not is_surely_lost:
        risk = ""
    elif _has_live_worker(view, kind.name, old):
        risk = "has a live worker"
    else:
        risk = renaming.work(old, new)
    forgets = renaming.forgets and is_surely_lost and not risk
    return Lookalike(kind.name, old, new, renaming.option(old, new), risk, is_surely_lost, forgets)


def all_names(view: View, kind: str, name: str) -> set[str]:
    """Return this name, and the others that the same declaration has had."""
    first_name = view.identity(kind, name).traced_first_name
    return {name, *(other for other, found in view.identities(kind).items() if found.traced_first_name == first_name)}


def _has_live_worker(view: View, kind: str, name: str) -> bool:
    """Return whether a running release has the declaration, under any of its names."""
    names = all_names(view, kind, name)
    return any(release.state is State.RUNNING and release.declared(kind).keys() & names for release in view.releases)


def _lost(kind: Kind, active: Declared, declared: Declared, view: View) -> dict[str, Declaration]:
    """Return those of `active` that this code has under none of their names, and that NOT_RENAMED does not list."""

    def first_name(name: str) -> str:
        return view.identity(kind.name, name).traced_first_name

    accounted_for = {first_name(name) for name in active if _is_listed_as_not_renamed(name)}
    for name, declaration in declared.items():
        accounted_for.update(map(first_name, (name, declaration.first_name, *declaration.aliases)))

    lost = {}
    for name, declaration in sorted(active.items()):
        if first_name(name) not in accounted_for:
            accounted_for.add(first_name(name))  # One of its names is enough.
            lost[name] = declaration
    return lost


def _is_listed_as_not_renamed(name: str) -> bool:
    return any(
        name.startswith(listed[:-1]) if listed.endswith("*") else name == listed
        for listed in get_settings().NOT_RENAMED
    )


def _is_surely_lost(kind: Kind, name: str, declaration: Declaration, view: View) -> bool:
    """Return whether a declaration was this service's, and cannot be in a module that this process has merely not loaded."""
    installed_apps = [config.name for config in apps.get_app_configs()]
    releases = [release for release in view.releases if name in release.declared(kind.name)]
    if not any(release.is_same_service(installed_apps, declaration.module) for release in releases):
        return False
    return kind.resolve(name, declaration) is None and not _exists_unimported(declaration.module)


def _exists_unimported(module: str) -> bool:
    try:
        return module not in sys.modules and find_spec(module) is not None
    except ModuleNotFoundError:  # A package above it is gone.
        return False
    except (Exception, SystemExit):  # Looking for a module imports the packages above it, which may raise anything.
        return True


def hold_back(lookalikes: list[Lookalike], by_kind: dict[str, dict[str, Declaration]]) -> None:
    """Move the lookalikes that are held back from their own kinds to `KIND`, among the declarations of a new release."""
    held = [lookalike for lookalike in lookalikes if lookalike.is_held_back]
    for lookalike in held:
        module = by_kind[lookalike.kind][lookalike.new].module
        name = f"{lookalike.kind} {lookalike.old} {lookalike.new}"
        by_kind.setdefault(KIND, {})[name] = Declaration(module, lookalike.terms())
    for lookalike in held:
        by_kind[lookalike.kind].pop(lookalike.new, None)


def awaited_names(view: View, kind: str) -> set[str]:
    """Return the old names that may come back, because a release in force holds back a lookalike of each."""
    lookalikes = (Lookalike.from_terms(stored.declaration.terms) for stored in _in_force(view))
    return {lookalike.old for lookalike in lookalikes if lookalike.kind == kind}


def skipped_by_workers(view: View) -> list[Lookalike]:
    """Return what running workers hold back, or what the last ones did if nothing has taken their place."""
    skipped = set()
    for stored in _in_force(view):
        lookalike = Lookalike.from_terms(stored.declaration.terms)
        is_rolled_back = any(old.release.state is State.RUNNING for old in view.in_force(lookalike.kind, lookalike.old))
        if stored.release.state is State.RUNNING or (stored.release.state is State.RECENT and not is_rolled_back):
            skipped.add(lookalike)
    return sorted(skipped)


def _in_force(view: View) -> Iterator[StoredDeclaration]:
    for name in view.names(KIND):
        yield from view.in_force(KIND, name)
