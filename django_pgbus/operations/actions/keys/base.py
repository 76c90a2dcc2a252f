"""What the actions on keys share."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from django.apps import apps

from django_pgbus.operations.actions.base import Data
from django_pgbus.tasks.secret_keys import ListedKey

if TYPE_CHECKING:
    from django_pgbus.concurrency.models import Semaphore


VIEW_LIMITED: Final = "pgbus.view_semaphore"
VIEW_UNIQUE: Final = "pgbus.view_uniquenesskey"


def logged_as(key: ListedKey) -> Semaphore:
    """Return the object whose history in the admin log lists the changes to a key."""
    # Log the reference, so that a key with a secret appears only in its encrypted form.
    return apps.get_model("pgbus", "Semaphore")(key=key.reference, name=key.name)


def parse_seen_at(data: Data) -> str | None:
    """
    Return the database's time at which the confirmation was shown, or None if the form has no valid `seen_at`.

    The time is converted to UTC, because PostgreSQL rejects offsets of 16 hours or more, which Python accepts.
    """
    try:
        return datetime.fromisoformat(data.get("seen_at", "")).astimezone(UTC).isoformat()
    except (ValueError, OverflowError):
        return None
