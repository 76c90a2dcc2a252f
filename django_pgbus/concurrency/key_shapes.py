"""
Tell which keys a rule can give, without a job's arguments.

A task's path and a string are known. Of a key function, the bytecode shows whether it is constant or returns an f-string.
"""

from __future__ import annotations

import dis
import inspect
import re
from types import FunctionType
from typing import Final

from django_pgbus.tasks.rules import Rule
from django_pgbus.utils.signatures import read_signature

# Opcodes that read variables, import or define functions. A key function without them always returns the same key. They
# are matched as substrings, since new Python versions add variants.
NON_CONSTANT_OPCODES: Final = ("LOAD_FAST", "LOAD_DEREF", "LOAD_GLOBAL", "LOAD_NAME", "IMPORT_NAME", "MAKE_FUNCTION")
# Calling a function with one of these flags does not run its body, and so gives no key.
GENERATOR_OR_ASYNC_FLAGS: Final = inspect.CO_COROUTINE | inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
ANY_TEXT: Final = "{}"


def pattern(rule: Rule) -> str | None:
    """Return "account-{}" for a key function that returns an f-string such as f"account-{order.account}". Otherwise None."""
    if not isinstance(rule.key, FunctionType):
        return None

    stack: list[str] = []  # the text of each value that the function has computed so far
    for instruction in dis.get_instructions(rule.key):
        if "JUMP" in instruction.opname or instruction.is_jump_target:
            return None  # The function may return several kinds of key.
        if instruction.opname == "RETURN_VALUE":
            break
        depth = len(stack) + dis.stack_effect(instruction.opcode, instruction.arg)
        if instruction.opname == "LOAD_CONST" and isinstance(instruction.argval, str):
            stack.append(instruction.argval)
        elif instruction.opname == "BUILD_STRING":
            stack[depth - 1 :] = ["".join(stack[depth - 1 :])]
        else:
            stack = stack[: max(depth - 1, 0)]
            stack += [ANY_TEXT] * (depth - len(stack))

    # Two tasks with the key f"{id}" may well mean different kinds of id, so a pattern without fixed text proves nothing.
    has_fixed_text = bool(stack) and bool(stack[-1].replace(ANY_TEXT, ""))
    return stack[-1] if has_fixed_text and ANY_TEXT in stack[-1] else None


def plain_pattern(rule: Rule) -> str | None:
    """Return `pattern()` if the key function only formats its arguments, as in f"account-{id}". Otherwise None."""
    if not isinstance(rule.key, FunctionType):
        return None
    plain_opcodes = ("RESUME", "LOAD_CONST", "LOAD_FAST", "FORMAT_", "BUILD_STRING", "RETURN_VALUE")
    is_plain = all(instruction.opname.startswith(plain_opcodes) for instruction in dis.get_instructions(rule.key))
    return pattern(rule) if is_plain else None


def fits(key: str, pattern: str) -> bool:
    """Return whether a key function with this pattern can return the key."""
    first, *middle, last = map(re.escape, pattern.split(ANY_TEXT))
    # Atomic groups keep the search linear, because keys may come from users.
    return bool(re.fullmatch(first + "".join(f"(?>.*?{text})" for text in middle) + f".*{last}", key, re.DOTALL))


def constant(path: str, rule: Rule) -> str | None:
    """Return the key of the task's rule if it is the same for all arguments, otherwise None."""
    if rule.key is None:
        return path  # Without a key, all jobs of the task share one limit, under the task's path.
    if isinstance(rule.key, str):
        return rule.key
    if isinstance(rule.key, FunctionType) and _is_constant(rule.key):
        return _call_key_function(rule.key)
    return None


def _is_constant(function: FunctionType) -> bool:
    """Return whether this is a plain function that reads no variable, and so always returns the same value."""
    if function.__code__.co_flags & GENERATOR_OR_ASYNC_FLAGS:
        return False
    opcodes = [instruction.opname for instruction in dis.get_instructions(function)]
    # Match substrings, because each Python version adds variants, such as LOAD_FAST_BORROW for LOAD_FAST.
    return not any(name in opcode for opcode in opcodes for name in NON_CONSTANT_OPCODES)


def _call_key_function(function: FunctionType) -> str | None:
    """Call a key function that ignores its arguments, with None for each required one. Return its key, or else None."""
    parameters = read_signature(function, follow_wrapped=False).parameters.values()
    required = [parameter for parameter in parameters if parameter.default is parameter.empty]
    positional_kinds = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
    args = [None for parameter in required if parameter.kind in positional_kinds]
    kwargs = {parameter.name: None for parameter in required if parameter.kind is parameter.KEYWORD_ONLY}

    try:
        key: object = function(*args, **kwargs)
    except Exception:  # The key function always raises; enqueue() will report that.
        return None
    return key if isinstance(key, str) else None
