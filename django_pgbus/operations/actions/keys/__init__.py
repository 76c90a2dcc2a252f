"""
The actions on a key: release it, discard its parked jobs, resume it and set its limit.

The query's `key` is the stored key or, if the key is shown masked, its encrypted reference. A confirmation records what
the operator saw, so that jobs that arrive later are not affected.
"""

from django_pgbus.operations.actions.keys.base import VIEW_LIMITED, VIEW_UNIQUE
from django_pgbus.operations.actions.keys.discard_lock import DISCARD_LOCK
from django_pgbus.operations.actions.keys.discard_parked import DISCARD_PARKED
from django_pgbus.operations.actions.keys.release import RELEASE
from django_pgbus.operations.actions.keys.resume import RESUME
from django_pgbus.operations.actions.keys.set_limit import CHOICES, SET_LIMIT, limit_texts

__all__ = [
    "CHOICES",
    "DISCARD_LOCK",
    "DISCARD_PARKED",
    "RELEASE",
    "RESUME",
    "SET_LIMIT",
    "VIEW_LIMITED",
    "VIEW_UNIQUE",
    "limit_texts",
]
