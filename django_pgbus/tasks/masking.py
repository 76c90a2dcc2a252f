"""
Mask the sensitive arguments of a job for display.

An argument is sensitive if its task lists it in `sensitive`, or if it is named like a credential, as is the value of such
a key at any depth. These are masked in the repr of results, in stored errors and in the admin. If a task
cannot be imported, its `sensitive` option is unknown, so all of its arguments are masked.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from inspect import Parameter
from typing import TYPE_CHECKING, Any, Final, NamedTuple, NoReturn

from django_pgbus.compat import AnyTask, AnyTaskResult
from django_pgbus.storage.formats.payload import decode_result
from django_pgbus.tasks.credentials import is_credential, may_be_text_tokens, may_hold_credentials
from django_pgbus.tasks.hints import RESULT_ATTRIBUTES
from django_pgbus.tasks.lookup import is_missing
from django_pgbus.tasks.policy import readable_of, sensitive_of
from django_pgbus.tasks.scrubbing import MASK as MASK
from django_pgbus.tasks.scrubbing import Scrubber, strings_in
from django_pgbus.utils.signatures import read_signature

_MIN_NESTED_SECRET_LENGTH: Final = 8


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class MaskedTaskResult(AnyTaskResult):  # type: ignore[misc]  # frozen in Django, not in its stubs
    """A TaskResult whose repr masks sensitive arguments, because reprs end up in logs and error reports."""

    def __post_init__(self) -> None:
        """Skip Django's normalization of the arguments, which were already decoded from JSON."""

    def __repr__(self) -> str:
        args, kwargs = shown_call(self.task, self.args, self.kwargs)
        return (
            f"<TaskResult {self.id} of {self.task.module_path}: {self.status.value}, "
            f"attempts={self.attempts}, args={args!r}, kwargs={kwargs!r}>"
        )

    if not TYPE_CHECKING:  # With __getattr__ visible, type checkers would accept any attribute.

        def __getattr__(self, name: str) -> NoReturn:
            hint = f" {RESULT_ATTRIBUTES[name]}" if name in RESULT_ATTRIBUTES else ""
            raise AttributeError(f"A TaskResult has no attribute {name!r}.{hint}", name=name, obj=self)


