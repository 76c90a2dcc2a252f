"""
Work out which names belong to the same declaration. Other code looks them up with `View.identity()`.

When a deploy renames `a` to `b` and keeps `a = b` in the code, its release declares `b` with the first name `a` and the
alias `a`. Later releases pass on the first name, and list the alias for as long as their code has it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from django_pgbus.releases.kinds import Declaration

Declared = Mapping[str, Declaration]  # what one release declares of one kind, by name


class Identity(NamedTuple):
    """
    What the stored releases know about the renames of one name.

    first_name: the name before the first rename, as recorded by the release whose terms apply, or None if no release
        declares this name. Default keys and schedules are stored under it.
    traced_first_name: the first name found by also following aliases and the records of other releases. Handlers claim
        events under it. It can differ from `first_name` if releases disagree, as when two declarations were merged.
    declared_names: the declared names that share the first name. After a rollback, a worker may have one of them.
    linked_names: this name, and those that lead to the same declaration in the code of some release. Their rules apply to
        a job with this name.
    """

    first_name: str | None
    traced_first_name: str
    declared_names: tuple[str, ...]
    linked_names: frozenset[str]

    @classmethod
    def unknown(cls, name: str) -> Identity:
        """Return the identity of a name that no release mentions."""
        return cls(first_name=None, traced_first_name=name, declared_names=(), linked_names=frozenset({name}))


def identities(by_precedence: Sequence[Declared], in_use_first: Sequence[Declared]) -> dict[str, Identity]:
    """Return the identity of every name that the releases mention. The arguments are the same releases in two orders."""
    first_names: dict[str, str] = {}
    links: defaultdict[str, set[str]] = defaultdict(set)
    for declared in reversed(by_precedence):  # The release whose terms apply overwrites the others.
        for name, declaration in declared.items():
            first_names[name] = declaration.first_name or name
            for alias in declaration.aliases:
                links[name].add(alias)
                links[alias].update((name, *declaration.aliases))

    by_first_name: defaultdict[str, list[str]] = defaultdict(list)
    for name, first in first_names.items():
        by_first_name[first].append(name)

    return {
        name: Identity(
            first_name=first_names.get(name),
            traced_first_name=traced,
            declared_names=tuple(by_first_name[first_names.get(name, name)]),
            linked_names=frozenset({name, *links[name]}),
        )
        for name, traced in _trace(in_use_first).items()
    }


def _trace(releases: Sequence[Declared]) -> dict[str, str]:
    """Return a first name for every name, alias and recorded first name. The first release to mention a name decides."""
    traced: dict[str, str] = {}
    for declared in releases:
        for name, declaration in declared.items():
            traced.setdefault(name, traced.get(declaration.first_name, declaration.first_name) or name)
        for name, declaration in declared.items():
            for alias in declaration.aliases:
                traced.setdefault(alias, traced[name])
            if declaration.first_name:
                traced.setdefault(declaration.first_name, traced[name])
    return traced
