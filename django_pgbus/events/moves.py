"""
Find the handlers that seem to have moved without a name or an alias, so that `migrate` can warn of them.

The old and the new handler stay separate. Merging two that only look alike would lose the events of one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from django.apps import apps

from django_pgbus.events import names, subscriptions
from django_pgbus.events.declarations import HANDLERS, is_ours, path_of
from django_pgbus.releases import known


class _Subscriber(NamedTuple):
    """A handler of this code or of another release."""

    name: str
    path: str
    patterns: set[str]


def warnings() -> list[str]:
    """Return a warning for each likely move. Call this after storing the release, and before its subscriptions."""
    return [
        f"Warning: the event handler {old.path} seems to have moved to {new.path} without keeping its name or leaving "
        "an alias. Both get each event until the old workers have stopped, and the new one does not know which events "
        "the old one has handled.\n"
        f'  If they are the same handler, pass name="{old.name}" to its @subscribe, and run migrate again before you '
        "start the new workers."
        for old, new in _likely_moves(known.view())
    ]


def _likely_moves(view: known.View) -> Iterator[tuple[_Subscriber, _Subscriber]]:
    """Yield each subscribed handler that this code lacks, with each handler that may have taken its place."""
    subscribed: defaultdict[str, set[str]] = defaultdict(set)
    for row in subscriptions.stored():
        subscribed[row.handler].add(row.pattern)
    own = [
        _Subscriber(name, path_of(name, declaration), set(declaration.terms["patterns"]))
        for name, declaration in HANDLERS.declared().items()
    ]
    first_names = names.first_names(view)

    def first_name(name: str) -> str:
        return first_names.get(name, name)

    kept = {first_name(subscriber.name) for subscriber in own}
    for name, patterns in subscribed.items():
        if first_name(name) in kept:
            continue
        old = _Subscriber(name, path_of(name, view.names(HANDLERS.name).get(name)), patterns)
        releases = [release for release in view.releases if name in release.declarations.get(HANDLERS.name, ())]
        not_new = {first_name(other) for release in releases for other in release.declarations[HANDLERS.name]}
        if _may_be_foreign(old, releases):
            # A renamed app looks the same, so warn once. Another service's handler stays subscribed for good.
            not_new.update(map(first_name, subscribed))
        yield from ((old, new) for new in own if first_name(new.name) not in not_new and _look_alike(old, new))


def _may_be_foreign(handler: _Subscriber, releases: list[known.Release]) -> bool:
    """Return whether a handler that these releases declare may belong to another service."""
    installed = [config.name for config in apps.get_app_configs()]
    return not is_ours(handler.path) or all(release.is_other_service(installed) for release in releases)


def _look_alike(old: _Subscriber, new: _Subscriber) -> bool:
    """Return whether the two share their function's name and a pattern, or their module and all patterns."""
    old_module, _, old_function = old.path.rpartition(".")
    new_module, _, new_function = new.path.rpartition(".")
    if old_function == new_function:
        return bool(old.patterns & new.patterns)
    return old_module == new_module and old.patterns == new.patterns