def shown_call(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[list[Any], dict[str, Any]]:
    """Do as `masked()`, and also mask a credential where another argument quotes it, as a URL may."""
    credentials = credentials_of(task, args, kwargs)
    shown_args, shown_kwargs = mask_quoted_secrets(list(masked(task, args, kwargs)), credentials)
    return shown_args, shown_kwargs


def masked(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[list[Any], dict[str, Any]]:
    """Return (args, kwargs) with the sensitive arguments masked, whether they were passed by position or by keyword."""
    if is_missing(task):
        return [MASK] * len(args), dict.fromkeys(kwargs, MASK)
    masked_args, masked_kwargs = _masked_parameters(task, args, kwargs, sensitive_of(task))
    # `requires_auth` is named like a credential, but True, False or None reveals none. So show such a value again, unless
    # the task itself lists the parameter in `sensitive`.
    declared_args, declared_kwargs = _masked_parameters(task, args, kwargs, getattr(task, "sensitive", ()))
    masked_args = [value if _is_flag(value) else mask for value, mask in zip(declared_args, masked_args, strict=True)]
    masked_kwargs |= {name: value for name, value in declared_kwargs.items() if _is_flag(value)}
    readable = readable_of(task)
    return masked_by_key(masked_args, readable=readable), masked_by_key(masked_kwargs, readable=readable)


def _masked_parameters(
    task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any], sensitive: Collection[str]
) -> tuple[list[Any], dict[str, Any]]:
    if not sensitive:
        return list(args), dict(kwargs)
    if is_missing(task):
        return [MASK] * len(args), dict.fromkeys(kwargs, MASK)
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
    return credentials_of(task, args, kwargs) + _values_of(task, args, kwargs, getattr(task, "sensitive", ()))


def credentials_of(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[Any]:
    """Return the values of one call that are named like credentials, by a key or by the parameter that receives them."""
    readable = readable_of(task)
    parameters = [name for name in sensitive_of(task) if is_credential(name, readable)]
    by_parameter = [
        _secret_parts(name, value) for name in parameters for value in _values_of(task, args, kwargs, [name])
    ]
    return secrets_in([list(args), dict(kwargs)], readable=readable) + by_parameter


def _values_of(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any], sensitive: Collection[str]) -> list[Any]:
    """Return the arguments and the defaults of the `sensitive` parameters."""
    if not sensitive:
        return []
    masked_args, masked_kwargs = _masked_parameters(task, args, kwargs, sensitive)
    secrets = [value for value, masked_value in zip(args, masked_args, strict=True) if masked_value is MASK]
    secrets += [value for name, value in kwargs.items() if masked_kwargs[name] is MASK]

    # A rule's function, such as a key function, may have its own default for a sensitive parameter.
    rule_functions = [function for rule in getattr(task, "rules", ()) for function in rule.functions.values()]
    for func in (task.func, *rule_functions):
        secrets += [default for name, default in _defaults_of(func) if name in sensitive]
    return secrets


def _defaults_of(func: Callable[..., Any]) -> list[tuple[str, Any]]:
    try:
        parameters = read_signature(func).parameters.values()
    except (TypeError, ValueError):  # A key function may be a builtin without a signature.
        return []
    return [(parameter.name, parameter.default) for parameter in parameters if parameter.default is not parameter.empty]


def parameters_with_secrets(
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
    names_with_secrets = [name for name, value in arguments if scrubbed_value(value, scrub) != value]
    return tuple(dict.fromkeys(names_with_secrets))  # Several arguments can have the name of *args.


def scrubbed(text: str, task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
    """Return `text`, such as a traceback, with the values of the call's sensitive arguments masked."""
    return without(text, secrets_of(task, args, kwargs))


def without(text: str, secrets: Iterable[Any]) -> str:
    """Return `text` with these values masked. To mask several strings, create one Scrubber and reuse it."""
    return Scrubber(secrets)(text)


def scrubbed_value(value: Any, scrub: Callable[[str], str]) -> Any:
    """Return a copy of a JSON value with `scrub` applied to every key, string and number in it."""
    match value:
        case dict():
            return {scrub(key): scrubbed_value(inner, scrub) for key, inner in value.items()}
        case list():
            return [scrubbed_value(inner, scrub) for inner in value]
        case str():
            return scrub(value)
        case bool() | None:
            return value
    # A number cannot be masked in part, so all of it is replaced.
    return value if scrub(str(value)) == str(value) else MASK


class Masked(Exception):
    """The base class of the masked exception copies that are logged for jobs with sensitive arguments."""

    original_class: type[BaseException] = Exception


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


# --- Find and mask the values of sensitive keys in a JSON value, at any depth --------------------------------
# A key is sensitive if it is listed in `names`, or if it is named like a credential and not listed in `readable`.


# `"token": null` and `"has_password": true` reveal no credential, and may explain a failure.
_FLAG_TYPES: Final = frozenset({type(None), bool})


def _is_flag(value: Any) -> bool:
    return type(value) in _FLAG_TYPES


def _is_sensitive(key: object, value: Any, names: Collection[str], readable: Collection[str]) -> bool:
    return key in names or (is_credential(key, readable) and not _is_flag(value))


def secrets_in(body: Any, names: Collection[str] = (), readable: Collection[str] = ()) -> list[Any]:
    """Return what to mask in other texts for each sensitive key, at any depth of `body`."""
    items = sensitive_items(body, names, readable)
    return [value if isinstance(value, str) or key in names else _secret_parts(key, value) for key, value in items]


def _secret_parts(name: str, credential: Any) -> Any:
    """Of a dict such as `auth={"user_id": 1001, "key": ...}`, keep the long values. Short ones occur in any text."""
    if isinstance(credential, dict) or may_be_text_tokens(name):
        return [text for text in strings_in(credential) if len(text) >= _MIN_NESTED_SECRET_LENGTH]
    if isinstance(credential, (list, tuple)):
        return [_secret_parts(name, item) if isinstance(item, dict) else item for item in credential]
    return credential


def sensitive_items(
    body: Any, names: Collection[str] = (), readable: Collection[str] = ()
) -> Iterator[tuple[Any, Any]]:
    """Yield each sensitive key with its value. It reads level by level, so that a key of many rows is tested only once."""
    values = [body]
    visited_ids: set[int] = set()  # Arguments that the task has changed, or that were pickled, can contain themselves.
    # Testing each type once is much faster than `isinstance()` for each value.
    while kinds := {kind for kind in set(map(type, values)) if issubclass(kind, (dict, list, tuple))}:
        parts_by_id = {id(value): value for value in values if type(value) in kinds and id(value) not in visited_ids}
        visited_ids.update(parts_by_id)
        parts = parts_by_id.values()
        dicts = [part for part in parts if issubclass(type(part), dict)]
        if keys := {key for key in set().union(*dicts) if key in names or is_credential(key, readable)}:
            items = [item for part in dicts for item in part.items() if item[0] in keys]
            yield from [item for item in items if type(item[1]) not in _FLAG_TYPES or item[0] in names]
        values = []
        for part in parts:
            values += part.values() if issubclass(type(part), dict) else part


def credentials_in(stored: str, readable: Collection[str] = ()) -> list[Any]:
    """Return the values of the keys that are named like credentials in a stored payload or result, if it is readable."""
    return secrets_in(decode_result(stored), readable=readable) if may_hold_credentials(stored) else []


def masked_by_key(body: Any, names: Collection[str] = (), readable: Collection[str] = ()) -> Any:
    """Return a copy of `body` in which the values of the sensitive keys are masked, at any depth."""
    match body:
        case dict():
            return {
                key: MASK if _is_sensitive(key, value, names, readable) else masked_by_key(value, names, readable)
                for key, value in body.items()
            }
        case list():
            return [masked_by_key(value, names, readable) for value in body]
        case tuple():
            return tuple(masked_by_key(value, names, readable) for value in body)
    return body


def mask_quoted_secrets(body: Any, secrets: Sequence[Any], *, whole: bool = False) -> Any:
    """
    Return a JSON value in which no string quotes these secrets, as a URL may quote the token that is stored beside it.

    With `whole`, all of such a string is masked.
    """
    scrub = Scrubber(secrets)

    def scrubbed_part(part: Any) -> Any:
        match part:
            case dict():
                return {key: scrubbed_part(value) for key, value in part.items()}
            case list():
                return [scrubbed_part(value) for value in part]
        masked_part = scrub(part) if isinstance(part, str) and part is not MASK else part
        return MASK if whole and isinstance(part, str) and masked_part != part else masked_part

    return scrubbed_part(body) if secrets else body


def for_display(body: Any, names: Collection[str] = (), readable: Collection[str] = ()) -> Any:
    """Return a JSON value with its sensitive keys masked, and its credentials also where another string quotes them."""
    return mask_quoted_secrets(masked_by_key(body, names, readable), secrets_in(body, readable=readable))
