"""The form in which a feature describes what the project's code declares."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

Terms = Mapping[str, Any]  # the options of a declaration, such as a task's limit


class Declaration(NamedTuple):
    """
    Something that code declares. `terms` are JSON values, whose meaning depends on the kind.

    After the renames a -> b -> c, the first name of `c` is "a". Its aliases are those of "a" and "b" that still import.
    """

    module: str
    terms: Terms
    first_name: str = ""
    aliases: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Renaming:
    """
    How to notice the rename of something that would repeat work under a new name. See `lookalikes.py`.

    active: reads the declarations whose work a new one could repeat, by name, whichever service they belong to.
    traits: takes a name and its declaration. Two declarations look alike if they share one of the returned values.
    differs: takes one of `active` and a new name, and returns whether they are unlike in spite of their traits.
    work: takes an old and a new name. It returns what the old one has that could be repeated or lost, as in "has handled
        entries" or "is paused", or "" if it has nothing.
    option: takes an old and a new name, and returns the option with which the new declaration keeps the old name.
    forgets: whether a new one deletes the idle one that it resembles. Every name that `active` lacks is then new.
    """

    active: Callable[[], Mapping[str, Declaration]]
    traits: Callable[[str, Declaration], set[tuple[str, ...]]]
    differs: Callable[[Declaration, str], bool] = lambda old, new: False
    work: Callable[[str, str], str]
    option: Callable[[str, str], str]
    forgets: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Kind:
    """
    One kind of declaration, such as tasks.

    declared: returns what this process has imported, by name.
    resolve: takes a name that another release declares, with its declaration if that is known. It returns the name that
        this code has for the same thing, or None. It may import modules, and must not raise.
    stored: returns further names to resolve: those in the kind's own tables, even if no stored release declares them.
    handles: returns whether a declaration with these terms covers a detail of a job, such as its topic. See `needs.py`.
    allows_late_alias: whether only workers store anything under a first name, so that it can change until one has run.
    renaming: None if a new name repeats no work.
    """

    name: str
    declared: Callable[[], Mapping[str, Declaration]]
    resolve: Callable[[str, Declaration | None], str | None] = lambda name, declaration: None
    stored: Callable[[], Iterable[str]] = tuple
    handles: Callable[[Terms, str], bool] = lambda terms, detail: True
    allows_late_alias: bool = False
    renaming: Renaming | None = None
