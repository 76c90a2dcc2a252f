"""Convert the exception of a failed step to a value that can be stored, and back. Nothing is pickled."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from pkgutil import resolve_name
from types import MemberDescriptorType
from typing import Any

from django.core.exceptions import ValidationError

from django_pgbus.tasks.execution.timeouts import INTERRUPTS
from django_pgbus.workflows.run import encode_value


def error_to_value(error: BaseException, *, with_details: bool = True) -> dict[str, Any]:
    """Return the exception's class and bases, and those of its arguments and attributes that can be stored."""
    bases = [kind for kind in type(error).__mro__ if issubclass(kind, BaseException)]
    value: dict[str, Any] = {"classes": [f"{kind.__module__}:{kind.__qualname__}" for kind in bases]}
    if isinstance(error, BaseExceptionGroup):
        value["message"] = _storable(error.message)
        value["group"] = [error_to_value(one, with_details=with_details) for one in error.exceptions]
    elif with_details and isinstance(error, ValidationError):  # Its attributes refer to other exceptions and to itself.
        messages = error.message_dict if hasattr(error, "error_dict") else error.messages
        value["messages"] = _storable(messages[0] if hasattr(error, "message") else messages)  # type: ignore[index]
        value["code"] = _storable(getattr(error, "code", None))
    elif with_details:
        slots = {  # such as OSError.errno
            name: found
            for kind in bases
            for name, member in vars(kind).items()
            if isinstance(member, MemberDescriptorType) and (found := getattr(error, name, None)) is not None
        }
        value["args"] = [_storable(one, str) for one in error.args]
        value["attributes"] = {name: _storable(one) for name, one in (slots | vars(error)).items()}
    return value


def error_from_value(value: dict[str, Any]) -> BaseException:
    """Rebuild an exception without calling its constructor. If its class is gone, use the nearest base that exists."""
    error: BaseException
    error, path = Exception(), value["classes"][0]
    group = (value["message"] or "", [error_from_value(one) for one in value["group"]]) if "group" in value else ()
    for path in value["classes"]:
        with contextlib.suppress(ImportError, AttributeError, ValueError, TypeError):
            if issubclass(kind := resolve_name(path), BaseException):
                builtin: Any = next(base for base in kind.__mro__ if base.__module__ == "builtins")
                error = builtin.__new__(kind, *group)
                break
    if isinstance(error, ValidationError):
        ValidationError.__init__(error, value.get("messages") or "", value.get("code"))
    elif not group:
        error.args = tuple(value.get("args", ()))
    for name, one in value.get("attributes", {}).items():
        with contextlib.suppress(AttributeError, TypeError):  # a read-only or typed attribute
            object.__setattr__(error, name, one)
    note = "A step raised this in an earlier run. The workflow then continued, so the step is not run again."
    if path != value["classes"][0]:
        note += f" The original class, {value['classes'][0]}, cannot be imported, so this is its base class."
    error.__dict__["__notes__"] = [*(getattr(error, "__notes__", None) or ()), note]
    return error


def _storable(value: Any, convert: Callable[[Any], Any] | None = None) -> Any:
    """Return `value` if it can be stored, else `convert(value)` if that can, else None."""
    for candidate in (lambda: value, lambda: convert and convert(value)):
        try:
            encode_value(found := candidate(), "error")  # type: ignore[no-untyped-call]
        except INTERRUPTS:
            raise
        except Exception:  # noqa: S112  (Encoding and str() can run the project's code.)
            continue
        return found
    return None
