"""Find and mask the values of sensitive keys in an event or stream payload, at any depth."""

from __future__ import annotations

import json
from typing import Any

from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.redaction.secret_keys import masked_key


def secrets_in(body: Any, names: tuple[str, ...]) -> list[Any]:
    """Return the values of the keys listed in `names`, at any depth of `body`."""
    if not names:
        return []
    match body:
        case dict():
            inner = [secret for value in body.values() for secret in secrets_in(value, names)]
            return [value for key, value in body.items() if key in names] + inner
        case list():
            return [secret for value in body for secret in secrets_in(value, names)]
    return []


def masked_entry_key(key: str, payload: str | None, names: tuple[str, ...]) -> str:
    """Return a stream entry's ordering key with sensitive values masked. Without the payload, mask the whole key."""
    if not (key and names):
        return key
    try:
        return MASK if payload is None else masked_key(key, secrets_in(json.loads(payload), names))
    except (ValueError, RecursionError):
        return MASK


def masked(body: Any, names: tuple[str, ...]) -> Any:
    """Return a copy of the payload in which the values of the keys listed in `names` are masked, at any depth."""
    match body:
        case dict():
            return {key: MASK if key in names else masked(value, names) for key, value in body.items()}
        case list():
            return [masked(value, names) for value in body]
    return body
