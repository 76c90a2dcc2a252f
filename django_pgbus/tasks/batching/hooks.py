"""The task of a batch's placeholder job (see `batches/context.py`). Stored jobs name this path, so it cannot move."""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from django_pgbus.exceptions import BatchError
from django_pgbus.tasks.task import internal_task

# The time allowed from the end of a batch's `with` block to the end of its last on_commit hook.
HOOKS_TIMEOUT: Final = timedelta(minutes=10)


@internal_task(max_attempts=1)
def hooks_not_completed(batch_id: int) -> None:
    """The task of the placeholder job. It runs only if a batch's on_commit hooks did not all run, and always fails."""
    raise BatchError(
        f"The on_commit hooks of batch {batch_id} did not all run: a hook raised, their process exited, or they took "
        f"more than {HOOKS_TIMEOUT.total_seconds():.0f} seconds. Jobs that the hooks were to enqueue may be missing."
    )
