"""Parse request parameters into values that PostgreSQL accepts, so that a malformed URL or form causes no server error."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Final

from django.http import QueryDict
from django.utils.dateparse import parse_datetime
from django.utils.timezone import is_naive

# Characters that PostgreSQL cannot store: NUL and lone Unicode surrogates. A request can produce a lone surrogate by
# declaring an unusual charset.
INVALID_CHARACTERS: Final = re.compile("[\x00\ud800-\udfff]")
MAX_POSITION_DIGITS: Final = 18
# Digits, which may be grouped in thousands as the pages print them in any language.
_POSITION: Final = re.compile(r"[0-9]+|[0-9]{1,3}(?:[,.\s][0-9]{3})+")


def clean_parameter(query: QueryDict, name: str, most: int | None = None) -> str:
    """Return a query parameter without the characters that PostgreSQL rejects, or "" if it is missing."""
    return INVALID_CHARACTERS.sub("", query.get(name, ""))[:most].strip()


def parse_position(text: str) -> int | None:
    """Parse a position in a stream, or return None if it is invalid."""
    digits = re.sub(r"\D", "", text)
    return int(digits) if _POSITION.fullmatch(text) and len(digits) <= MAX_POSITION_DIGITS else None


def parse_timestamp(text: str) -> datetime | None:
    """Parse an ISO 8601 timestamp, or return None if it is invalid."""
    try:
        found = parse_datetime(text)
        # Convert to UTC, because PostgreSQL rejects time zone offsets of 16 hours or more.
        return found if found is None or is_naive(found) else found.astimezone(UTC)
    except (ValueError, OverflowError):
        return None
