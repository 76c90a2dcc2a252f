"""Read a key function's source, so that the system check can ignore the default of a parameter that is never used."""

from __future__ import annotations

import ast
import inspect
import linecache
from collections.abc import Callable
from inspect import Signature
from typing import Any, Final

from django_pgbus.tasks.key_arguments import other_defaults

_READ_ANY_VARIABLE: Final = {"locals", "vars", "eval"}


def align_unused_defaults(function: Callable[..., Any], wanted: Signature, offered: Signature) -> Signature:
    """Return the function's signature `wanted`, with the task's default for each optional parameter that it never uses."""
    parameters = dict(wanted.parameters)
    for name in other_defaults(wanted, offered):
        if _is_unused(function, name):
            parameters[name] = parameters[name].replace(default=offered.parameters[name].default)
    return wanted.replace(parameters=list(parameters.values()))


def _is_unused(function: Callable[..., Any], parameter: str) -> bool:
    definitions = _definitions(function)
    names = {node.id for definition in definitions for node in ast.walk(definition) if isinstance(node, ast.Name)}
    return bool(definitions) and names.isdisjoint({parameter, *_READ_ANY_VARIABLE})


def _definitions(function: Callable[..., Any]) -> list[ast.AST]:
    """Return all functions that begin on this function's first line, or none if it is a wrapper or has no source."""
    if hasattr(function, "__wrapped__"):
        return []
    try:
        _, line = inspect.getsourcelines(function)
        # The lines of a lambda are often not valid Python on their own, so parse the whole file.
        module = ast.parse("".join(linecache.getlines(inspect.getfile(function))))
    except Exception:  # `inspect` also lets the errors of its tokenizer through.
        return []
    return [node for node in ast.walk(module) if isinstance(node, ast.Lambda | ast.FunctionDef) and node.lineno == line]
