"""Validate the keys that applications choose, such as concurrency and uniqueness keys, and hash the long ones."""

from __future__ import annotations

import hashlib
import re
from typing import Final

from django.utils.functional import LazyObject

from django_pgbus.conf import get_settings
from django_pgbus.exceptions import InvalidKey

MAX_KEY_BYTES: Final = 255  # An index entry may use at most a third of a page.
MAX_LABEL_CHARACTERS: Final = 1000
MAX_KEY_CHARACTERS: Final = 4 * 1024 * 1024
_UNUSABLE: Final = re.compile("[\x00\ud800-\udfff]")
_HASHED: Final = re.compile(r"sha256:[0-9a-f]{64}\Z")


def key_problem(key: object) -> str | None:
    """Return why a key is invalid, as the end of a sentence about the key, or None if it is valid."""
    if not isinstance(key, str) or isinstance(key, LazyObject):  # A lazy object only claims to be a string.
        return f"must be a string, got {type(key).__name__}"
    if not key:
        return "is empty"
    if problem := length_problem(key):
        return problem
    if _UNUSABLE.search(key):
        return "contains a NUL byte or half of a surrogate pair, which PostgreSQL cannot store"
    return None


def length_problem(key: str) -> str | None:
    """Return why a key is too long, or None. The limit grows with that of payloads, as a key may quote all arguments."""
    if len(key) <= MAX_KEY_CHARACTERS:
        return None
    limit = max(MAX_KEY_CHARACTERS, 4 * get_settings().MAX_PAYLOAD_BYTES)
    return f"must have at most {limit:,} characters, got {len(key):,}" if len(key) > limit else None


def check_key(key: object) -> None:
    """Raise InvalidKey if no job can have this key."""
    if problem := key_problem(key):
        raise InvalidKey(
            f"The key {problem}. Pass the string that the task's key function returns, or the task's path."
        )


class StoredKey(str):
    """A key that was read from the database, and so must not be hashed again."""

    __slots__ = ()


def stored(key: str) -> str:
    """Return the form in which a key is stored: the key itself, or its hash if it is longer than 255 bytes."""
    if isinstance(key, StoredKey):
        return str(key)
    encoded = key.encode()
    # A key that looks like a hash is hashed too, so that it cannot collide with the hash of another key.
    if len(encoded) <= MAX_KEY_BYTES and not _HASHED.match(key):
        return key
    return f"sha256:{hashlib.sha256(encoded).hexdigest()}"


def shown(key: str) -> str:
    """Return a readable label for a hashed key (its first 1000 characters), or "" if the key is stored unchanged."""
    return "" if stored(key) == key else key[:MAX_LABEL_CHARACTERS]
