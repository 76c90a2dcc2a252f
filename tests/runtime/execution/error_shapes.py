"""Errors that hold a text in each of the places where one can stand."""

from __future__ import annotations


def caught(error, cause=None):
    try:
        raise error from cause
    except BaseException as raised:
        return raised


def noted(text):
    error = ValueError("start")
    error.add_note(text)
    return error


def circular(text):
    first, second = ValueError(f"start {text}"), KeyError(text)
    first.__context__, second.__context__ = second, first
    return first


def chained(text):
    error = None
    for _ in range(100):
        error = caught(ValueError(f"start {text}"), error)
    return error


SHAPES = {
    "message": lambda text: caught(ValueError(f"start {text}")),
    "exit": lambda text: caught(SystemExit(f"start {text}")),
    "cause": lambda text: caught(ValueError("start"), caught(KeyError(text))),
    "note": lambda text: caught(noted(text)),
    "group": lambda text: caught(ExceptionGroup("start", [caught(ValueError(text)) for _ in range(20)])),
    "circle": lambda text: caught(ValueError("start"), circular(text)),
    "chain": chained,
    "syntax": lambda text: caught(SyntaxError("start", ("config.py", 1, 1, text))),
}
