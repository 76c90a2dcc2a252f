"""Format values for MCP responses: timestamps in UTC, and strings that are limited in length and valid as UTF-8."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final

from django_pgbus.operations.reporting.health import age as age
from django_pgbus.operations.reporting.health import count_with_noun as count_with_noun
from django_pgbus.utils.timezones import aware

MAX_TEXT_CHARACTERS: Final = 4_000
MAX_NAME_CHARACTERS: Final = 300


class Refused(Exception):
    """Raised when a tool call cannot be answered. The message is returned to the MCP client."""


def utc_or_none(at: datetime | None) -> datetime | None:
    """Convert an optional timestamp to UTC, regardless of USE_TZ."""
    return None if at is None else utc(at)


def utc(at: datetime) -> datetime:
    """Convert a timestamp to UTC. A naive timestamp is taken to be in the current time zone."""
    return aware(at).astimezone(UTC)


def format_timestamp(at: datetime) -> str:
    """Format a timestamp in UTC, to the second, for use in a sentence."""
    return f"{utc(at):%Y-%m-%d %H:%M:%S} UTC"


def safe_name(text: str) -> str:
    """Return a name or key, truncated if it is unreasonably long."""
    return safe_text(text, MAX_NAME_CHARACTERS)


def safe_text(text: str, max_characters: int = MAX_TEXT_CHARACTERS) -> str:
    """Return `text` as a string that is valid UTF-8, truncated with a notice if it exceeds `max_characters`."""
    if len(text) > max_characters:
        text = f"{text[:max_characters]}… (truncated; {len(text):,} characters in total)"
    return text.encode("utf-8", "backslashreplace").decode("utf-8")


def rounded(seconds: float | None) -> float | None:
    """Round a number of seconds to milliseconds."""
    return None if seconds is None else round(seconds, 3)
