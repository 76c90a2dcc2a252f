"""
Mask the sensitive arguments of a job for display.

Arguments that a task lists in `sensitive` are masked in the repr of results, in stored errors and in the admin. If a task
cannot be imported, its `sensitive` option is unknown, so all of its arguments are masked.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from inspect import Parameter
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

from django_pgbus.compat import AnyTask, AnyTaskResult
from django_pgbus.signatures import read_signature
from django_pgbus.tasks.hints import RESULT_ATTRIBUTES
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
    sensitive = policy_of(task).sensitive
    if not sensitive:
        return list(args), dict(kwargs)
    parameters = parameters_of(task.func, task.takes_context)

    if has_injected_arguments(task, args, kwargs):
        masked_args = [MASK] * len(args)  # Any of them may be the sensitive one.
    else:
        names = parameters.names_by_position(len(args))
        masked_args = [MASK if name in sensitive else value for name, value in zip(names, args, strict=True)]

    masked_kwargs = {}
    for name, value in kwargs.items():
        # `sensitive=("options",)` covers every keyword that ends up in `**options`.
        is_in_sensitive_kwargs = parameters.var_keyword in sensitive and name not in parameters.names
        masked_kwargs[name] = MASK if name in sensitive or is_in_sensitive_kwargs else value
    return masked_args, masked_kwargs


def secrets_of(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[Any]:
    """Return the values of the sensitive arguments of one call, and the defaults of their parameters."""
    sensitive = policy_of(task).sensitive
    if not sensitive:
        return []
    masked_args, masked_kwargs = masked(task, args, kwargs)
    secrets = [value for value, masked_value in zip(args, masked_args, strict=True) if masked_value is MASK]
    secrets += [value for name, value in kwargs.items() if masked_kwargs[name] is MASK]

    # A key function may have its own default for a sensitive parameter.
    key_functions = [rule.key for rule in getattr(task, "rules", ()) if callable(rule.key)]
    for func in (task.func, *key_functions):
        secrets += [default for name, default in _defaults_of(func) if name in sensitive]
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
    """
    Return the names of the task's parameters to which this call passes a secret, so that the new job can mask them too.

    `scrub` masks the caller's secrets in a string, so a value that it changes contains one. "*" in the result stands for a
    positional argument whose parameter is unknown, as it is if `task` is None.
    """
    names = [""] * len(args)
    if task is not None:
        names = parameters_of(task.func, task.takes_context).names_by_position(len(args))
    arguments = [(name or "*", value) for name, value in zip(names, args, strict=True)]
    arguments += kwargs.items()
    names_with_secrets = [name for name, value in arguments if value_without(value, scrub) != value]
    return tuple(dict.fromkeys(names_with_secrets))  # Several arguments can have the name of *args.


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
    # A number cannot be masked in part, so all of it is replaced.
    return value if scrub(str(value)) == str(value) else MASK


class Masked(Exception):
    """The base class of the masked exception copies that are logged for jobs with sensitive arguments."""


def has_injected_arguments(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
    """Return whether a decorator changes the arguments, so that a position does not identify a parameter."""
    if not hasattr(task.func, "__wrapped__"):
        return False
    context_args = [None] if task.takes_context else []
    try:
        read_signature(task.func).bind(*context_args, *args, **kwargs)
    except TypeError:  # The function inside the decorators would not accept the call as it is.
        return True
    return False


class ParameterNames(NamedTuple):
    """The parameters of a task, without its context. The examples are for `charge(order, *items, token, **options)`."""

    positional: list[str]  # ["order"]
    var_positional: str  # "items", or "" if there is none
    names: set[str]  # all four
    var_keyword: str  # "options", or "" if there is none

    def names_by_position(self, count: int) -> list[str]:
        """Return the parameter that receives each of `count` positional arguments."""
        surplus = count - len(self.positional)
        return self.positional[:count] + [self.var_positional] * surplus


@lru_cache(maxsize=512)
def parameters_of(func: Callable[..., Any], takes_context: bool) -> ParameterNames:  # noqa: FBT001
    """Return the names of the parameters that the callers of a task's function can pass."""
    parameters = list(read_signature(func).parameters.values())
    if takes_context:
        parameters = parameters[1:]
    positional_kinds = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
    name_by_kind = {parameter.kind: parameter.name for parameter in parameters}
    return ParameterNames(
        positional=[parameter.name for parameter in parameters if parameter.kind in positional_kinds],
        var_positional=name_by_kind.get(Parameter.VAR_POSITIONAL, ""),
        names={parameter.name for parameter in parameters},
        var_keyword=name_by_kind.get(Parameter.VAR_KEYWORD, ""),
    )


# --- Find and mask the values of sensitive keys in an event or stream payload, at any depth -----------------


def secrets_in(body: Any, names: tuple[str, ...]) -> list[Any]:
    """Return the values of the keys listed in `names`, at any depth of `body`."""
    if not names:
        return []
    match body:
        case dict():
            own_secrets = [value for key, value in body.items() if key in names]
            nested_secrets = [secret for value in body.values() for secret in secrets_in(value, names)]
            return own_secrets + nested_secrets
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
