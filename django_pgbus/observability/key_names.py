"""Mask sensitive arguments in uniqueness and concurrency keys before the admin or the MCP server shows them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from django_pgbus.concurrency.stats import KeyStats
from django_pgbus.search.keys import masked_constraints, masked_jobs, names_of
from django_pgbus.tasks.masking import MASK
from django_pgbus.uniqueness.stats import LockStats

__all__ = ["masked_constraints", "masked_jobs", "masked_limits", "masked_locks", "names_of"]


def masked_locks(locks: Sequence[LockStats]) -> list[LockStats]:
    """Return the uniqueness keys with sensitive arguments masked in their names."""
    names = names_of([lock.message for lock in locks if not lock.of_batch and MASK not in lock.name])
    return [replace(lock, name=names.get(lock.key, lock.name)) for lock in locks]


def masked_limits(keys: Sequence[KeyStats]) -> list[KeyStats]:
    """
    Return the concurrency keys with sensitive arguments masked in their names.

    The values to mask come from two jobs per key: the first that holds a slot, and the last that waits for one.
    """
    unmasked = [key for key in keys if MASK not in key.name]
    ids = [key.holders[0].message for key in unmasked if key.holders] + [key.highest for key in unmasked if key.highest]
    names = names_of(ids)
    return [replace(key, name=names.get(key.key, key.name)) for key in keys]
