"""Mask sensitive arguments in uniqueness and concurrency keys before the admin or the MCP server shows them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from django_pgbus.concurrency.stats import KeyStats
from django_pgbus.search.keys import masked_constraints, masked_jobs, names_of
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.redaction import secret_keys
from django_pgbus.uniqueness.stats import LockStats

__all__ = ["confirms_guess", "masked_constraints", "masked_jobs", "masked_limits", "masked_locks", "names_of"]


def confirms_guess(search: str, name: str) -> bool:
    """
    Return whether showing the key called `name` as a result for the user's text `search` would confirm a guessed secret.

    Only the encrypted reference may find a key that contains a sensitive value.
    """
    return bool(search) and MASK in name and secret_keys.resolve(search) == search


def masked_locks(locks: Sequence[LockStats], search: str = "") -> list[LockStats]:
    """Return the uniqueness keys with sensitive arguments masked, except those that would confirm `search` as a guess."""
    names = names_of([lock.message for lock in locks if not lock.of_batch and MASK not in lock.name])
    masked = [replace(lock, name=names.get(lock.key, lock.name)) for lock in locks]
    return [lock for lock in masked if not confirms_guess(search, lock.name)]


def masked_limits(keys: Sequence[KeyStats], search: str = "") -> list[KeyStats]:
    """
    Return the concurrency keys with sensitive arguments masked, except those that would confirm `search` as a guess.

    The values to mask come from two jobs per key: the first that holds a slot, and the last that waits for one.
    """
    unmasked = [key for key in keys if MASK not in key.name]
    ids = [key.holders[0].message for key in unmasked if key.holders] + [key.highest for key in unmasked if key.highest]
    names = names_of(ids)
    masked = [replace(key, name=names.get(key.key, key.name)) for key in keys]
    return [key for key in masked if not confirms_guess(search, key.name)]
