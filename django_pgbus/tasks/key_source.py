"""Read a key function's source, so that the system check can ignore the default of a parameter that is never used."""

from __future__ import annotations

import ast
import inspect
import linecache
from collections.abc import Callable
from inspect import Signature
from typing import Any, Final

from django_pgbus.tasks.key_mistakes import names_with_other_default

# A function that calls one of these may read a parameter without naming it.
_READ_ANY_VARIABLE: Final = {"locals", "vars", "eval"}


def align_unused_defaults(
    function: Callable[..., Any], key_signature: Signature, task_signature: Signature
) -> Signature:
    """Return the key function's signature, with the task's default for each optional parameter that it never uses."""
    parameters = dict(key_signature.parameters)
    for name in names_with_other_default(key_signature, task_signature):
        if _is_unused(function, name):
            parameters[name] = parameters[name].replace(default=task_signature.parameters[name].default)
    return key_signature.replace(parameters=list(parameters.values()))


def _is_unused(function: Callable[..., Any], parameter: str) -> bool:
    """Return whether the function's source shows that it never reads the parameter."""
    definitions = _definitions(function)
    if not definitions:
        return False
    used_names = {node.id for definition in definitions for node in ast.walk(definition) if isinstance(node, ast.Name)}
    return used_names.isdisjoint({parameter, *_READ_ANY_VARIABLE})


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
