"""
Tell which running jobs can be stopped only by a forced cancellation, so that a warning about them can advise that.

A plain cancellation interrupts an async task, but a sync task keeps running unless it checks `is_cancelled()`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django.utils.translation import gettext_lazy as _

from django_pgbus.limits.concurrency_stats import MAX_HOLDERS
from django_pgbus.operations.reporting import forcing_sql
from django_pgbus.runtime.execution.runnable import kind_of, load_path

ADVICE: Final = _("Cancel cannot stop a sync task that hangs. That needs Force cancel, or pgbus cancel with --force.")


def needs_force(task: str, topic: str | None) -> bool:
    """Return whether a running job is interrupted only with force. Code that cannot be imported here counts as sync."""
    try:
        return not load_path(task, kind_of(topic)).is_async
    except (Exception, SystemExit):  # Importing a user's module can raise anything.
        return True


def keys_that_need_force(keys: Sequence[str]) -> set[tuple[str, str]]:
    """Return the kind ("semaphore" or "key") and the key of each of these locks that a running sync job holds."""
    holders = forcing_sql.RUNNING_HOLDERS.rows(keys=list(keys), limit=MAX_HOLDERS) if keys else ()
    return {(holder.waits_for, holder.key) for holder in holders if needs_force(holder.task, holder.topic)}
