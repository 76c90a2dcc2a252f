"""Parse request parameters into values that PostgreSQL accepts, so that a malformed URL or form causes no server error."""

from __future__ import annotations

import re
from typing import Final

from django.http import QueryDict

# Characters that PostgreSQL cannot store: NUL and lone Unicode surrogates. A request can produce a lone surrogate by
# declaring an unusual charset.
INVALID_CHARACTERS: Final = re.compile("[\x00\ud800-\udfff]")


def clean_parameter(query: QueryDict, name: str) -> str:
    """Return a query parameter without the characters that PostgreSQL rejects, or "" if it is missing."""
    return INVALID_CHARACTERS.sub("", query.get(name, "")).strip()
