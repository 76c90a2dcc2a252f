"""
Work out which names belong to the same declaration. Other code looks them up with `View.identity()`.

When a deploy renames `a` to `b` and keeps `a = b` in the code, its release declares `b` with the first name `a` and the
alias `a`. Later releases pass on the first name, and list the alias for as long as their code has it.

A declaration's `first_name` is "" if it was never renamed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from django_pgbus.storage.releases.kinds import Declaration

Declared = Mapping[str, Declaration]  # what one release declares of one kind, by name


class Identity(NamedTuple):
    """
    What the stored releases know about the renames of one name.

    first_name: the name before the first rename, as recorded by the release of highest precedence, or None if no release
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
    """
    Return the identity of every name that the releases mention.

    The arguments are the same releases in two orders. If they disagree, the first of `by_precedence` decides
    `first_name`, and the first of `in_use_first` decides `traced_first_name`.
    """
    first_names = _recorded_first_names(by_precedence)
    links = _links(by_precedence)

    names_by_first_name: defaultdict[str, list[str]] = defaultdict(list)
    for name, first_name in first_names.items():
        names_by_first_name[first_name].append(name)

    return {
        name: Identity(
            first_name=first_names.get(name),
            traced_first_name=traced_first_name,
            declared_names=tuple(names_by_first_name[first_names.get(name, name)]),
            linked_names=frozenset({name, *links[name]}),
        )
        for name, traced_first_name in _traced_first_names(in_use_first).items()
    }


def _recorded_first_names(releases: Sequence[Declared]) -> dict[str, str]:
    """Return the first name of each declared name, according to the first release in the list that declares it."""
    first_names = {}
    for declared in reversed(releases):  # A release that is earlier in the list overwrites the later ones.
        for name, declaration in declared.items():
            first_names[name] = declaration.first_name or name
    return first_names


def _links(releases: Sequence[Declared]) -> defaultdict[str, set[str]]:
    """Return, for each name and alias, the others that lead to the same declaration in some release."""
    links: defaultdict[str, set[str]] = defaultdict(set)
    for declared in reversed(releases):
        for name, declaration in declared.items():
            for alias in declaration.aliases:
                links[name].add(alias)
                links[alias].update((name, *declaration.aliases))
    return links


def _traced_first_names(releases: Sequence[Declared]) -> dict[str, str]:
    """Return a first name for every name, alias and recorded first name. The first release to mention a name decides."""
    first_names: dict[str, str] = {}
    for declared in releases:
        # If this release says that `c` began as `b`, and `b` is already traced to `a`, then `c` is traced to `a` too.
        for name, declaration in declared.items():
            first_name = first_names.get(declaration.first_name, declaration.first_name)
            first_names.setdefault(name, first_name or name)
        # Trace the old names only now. If the release also declares one of them, that declaration has decided above.
        for name, declaration in declared.items():
            for alias in declaration.aliases:
                first_names.setdefault(alias, first_names[name])
            if declaration.first_name:
                first_names.setdefault(declaration.first_name, first_names[name])
    return first_names
