"""
Add the jobs that `transaction.on_commit` hooks enqueue to the batch in whose block the hooks were registered.

The hooks run after the batch is committed, when a worker could already finish it. A block that registered hooks
therefore also stores a placeholder: a delayed job that is deleted after the last hook. If the hooks do not all run, jobs
may be missing. The placeholder then runs and fails, so the batch ends with `on_failure`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import MISSING, fields
from datetime import timedelta
from typing import Any, Final

from django.db import connections

from django_pgbus.batches import finish, sql
from django_pgbus.batches.context import Block, current
from django_pgbus.exceptions import BatchError
from django_pgbus.jobs import outcomes
from django_pgbus.postgres import retrying
from django_pgbus.queues import wake
from django_pgbus.tasks import lifecycle
from django_pgbus.tasks.compat import DEFAULT_TASK_BACKEND_ALIAS, DEFAULT_TASK_QUEUE_NAME, AnyTask
from django_pgbus.tasks.payload import encode
from django_pgbus.tasks.task import PgbusTask, unchecked

# The time allowed from the end of a batch's `with` block to the end of its last on_commit hook.
HOOKS_TIMEOUT: Final = timedelta(minutes=10)

CommitHook = Callable[[], Any]


def hook_counts() -> dict[str, int]:
    """Return how many on_commit hooks are registered on each open connection of this thread."""
    return {one.alias: len(one.run_on_commit) for one in connections.all(initialized_only=True)}


def adopt_hooks(block: Block, earlier: Mapping[str, int], queue: str | None) -> None:
    """
    Make the jobs that the block's on_commit hooks enqueue members of its batch.

    The block's hooks are those registered since `earlier`, a result of hook_counts().

    Call this at the end of the block, inside its transaction. `queue` is the queue for the placeholder job, which keeps
    the batch open until the hooks have run.
    """
    found = [
        (connection, index)
        for connection in connections.all(initialized_only=True)
        for index, (_, hook, _) in enumerate(connection.run_on_commit)
        if index >= earlier.get(connection.alias, 0) and not _is_internal(hook)
    ]
    if not found:
        return
    pending = _PendingHooks(block, queue, count=sum(_runs_hooks(connection) for connection, _ in found))
    for connection, index in found:
        savepoints, hook, robust = connection.run_on_commit[index]
        wrapped = pending.wrap(hook, robust=robust, counted=_runs_hooks(connection))
        connection.run_on_commit[index] = (savepoints, wrapped, robust)


class _PendingHooks:
    """The on_commit hooks of a batch's block that have yet to run, and the placeholder job that keeps the batch open."""

    def __init__(self, block: Block, queue: str | None, *, count: int) -> None:
        self._block = block
        self._count = count
        self._placeholder = _store_placeholder(block, queue) if count and block.id is not None else None

    def wrap(self, hook: CommitHook, *, robust: bool, counted: bool) -> CommitHook:
        def run_in_batch() -> None:
            block = self._block.for_hook()
            token = current.set(block)
            aborts = not robust
            try:
                hook()
                aborts = False
            finally:
                block.end()
                current.reset(token)
                if counted:
                    self._hook_ended(aborts=aborts)

        return run_in_batch

    def _hook_ended(self, *, aborts: bool) -> None:
        """
        Delete the placeholder job after the last hook, so that the batch can finish.

        `aborts` means that a hook raised and Django skips the rest. The placeholder then runs at once and fails the batch.
        """
        self._count -= 1
        placeholder, batch = self._placeholder, self._block.id
        if placeholder is None or batch is None or (self._count and not aborts):
            return
        self._placeholder = None

        def settle() -> None:
            if aborts:
                lifecycle.run_now([placeholder])
            else:
                retrying(lambda: sql.DELETE_PLACEHOLDER.count(id=placeholder, batch=batch))
                finish.finish_after_commit([batch])

        # once_committed() logs database errors. Raising one would make Django skip the application's later hooks.
        wake.once_committed(settle)


def _store_placeholder(block: Block, queue: str | None) -> int:
    work = outcomes.NewJob(
        task=hooks_not_completed.module_path,
        payload=encode([block.id], {}),
        queue=queue or DEFAULT_TASK_QUEUE_NAME,
        priority=0,
        backend=DEFAULT_TASK_BACKEND_ALIAS,
        due=HOOKS_TIMEOUT,
        batch=block.id,
    )
    return lifecycle.enqueue(work).id


def _unvalidated_task(func: Callable[..., Any]) -> AnyTask:
    """Declare a task without checking it against the queues and backends in the project's TASKS setting."""
    defaults = {field.name: field.default for field in fields(PgbusTask) if field.default is not MISSING}
    return unchecked(
        PgbusTask,
        **defaults
        | {
            "func": func,
            "priority": 0,
            "backend": DEFAULT_TASK_BACKEND_ALIAS,
            "queue_name": DEFAULT_TASK_QUEUE_NAME,
            "run_after": None,
            "takes_context": False,
            "max_attempts": 1,
        },
    )


@_unvalidated_task
def hooks_not_completed(batch_id: int) -> None:
    """The task of the placeholder job. It runs only if a batch's on_commit hooks did not all run, and always fails."""
    raise BatchError(
        f"The on_commit hooks of batch {batch_id} did not all run: a hook raised, their process exited, or they took "
        f"more than {HOOKS_TIMEOUT.total_seconds():.0f} seconds. Jobs that the hooks were to enqueue may be missing."
    )


def _is_internal(hook: CommitHook) -> bool:
    """Return whether pgbus registered a hook for itself, as opposed to `partial(enqueue_many, ...)` and the like."""
    function = getattr(hook, "func", hook)
    is_ours = str(getattr(function, "__module__", "")).startswith("django_pgbus.")
    return is_ours and getattr(function, "__name__", "") not in {"add", "enqueue", "enqueue_many"}


def _runs_hooks(connection: Any) -> bool:
    """Return whether the connection will run its on_commit hooks. It will not in a TestCase or with autocommit off."""
    in_test_case = any(getattr(block, "_from_testcase", False) for block in connection.atomic_blocks)
    return bool(connection.commit_on_exit) and not in_test_case
