"""Tell from the source of a decorator's wrapper what it does with its `*args`. Its signature does not show that."""

from __future__ import annotations

import ast
import inspect
import re
import textwrap
from enum import Enum, auto
from types import CodeType
from typing import Final

_WRAPS: Final = re.compile(r"\bwraps\((\w+)")


class Forwarding(Enum):
    """How a wrapper passes its positional arguments to the function that it wraps."""

    UNCHANGED = auto()  # as in `function(*args)` and `retry(function, *args)`
    SHIFTED = auto()  # as in `function(client, *args)`
    UNKNOWN = auto()


def forwarding_of(code: CodeType) -> Forwarding:
    """Judge a wrapper whose only positional parameter is `*args`. Any other, or one without source, is UNKNOWN."""
    definition = _definition_of(code)
    if definition is None or definition.args.vararg is None or definition.args.posonlyargs or definition.args.args:
        return Forwarding.UNKNOWN

    args = definition.args.vararg.arg
    nodes = [node for statement in definition.body for node in ast.walk(statement)]
    if any(isinstance(node, ast.Name) and node.id == args and isinstance(node.ctx, ast.Store) for node in nodes):
        return Forwarding.UNKNOWN

    wrapped_names = _WRAPS.findall(" ".join(map(ast.unparse, definition.decorator_list)))
    found = {_judge(node, f"*{args}", wrapped_names) for node in nodes if isinstance(node, ast.Call)} - {None}
    if Forwarding.SHIFTED in found:
        return Forwarding.SHIFTED
    return Forwarding.UNCHANGED if found == {Forwarding.UNCHANGED} else Forwarding.UNKNOWN


def _judge(call: ast.Call, starred: str, wrapped_names: list[str]) -> Forwarding | None:
    """Return None for a call that passes no positional argument to the wrapped function."""
    arguments = [ast.unparse(argument) for argument in call.args]
    calls_wrapped = ast.unparse(call.func) in wrapped_names
    delegates = bool(arguments) and arguments[0] in wrapped_names  # as `partial()` and `executor.submit()` are used
    passed = arguments[1:] if delegates else arguments

    if passed[:1] == [starred]:
        return Forwarding.UNCHANGED
    if starred in passed:
        return Forwarding.SHIFTED if calls_wrapped or delegates else Forwarding.UNKNOWN
    return Forwarding.UNKNOWN if passed and (calls_wrapped or delegates) else None


def _definition_of(code: CodeType) -> ast.FunctionDef | ast.AsyncFunctionDef | None:
    try:
        definition = ast.parse(textwrap.dedent(inspect.getsource(code))).body[0]
    except (OSError, SyntaxError):
        return None
    return definition if isinstance(definition, ast.FunctionDef | ast.AsyncFunctionDef) else None
