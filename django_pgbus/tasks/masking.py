"""
Mask the sensitive arguments of a job for display.

Arguments that a task lists in `sensitive` are masked in the repr of results, in stored errors and in the admin. If a task
cannot be imported, its `sensitive` option is unknown, so all of its arguments are masked.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import chain, repeat
from typing import TYPE_CHECKING, Any, NoReturn

from django_pgbus.compat import AnyTask, AnyTaskResult
from django_pgbus.signatures import read_signature
from django_pgbus.tasks.calls import RESULT_ATTRIBUTES
from django_pgbus.tasks.lookup import is_missing
from django_pgbus.tasks.policy import policy_of
from django_pgbus.tasks.scrubbing import MASK as MASK
from django_pgbus.tasks.scrubbing import Scrubber


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class MaskedTaskResult(AnyTaskResult):  # type: ignore[misc]  # frozen in Django, not in its stubs
    """A TaskResult whose repr masks sensitive arguments, because reprs end up in logs and error reports."""

    def __post_init__(self) -> None:
        """Skip Django's normalization of the arguments, which were already decoded from JSON."""

    def __repr__(self) -> str:
        args, kwargs = masked(self.task, self.args, self.kwargs)
        return (
            f"<TaskResult {self.id} of {self.task.module_path}: {self.status.value}, "
            f"attempts={self.attempts}, args={args!r}, kwargs={kwargs!r}>"
        )

    if not TYPE_CHECKING:  # With __getattr__ visible, type checkers would accept any attribute.

        def __getattr__(self, name: str) -> NoReturn:
            hint = f" {RESULT_ATTRIBUTES[name]}" if name in RESULT_ATTRIBUTES else ""
            raise AttributeError(f"A TaskResult has no attribute {name!r}.{hint}", name=name, obj=self)


def masked(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[list[Any], dict[str, Any]]:
    """Return (args, kwargs) with the sensitive arguments masked, whether they were passed by position or by keyword."""
    if is_missing(task):
        return [MASK] * len(args), dict.fromkeys(kwargs, MASK)
    hidden = policy_of(task).sensitive
    if not hidden:
        return list(args), dict(kwargs)
    positional, rest, named, others = parameters_of(task.func, task.takes_context)
    names = [*positional[: len(args)], *[rest] * (len(args) - len(positional))]
    if has_injected_arguments(task, args, kwargs):
        # Mask all positional arguments, because any of them may be the sensitive one.
        names = [next(iter(hidden))] * len(args)
    return (
        [MASK if name in hidden else value for name, value in zip(names, args, strict=True)],
        {
            name: MASK if name in hidden or (others in hidden and name not in named) else value
            for name, value in kwargs.items()
        },
    )


def secrets_of(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[Any]:
    """Return the values of the sensitive arguments of one call, and the defaults of their parameters."""
    if not (hidden := policy_of(task).sensitive):
        return []
    shown_args, shown_kwargs = masked(task, args, kwargs)
    pairs = [*zip(shown_args, args, strict=True), *((shown_kwargs[name], kwargs[name]) for name in kwargs)]
    secrets = [value for shown, value in pairs if shown is MASK]
    for func in (task.func, *(rule.key for rule in getattr(task, "rules", ()) if callable(rule.key))):
        secrets += [value for name, value in _defaults_of(func) if name in hidden]
    return secrets


def _defaults_of(func: Callable[..., Any]) -> list[tuple[str, Any]]:
    try:
        parameters = read_signature(func).parameters.values()
    except (TypeError, ValueError):  # A key function may be a builtin without a signature.
        return []
    return [(parameter.name, parameter.default) for parameter in parameters if parameter.default is not parameter.empty]


def receiving_secrets(
    task: AnyTask | None, args: Sequence[Any], kwargs: Mapping[str, Any], scrub: Callable[[str], str]
) -> tuple[str, ...]:
    """Return the parameters whose values contain something that `scrub` masks. "*" stands for those of unknown name."""
    positional, rest = ([], "") if task is None else parameters_of(task.func, task.takes_context)[:2]
    named = [*zip(chain(positional, repeat(rest or "*")), args, strict=False), *kwargs.items()]
    return tuple(dict.fromkeys(name for name, value in named if value_without(value, scrub) != value))


def scrubbed(text: str, task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
    """Return `text`, such as a traceback, with the values of the call's sensitive arguments masked."""
    return without(text, secrets_of(task, args, kwargs))


def without(text: str, secrets: Iterable[Any]) -> str:
    """Return `text` with these values masked. To mask several strings, create one Scrubber and reuse it."""
    return Scrubber(secrets)(text)


def value_without(value: Any, scrub: Callable[[str], str]) -> Any:
    """Return a copy of a JSON value with `scrub` applied to every key, string and number in it."""
    match value:
        case dict():
            return {scrub(key): value_without(inner, scrub) for key, inner in value.items()}
        case list():
            return [value_without(inner, scrub) for inner in value]
        case str():
            return scrub(value)
        case bool() | None:
            return value
    return value if scrub(str(value)) == str(value) else MASK


class Masked(Exception):
    """The base class of the masked exception copies that are logged for jobs with sensitive arguments."""


def has_injected_arguments(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
    """Return whether a decorator changes the arguments, so that a position does not identify a parameter."""
    if not hasattr(task.func, "__wrapped__"):
        return False
    try:
        read_signature(task.func).bind(*[None] * bool(task.takes_context), *args, **kwargs)
    except TypeError:
        return True
    return False


@lru_cache(maxsize=512)
def parameters_of(func: Callable[..., Any], takes_context: bool) -> tuple[list[str], str, set[str], str]:  # noqa: FBT001
    """Return the positional parameter names, the name of *args, all parameter names, and the name of **kwargs."""
    parameters = list(read_signature(func).parameters.values())[1 if takes_context else 0 :]
    by_position = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
    return (
        [parameter.name for parameter in parameters if parameter.kind in by_position],
        next((p.name for p in parameters if p.kind is p.VAR_POSITIONAL), ""),
        {parameter.name for parameter in parameters},
        next((p.name for p in parameters if p.kind is p.VAR_KEYWORD), ""),
    )


# --- Find and mask the values of sensitive keys in an event or stream payload, at any depth -----------------


def secrets_in(body: Any, names: tuple[str, ...]) -> list[Any]:
    """Return the values of the keys listed in `names`, at any depth of `body`."""
    if not names:
        return []
    match body:
        case dict():
            inner = [secret for value in body.values() for secret in secrets_in(value, names)]
            return [value for key, value in body.items() if key in names] + inner
        case list():
            return [secret for value in body for secret in secrets_in(value, names)]
    return []


def masked_by_key(body: Any, names: tuple[str, ...]) -> Any:
    """Return a copy of the payload in which the values of the keys listed in `names` are masked, at any depth."""
    match body:
        case dict():
            return {key: MASK if key in names else masked_by_key(value, names) for key, value in body.items()}
        case list():
            return [masked_by_key(value, names) for value in body]
    return body
