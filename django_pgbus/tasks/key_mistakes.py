"""
Find the mistakes in a key function's signature, for the system check pgbus.W039.

A key function gets a task's call as it was written if it accepts that. Otherwise `key_arguments.fit()` picks the
arguments by name. For a task `charge(order_id, customer_id, currency="EUR")`, these are mistakes:

    lambda customer_id, order_id     accepts `enqueue(1, 7)` as written, and so gets the arguments swapped
    lambda c                         cannot be called, because `c` could mean either argument
    lambda order_id, currency="USD"  gives another key if a caller passes the task's default
    lambda customer_di, order        resembles `customer_id`, but gets the argument at its position
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from inspect import Parameter, Signature
from typing import Final

from django_pgbus.tasks.key_arguments import NAMED, POSITIONAL, VARIADIC, fit, names_of, required_names_of, try_bind

_MISSPELLING_SIMILARITY: Final = 0.8  # as difflib measures it, from 0 to 1


def problem(key_signature: Signature, task_signature: Signature) -> str | None:
    """Describe the key function's first mistake, or return None. The text follows "it", as in "needs 'c', which ..."."""
    if wrong_call := _wrong_call(key_signature, task_signature):
        return wrong_call
    if name := next(names_with_other_default(key_signature, task_signature), None):
        return f"has another default for {name!r} than the task, so passing the task's default can change the key"
    return _misspelling(key_signature, task_signature)


def _wrong_call(key_signature: Signature, task_signature: Signature) -> str | None:
    """Try sample calls, and describe the first in which the key function gets a wrong argument or lacks one."""
    shared_names = _shared_names(key_signature, task_signature)
    task_is_variadic = bool(names_of(task_signature, *VARIADIC))
    for args, kwargs in _sample_calls(task_signature, shared_names):
        key_call = try_bind(key_signature, args, kwargs)
        if key_call is not None:  # The function accepts this call as it is written.
            # In a sample call, each value is the name of the task's parameter, so a swap shows as another name.
            for name in shared_names:
                value = key_call.arguments.get(name, name)
                if value != name:
                    return f"names {name!r}, but gets {value!r} there if that is passed by position"
        elif not task_is_variadic:  # Through *args or **kwargs, real callers may pass what the sample lacks.
            try:  # pgbus would pick the arguments by name, which fails if a required one is unknown.
                fit(key_signature, task_signature.bind(*args, **kwargs))
            except TypeError as error:
                return str(error)
    return None


def accepts_every_call(key_signature: Signature, task_signature: Signature) -> bool:
    """Return whether a key function accepts each valid call of a task as it was written."""
    calls = _sample_calls(task_signature, names_of(task_signature, *NAMED))
    return all(try_bind(key_signature, args, kwargs) is not None for args, kwargs in calls)


def names_with_other_default(key_signature: Signature, task_signature: Signature) -> Iterator[str]:
    """Yield the parameters for which a key function and its task have different defaults."""
    for name in _shared_names(key_signature, task_signature):
        key_default = key_signature.parameters[name].default
        task_default = task_signature.parameters[name].default
        if key_default is Parameter.empty or task_default is Parameter.empty:
            continue
        if repr(key_default) != repr(task_default):
            yield name


def _misspelling(key_signature: Signature, task_signature: Signature) -> str | None:
    """Describe a parameter whose name resembles one of the task's, but which gets another argument by its position."""
    task_names = names_of(task_signature, *NAMED)
    key_positions = names_of(key_signature, *POSITIONAL)
    task_positions = names_of(task_signature, *POSITIONAL)
    for name, task_name_at_position in zip(key_positions, task_positions, strict=False):
        similar_names = get_close_matches(name, task_names, cutoff=_MISSPELLING_SIMILARITY)
        if name in similar_names or task_name_at_position in similar_names:
            continue  # The name is exact, or the parameter gets the argument that it resembles.
        if similar_names:
            return f"names {name!r}, which is not an argument of the task, but resembles {similar_names[0]!r}"
    return None


def suggestion(key_signature: Signature, task_signature: Signature) -> str:
    """Return the start of a lambda that gets the right arguments for every call, such as "lambda *, order_id"."""
    names = _shared_names(key_signature, task_signature)
    needs_unknown_name = any(name not in names for name in required_names_of(key_signature, *NAMED))
    if needs_unknown_name:  # It could mean any argument, so offer all.
        names = names_of(task_signature, *NAMED)

    plain_signature = Signature([Parameter(name, Parameter.POSITIONAL_OR_KEYWORD) for name in names])
    if problem(plain_signature, task_signature):
        names = ["*", *names]  # Keyword-only parameters are always matched by name.
    return f"lambda {', '.join(names)}".rstrip()


def _shared_names(key_signature: Signature, task_signature: Signature) -> list[str]:
    key_names = names_of(key_signature, *NAMED)
    return [name for name in names_of(task_signature, *NAMED) if name in key_names]


def _sample_calls(task_signature: Signature, keywords: Sequence[str]) -> Iterator[tuple[list[str], dict[str, str]]]:
    """
    Yield valid calls as (args, kwargs), such as `(["order_id"], {"customer_id": "customer_id"})`.

    The value of an argument is its parameter's name. The calls have each number of positional arguments. By name, they
    pass the other required arguments, and first all of `keywords`, then fewer and fewer.
    """
    positions = names_of(task_signature, *POSITIONAL)
    required_names = required_names_of(task_signature, *NAMED)
    for positional_count in range(len(positions) + 1):
        args = positions[:positional_count]
        for omitted_count in range(len(keywords) + 1):
            names = (*required_names, *keywords[omitted_count:])
            kwargs = {name: name for name in names if name not in args}
            if try_bind(task_signature, args, kwargs) is not None:
                yield args, kwargs
