"""Quote a value in an error message without echoing all of it."""

from __future__ import annotations

import reprlib
from typing import Final

MAX_LENGTH: Final = 100

# Formats lists, dicts and other containers. Unlike repr(), reprlib truncates large or deeply nested ones, and tolerates
# a __repr__() that raises.
_containers: Final = reprlib.Repr()
_containers.maxlevel = 3
_containers.maxstring = _containers.maxother = _containers.maxlong = MAX_LENGTH


def short_repr(value: object, max_length: int = MAX_LENGTH) -> str:
    """Return repr(value), shortened to about `max_length` characters."""
    if isinstance(value, (str, bytes)):
        if len(value) <= max_length:
            return repr(value)
        return f"{value[:max_length]!r}... ({len(value):,} {'characters' if isinstance(value, str) else 'bytes'})"
    try:
        text = _containers.repr(value)
    except Exception:  # for example an integer with more digits than Python converts
        text = f"<{type(value).__name__}>"
    return shorten(text, max_length)


def shorten(text: str, max_length: int = MAX_LENGTH) -> str:
    """Return the text, or its first `max_length` characters followed by "..."."""
    return text if len(text) <= max_length else f"{text[:max_length]}..."
