"""
The state of an open `with Batch(...)` block, which enqueued jobs join.

Code can outlive the block in the same context, for example an asyncio task that was never awaited. Jobs that it enqueues
after the block has ended do not belong to the batch.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import Any

from django.db import connections, transaction
from psycopg.pq import TransactionStatus

from django_pgbus.batches import finish
from django_pgbus.conf import database
from django_pgbus.exceptions import BatchError, BatchFinished, JobNotUnique
from django_pgbus.jobs import outcomes
from django_pgbus.jobs.sql import ALLOCATE_IDS, SERVER
from django_pgbus.tasks import results
from django_pgbus.tasks.compat import AnyTask, AnyTaskResult
from django_pgbus.tasks.payload import Payload

current: ContextVar[Block | None] = ContextVar("pgbus_block", default=None)


@dataclass(frozen=True, slots=True, kw_only=True)
class BufferedJob:
    """A job that was enqueued in an `async with` block and will be stored when the block ends."""

    work: outcomes.NewJob
    result: AnyTaskResult
    sender: type
    server: str  # identifies the database server that issued the job's id


def check_ids(buffered: Sequence[BufferedJob]) -> None:
    """Raise BatchError if the database restarted or failed over since the job ids were reserved: it may reuse them."""
    if buffered and {one.server for one in buffered} != {SERVER.row().server}:
        raise BatchError(
            "The database server was restarted or replaced while this batch was being filled, so the ids of its jobs "
            "may be issued again. Nothing was stored; create the batch again."
        )


class Block:
    """
    One execution of a batch's `with` or `async with` block.

    batch: the `Batch` object that opened the block.
    id: the batch's id, once it is stored.
    key: the batch's uniqueness key in its stored form.
    refused: the error, if the batch was dropped because its key is held.
    drops_jobs: False if a rejected job is returned as its error even if its `on_conflict` option would drop it.
    buffers: True for an async block, which stores its jobs when it ends. A sync block stores each job immediately.
    """

    def __init__(self, batch: object, *, key: str | None, buffers: bool) -> None:
        self.batch = batch
        self.id: int | None = None
        self.key = key
        self.buffers = buffers
        self.refused: JobNotUnique | None = None
        self.drops_jobs = True
        self.ended = False
        self.in_hook = False  # True if this block was created by for_hook(), to run an on_commit hook
        self.outer: Block | None = None  # the enclosing block, if this one was opened inside an on_commit hook
        self.atomic: Any = None
        self._connection = None if buffers else connections[database()]
        self._buffered: list[BufferedJob] = []
        self._lock = threading.Lock()

    def for_hook(self) -> Block:
        """Return a `Block` through which an `on_commit` hook can add jobs to this batch. It does not open a transaction."""
        block = Block(self.batch, key=self.key, buffers=False)
        block.id, block.refused, block.in_hook = self.id, self.refused, True
        return block

    @contextmanager
    def reopened(self) -> Iterator[None]:
        """Open a transaction in which an `on_commit` hook adds jobs. Raises BatchFinished if the batch has ended."""
        assert self.id is not None
        with transaction.atomic(using=database()):
            if not finish.reopen(self.id):
                raise BatchFinished(
                    f"An on_commit hook cannot add jobs to batch {self.id}: the batch has ended or was rolled back. "
                    "Enqueue them directly in the batch's block."
                )
            yield

    def end(self) -> list[BufferedJob]:
        """Close the block to new jobs, and return the buffered jobs."""
        with self._lock:
            self.ended = True
            buffered, self._buffered = (
                self._buffered,
                [],
            )  # Drop the buffered jobs, because a copied context may keep this block alive for a long time.
            return buffered

    def check_connection(self) -> None:
        """Raise BatchError if the caller uses a different connection than the block, as another thread does."""
        if not (self.buffers or self.in_hook) and connections[database()] is not self._connection:
            raise BatchError(
                "The batch was opened on a different database connection, probably in another thread. Work done here "
                "would not be part of the batch's transaction."
            )

    @property
    def outermost(self) -> Any:
        """Return the outermost `atomic` object, which identifies the block's transaction."""
        connection: Any = self._connection
        return connection.atomic_blocks[0]

    def has_commit_hook(self, hook: Callable[[], None]) -> bool:
        """Return whether `hook` is registered to run when the block's transaction commits."""
        connection: Any = self._connection
        return any(waiting == hook for _, waiting, _ in connection.run_on_commit)

    @property
    def has_failed(self) -> bool:
        """Return whether the transaction was aborted or its connection closed, even if the block caught the error."""
        connection: Any = self._connection
        session = connection.connection
        return session is None or session.info.transaction_status in {
            TransactionStatus.INERROR,
            TransactionStatus.UNKNOWN,
        }

    @property
    def is_broken(self) -> bool:
        """Return whether the block's transaction can only be rolled back."""
        connection: Any = self._connection
        return bool(connection.needs_rollback) or self.has_failed

    def check(self, works: Sequence[outcomes.NewJob]) -> None:
        """Raise BatchError if a job needs the uniqueness key that its own batch holds, since it could never run."""
        for work in works:
            key = work.constraints.exclusive
            if key is not None and key.key == self.key:
                raise BatchError(
                    f"{work.task} needs the key {key.label[:200]!r}, which its own batch holds until all "
                    "members have ended: the job would never run. Use a different key for the job or the batch."
                )

    def buffer(
        self, task: AnyTask, works: Sequence[outcomes.NewJob], arguments: Sequence[Payload], alias: str, sender: type
    ) -> list[AnyTaskResult] | None:
        """Reserve ids for jobs, buffer the jobs and return their results. Return None if the block has already ended."""
        jobs = []
        for work, given, (id, at, server) in zip(works, arguments, ALLOCATE_IDS.tuples(count=len(works)), strict=True):
            own_id = work.id or id  # The first link of a chain already has an id.
            result = results.fresh(task, outcomes.Enqueued(own_id, at), given, alias)
            jobs.append(BufferedJob(work=replace(work, id=own_id), result=result, sender=sender, server=server))
        with self._lock:
            if self.ended:
                return None
            self._buffered += jobs
        return [one.result for one in jobs]


def open_block() -> Block | None:
    """Return the `with Batch(...)` block that is open in this context, if any."""
    block = current.get()
    while block is not None and block.ended:
        block = block.outer
    return block


def joined() -> Block | None:
    """
    Return the open `with Batch(...)` block that a job enqueued now would join, if any.

    Raises BatchError if the caller uses a different database connection than that block.
    """
    block = open_block()
    if block is not None:
        block.check_connection()
    return block
