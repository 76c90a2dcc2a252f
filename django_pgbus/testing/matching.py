"""
Compare the arguments and payloads that a test expects with the stored ones.

Arguments are compared by parameter. For `def charge(order, amount)`, both `charge(7, 100)` and `charge(7, amount=100)`
become {"order": 7, "amount": 100}. A positional argument without a known name, as in *args, is keyed by its index.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from unittest.mock import ANY

from django_pgbus.compat import AnyTask
from django_pgbus.storage.formats.normalize import MAX_DEPTH
from django_pgbus.storage.formats.payload import prepare
from django_pgbus.tasks.masking import has_injected_arguments, parameters_of, shown_call


@dataclass(frozen=True, slots=True)
class ExpectedCall:
    """The `args` and `kwargs` that a test passes to an assertion, as a task would receive them. None if it omits one."""

    args: list[Any] | None
    kwargs: dict[str, Any] | None

    @classmethod
    def of(cls, args: Sequence[Any] | None, kwargs: Mapping[str, Any] | None) -> ExpectedCall:
        """Return the expected call. Raise InvalidPayload for a value that no job can have, such as a model instance."""
        expected_args = None
        if args is not None and args is not ANY:
            expected_args = as_received(list(args), lambda value: prepare(value, {}).args)
        expected_kwargs = None
        if kwargs is not None and kwargs is not ANY:
            expected_kwargs = as_received(kwargs, lambda value: prepare((), value).kwargs)
        return cls(expected_args, expected_kwargs)

    def matches(self, task: AnyTask | None, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
        """Return whether a job with these arguments matches. `task` is None if the job's task cannot be imported."""
        positional_names = _positional_names(task, args, kwargs)
        actual = _by_parameter(positional_names, args) | dict(kwargs)
        expected_args = _by_parameter(positional_names, self.args or ())
        expected_kwargs = self.kwargs or {}
        for parameter, value in (*expected_args.items(), *expected_kwargs.items()):
            if parameter not in actual or value != actual[parameter]:
                return False

        # The job may have arguments that the test did not mention, but only if it omits `args` or `kwargs`, which could have
        # given them. So `charge(7, 100)` matches `args=[7]`, as `amount` could be a keyword, but not `args=[7], kwargs={}`.
        for parameter in actual.keys() - expected_args.keys() - expected_kwargs.keys():
            can_be_keyword = isinstance(parameter, str)
            can_be_positional = parameter in positional_names or parameter not in kwargs
            is_left_open = (can_be_keyword and self.kwargs is None) or (can_be_positional and self.args is None)
            if not is_left_open:
                return False
        return True

    def warn_if_partial(self, task: AnyTask | None, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
        """Warn the assertion's caller if `args` omits a positional argument of a matching job, or `kwargs` a keyword."""
        # Without the task's signature, `matches()` has required `args` and `kwargs` to be complete.
        if task is None:
            return
        positional_names = _positional_names(task, args, kwargs)
        compared_parameters = {*_by_parameter(positional_names, self.args or ()), *(self.kwargs or ())}

        # A reader of the test takes `args` for all positional arguments, and `kwargs` for all keywords.
        implied_parameters: list[str | int] = []
        if self.args is not None:
            implied_parameters.extend(_by_parameter(positional_names, args))
        if self.kwargs is not None:
            implied_parameters.extend(kwargs)

        ignored = [repr(parameter) for parameter in implied_parameters if parameter not in compared_parameters]
        if ignored:
            masked_args, masked_kwargs = shown_call(task, args, kwargs)
            warnings.warn(
                f"This assertion matches a job of {task.module_path} only by ignoring {', '.join(ignored)}. "
                f"To compare the whole call, pass args={list(masked_args)!r}, kwargs={masked_kwargs!r}. "
                "Use mock.ANY for a value that does not matter.",
                stacklevel=3,
            )


def _positional_names(task: AnyTask | None, args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[str]:
    """Return the names that the positions of this call stand for, or none if the signature does not tell."""
    # A decorator that adds arguments of its own shifts the positions, so they no longer fit the function's signature.
    if task is None or has_injected_arguments(task, args, kwargs):
        return []
    names = parameters_of(task.func, task.takes_context)[0]  # those that can be passed by position
    # For `def f(a, /, **kwargs)`, the call `f(1, a=2)` has two arguments named "a". Only an index tells them apart.
    if kwargs.keys() & names[: len(args)]:
        return []
    return names


def _by_parameter(names: Sequence[str], args: Sequence[Any]) -> dict[str | int, Any]:
    return {names[index] if index < len(names) else index: value for index, value in enumerate(args)}


def as_received(value: Any, round_trip: Callable[[Any], Any]) -> Any:
    """Return `round_trip(value)`, which encodes and decodes it, with each `mock.ANY` left in its place."""
    received = round_trip(_without_wildcards(value))
    return _with_wildcards(received, value)


def _without_wildcards(value: Any, container_ids: tuple[int, ...] = ()) -> Any:
    """Return a copy with None for each `mock.ANY`, which cannot be encoded. `container_ids` identify what encloses it."""
    if id(value) in container_ids or len(container_ids) > MAX_DEPTH:
        return value  # It contains itself or is nested too deeply, which encoding reports.
    container_ids = (*container_ids, id(value))
    if isinstance(value, Mapping):
        return {key: _without_wildcards(inner, container_ids) for key, inner in value.items()}
    if isinstance(value, list | tuple):
        return [_without_wildcards(inner, container_ids) for inner in value]
    return None if value is ANY else value


def _with_wildcards(received: Any, original: Any) -> Any:
    """Return a copy of `received` with `mock.ANY` wherever `original`, from which it was made, has one."""
    if isinstance(original, Mapping):  # Encoding may change a key's type, but keeps the order.
        values = map(_with_wildcards, received.values(), original.values())
        return dict(zip(received.keys(), values, strict=True))
    if isinstance(original, list | tuple):
        return list(map(_with_wildcards, received, original))
    return ANY if original is ANY else received
