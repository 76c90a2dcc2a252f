"""Turn a string that was given as `event_id` into the stored UUID, and the text that is shown with it."""

from __future__ import annotations

import re
from typing import Final
from uuid import UUID, uuid5

from django_pgbus.storage.postgres.values import first_unstorable
from django_pgbus.tasks import tenant_keys
from django_pgbus.utils.reprs import escaped

MAX_SHOWN_CHARACTERS: Final = 200
# Never change this: the same string would get a new id, and handlers would handle its event again.
_ID_NAMESPACE: Final = UUID("c1d5a7e2-3f48-4b96-8a0d-6e27b94f51c3")
# UUID() alone also accepts misplaced hyphens, and would give different strings one id.
_UUID_TEXT: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32}", re.IGNORECASE)


def parse_event_id(text: str) -> UUID | None:
    """Return the UUID that the text spells in any form, or None. Unlike `id_from_text()`, this never hashes the text."""
    try:
        return UUID(text.strip())
    except ValueError:
        return None


def text_to_store(value: UUID | str) -> str:
    """Return a string id for display, shortened and with unstorable characters escaped. For a UUID, return ""."""
    if isinstance(value, UUID) or _UUID_TEXT.fullmatch(value):
        return ""
    text = escaped(value[:MAX_SHOWN_CHARACTERS])
    if first_unstorable(text) is not None:  # The database's encoding lacks one of the characters.
        text = text.encode("ascii", "backslashreplace").decode()
    return f"{text}..." if len(value) > MAX_SHOWN_CHARACTERS else text


def id_from_text(value: str) -> UUID:
    """Return the UUID that the string spells, or else a hash of the string and the selected tenant."""
    if _UUID_TEXT.fullmatch(value):
        return UUID(value)
    # Tenants have their own ids, so "order-1" is a different event in each.
    return hashed(tenant_keys.prefixed(value))


def hashed(text: str) -> UUID:
    """Return the id that a string has outside any tenant."""
    # uuid5() encodes its argument as UTF-8, which would fail for a lone surrogate unless it is escaped.
    return uuid5(_ID_NAMESPACE, text.encode("unicode_escape").decode())
