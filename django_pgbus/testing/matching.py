"""Compare the arguments and payloads that a test expects with the stored ones."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from unittest.mock import ANY

from django_pgbus.compat import AnyTask
from django_pgbus.formats.normalize import MAX_DEPTH
from django_pgbus.formats.payload import prepare
from django_pgbus.tasks.masking import has_injected_arguments, masked, parameters_of


@dataclass(frozen=True, slots=True)
class ExpectedCall:
    """The `args` and `kwargs` of an assertion, as a task would receive them. None stands for an omitted filter."""

    args: list[Any] | None
    kwargs: dict[str, Any] | None

    @classmethod
    def of(cls, args: Sequence[Any] | None, kwargs: Mapping[str, Any] | None) -> ExpectedCall:
        """Raise InvalidPayload for a value that no job can have, such as a model instance."""
        args, kwargs = None if args is ANY else args, None if kwargs is ANY else kwargs
        return cls(
            None if args is None else as_received(list(args), lambda value: prepare(value, {}).args),
            None if kwargs is None else as_received(kwargs, lambda value: prepare((), value).kwargs),
        )

    def matches(self, task: AnyTask | None, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
        """Return whether a job's arguments match. One filter may leave out arguments that the other could have given."""
        names = _parameter_names(task, args, kwargs)
        found = _by_parameter(names, args) | dict(kwargs)
        by_position, by_name = _by_parameter(names, self.args or ()), self.kwargs or {}
        if any(key not in found or value != found[key] for key, value in (*by_position.items(), *by_name.items())):
            return False
        return all(
            (self.kwargs is None and isinstance(key, str))
            or (self.args is None and (key in names or key not in kwargs))
            for key in found.keys() - by_position.keys() - by_name.keys()
        )

    def warn_if_partial(self, task: AnyTask | None, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
        """Warn the assertion's caller if `args` omits a positional argument of a matching job, or `kwargs` a keyword."""
        if task is None:  # Without a signature, such a job does not match.
            return
        names = _parameter_names(task, args, kwargs)
        compared = {*_by_parameter(names, self.args or ()), *(self.kwargs or ())}
        positional = [] if self.args is None else list(_by_parameter(names, args))
        keywords = [] if self.kwargs is None else list(kwargs)
        if ignored := [repr(key) for key in (*positional, *keywords) if key not in compared]:
            shown_args, shown_kwargs = masked(task, args, kwargs)
            warnings.warn(
                f"This assertion matches a job of {task.module_path} only by ignoring {', '.join(ignored)}. "
                f"To compare the whole call, pass args={list(shown_args)!r}, kwargs={shown_kwargs!r}. "
                "Use mock.ANY for a value that does not matter.",
                stacklevel=3,
            )


def _parameter_names(task: AnyTask | None, args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[str]:
    """Return the names that the positions of this call stand for, or none if the signature does not tell."""
    if task is None or has_injected_arguments(task, args, kwargs):
        return []
    names = parameters_of(task.func, task.takes_context)[0]
    # A keyword for **kwargs may have the name of a positional-only parameter.
    return [] if kwargs.keys() & names[: len(args)] else names


def _by_parameter(names: Sequence[str], args: Sequence[Any]) -> dict[str | int, Any]:
    return {names[index] if index < len(names) else index: value for index, value in enumerate(args)}


def as_received(value: Any, round_trip: Callable[[Any], Any]) -> Any:
    """Return `round_trip(value)`, which encodes and decodes it, with each `mock.ANY` left in its place."""
    return _with_wildcards(round_trip(_without_wildcards(value)), value)


def _without_wildcards(value: Any, ancestors: tuple[int, ...] = ()) -> Any:
    if id(value) in ancestors or len(ancestors) > MAX_DEPTH:
        return value  # Encoding rejects it.
    ancestors = (*ancestors, id(value))
    if isinstance(value, Mapping):
        return {key: _without_wildcards(inner, ancestors) for key, inner in value.items()}
    if isinstance(value, list | tuple):
        return [_without_wildcards(inner, ancestors) for inner in value]
    return None if value is ANY else value


def _with_wildcards(received: Any, given: Any) -> Any:
    if isinstance(given, Mapping):  # Encoding may change a key's type, but keeps the order.
        return dict(zip(received, map(_with_wildcards, received.values(), given.values()), strict=True))
    if isinstance(given, list | tuple):
        return list(map(_with_wildcards, received, given))
    return ANY if given is ANY else received
