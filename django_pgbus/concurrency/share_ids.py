"""
The three ways to name a share: its text, the hash that jobs store, and the reference that links and tools use.

The text is the result of `share_by`, after its tenant's prefix. The hash could confirm a guess at a secret text, so
operators never see it. A `StoredKey` in place of a share's value is its hash.
"""

from __future__ import annotations

import hashlib
from uuid import UUID

from django.utils.functional import LazyObject

from django_pgbus.storage.postgres.keys import StoredKey, key_problem
from django_pgbus.tasks import secret_keys, tenant_keys
from django_pgbus.tasks.scrubbing import MASK

Share = str | int | UUID


def share_problem(value: object) -> str | None:
    """Return why a result of `share_by` is invalid, as the end of a sentence about it, or None if it is valid."""
    if isinstance(value, LazyObject | bool) or not isinstance(value, str | int | UUID):
        return f"must be a string, an integer or a UUID, got {type(value).__name__}"
    try:
        return key_problem(_as_text(value))
    except ValueError:
        return "is an integer with more digits than Python converts to a string"


def text_of(value: Share) -> str:
    """Return the text of a share that has no `share_problem()`. Each tenant has its own shares."""
    return tenant_keys.prefixed(_as_text(value))


def hash_of(text: str) -> str:
    """Return the hash of a share's text. Pass what an operator gives through `secret_keys.resolve()` first."""
    return str(text) if isinstance(text, StoredKey) else hashlib.sha256(text.encode()).hexdigest()[:16]


def reference(hash: str, name: str) -> str:
    """Return the share's display `name` if that is its whole text and fit for a link, and otherwise its encrypted hash."""
    is_whole_text = name.isprintable() and hash_of(name) == hash
    return name if is_whole_text else secret_keys.reference(hash, MASK)


def override_row(stored_key: str, option: str, hash: str) -> tuple[str, str]:
    """Return the kind and the key under which a share's "each" or "weight" is stored among the overrides."""
    return f"shares:{stored_key}", f"{option}:{hash}"


def _as_text(value: Share) -> str:
    """For a member of an enum, `str()` alone may give its name."""
    if isinstance(value, str):
        return str.__str__(value)
    return str(int(value) if isinstance(value, int) else value)
