"""
Create jobs. `create()` stores every job of a task, and the table of `Source` shows how its callers differ.

A caller validates its calls and describes their jobs with `new_jobs()`. It passes them to `create()`, or to `enqueue()`
if it also needs their results. A job that was described earlier, such as a batch's callback, is built as a `NewJob`.

Only four cases have their own statements. An event and a routed stream entry fan out to their handlers in SQL, a refused
inbox message starts as a dead letter, and `redrive()` moves a dead letter that has no rules from table to table.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Mapping, Sequence
from contextlib import nullcontext
from contextvars import ContextVar
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import groupby
from typing import Any, Final, Literal, NamedTuple

from django.conf import settings
from django.db import transaction
from django.utils import timezone

from django_pgbus.conf import database
from django_pgbus.exceptions import ConcurrencyLimitExceeded, InvalidKey, InvalidPayload, JobNotUnique
from django_pgbus.jobs import constraints, document, hooks
from django_pgbus.jobs.constraints import Bound, Constraints
from django_pgbus.jobs.document import PLAIN, Document
from django_pgbus.jobs.outcomes import (
    AdmissionResult,
    Enqueued,
    KeyConflict,
    NewJob,
    ReadyRow,
    Redriven,
    StoredJobRow,
    TaskCall,
    notify_ready,
)
from django_pgbus.jobs.sql import FIND
from django_pgbus.postgres import Statement, atomically
from django_pgbus.postgres.values import from_microseconds, json_texts, microseconds_of_binary, texts
from django_pgbus.queues import requirements, sql, wake
from django_pgbus.queues.message import Delivery, Level
from django_pgbus.signals import send_to_each
from django_pgbus.tasks import results, rules, tenant_keys
from django_pgbus.tasks.compat import DEFAULT_TASK_BACKEND_ALIAS, AnyTask, AnyTaskResult, BaseTaskBackend, task_enqueued
from django_pgbus.tasks.execution.reporting import report_error, send_safely
from django_pgbus.tasks.listeners import has_effect
from django_pgbus.tasks.lookup import find_task, task_at
from django_pgbus.tasks.payload import Payload, decode, decode_leniently
from django_pgbus.tasks.task import with_options

ResultOrError = AnyTaskResult | JobNotUnique | ConcurrencyLimitExceeded

MAX_ROWS_PER_INSERT: Final = 1000
# The range to which `run_after` is clamped. Timestamps outside it overflow when converted to another time zone.
EARLIEST_DUE: Final = datetime(1, 1, 3, tzinfo=UTC)
LATEST_DUE: Final = datetime(9999, 12, 30, tzinfo=UTC)

# The `with Batch(...)` block of this context. Its value means nothing to the core, which only asks the hook if it is set.
open_batch: Final[ContextVar[Any]] = ContextVar("pgbus_block", default=None)


class Source(NamedTuple):
    """
    Where jobs come from, and how `create()` therefore treats them.

    joins_batch: whether they become members of the batch whose block is open.
    merges: whether a call of a debounced task is merged into its waiting job. A member of a batch never is, because the
        batch must count each of its jobs.
    drops: whether `on_conflict` may drop a rejected job. Otherwise the caller always gets the error.
    signal: when `task_enqueued` is sent. "later" means that the caller passes the jobs to `announce()` after its
        transaction, which a receiver must not be able to break.
    """

    joins_batch: bool
    merges: bool
    drops: bool
    signal: Literal["now", "later", "never"]


# fmt: off
ENQUEUE     = Source(joins_batch=True,  merges=True,  drops=True,  signal="now")    # also in bulk, and a chain's first link
CHILD       = Source(joins_batch=True,  merges=False, drops=False, signal="now")    # gather()
BUFFERED    = Source(joins_batch=False, merges=False, drops=True,  signal="now")    # the end of `async with Batch()`
SCHEDULE    = Source(joins_batch=False, merges=False, drops=False, signal="now")
INBOX       = Source(joins_batch=False, merges=True,  drops=False, signal="now")
LINK        = Source(joins_batch=False, merges=False, drops=False, signal="later")  # also restart() and on_cancel()
CALLBACK    = Source(joins_batch=False, merges=False, drops=False, signal="later")  # the end of a batch
PLACEHOLDER = Source(joins_batch=False, merges=False, drops=False, signal="never")  # keeps a batch open for on_commit hooks
REDRIVE     = Source(joins_batch=False, merges=False, drops=False, signal="never")
RERUN       = Source(joins_batch=False, merges=False, drops=False, signal="later")  # must not replace a newer call
# fmt: on


class Allocation(NamedTuple):
    """The statements with which a feature records a job's id while it inserts the job. See `sql.send_with_new_id()`."""

    send: Statement
    send_later: Statement
    params: Mapping[str, Any]


def is_plain(job: NewJob, source: Source) -> bool:
    """Return whether one insert stores the job, because neither a rule nor a batch applies to it."""
    return not (job.constraints.rules or job.batch is not None or (source.joins_batch and open_batch.get() is not None))


def create(jobs: Sequence[NewJob], source: Source, allocation: Allocation | None = None) -> list[AdmissionResult]:
    """
    Store jobs in the caller's transaction, and return what became of each. Their rules accept or refuse them one by one.

    Either each job has an id or is ordered, or all share their task, queue, priority, backend and due time. If another
    open transaction has taken one of their keys, this waits for that transaction. An `allocation` needs a single job
    for which `is_plain()` holds.

    Locks: delayed (for merged calls), semaphores (under `discard` and `raise`).
    """
    if not jobs:
        return []
    created = None
    if source.joins_batch and open_batch.get() is not None:
        [created] = hooks.join_batch(jobs)
    if created is None and source.merges and (call := jobs[0].call) and rules.rules_of(call.task):
        [created] = hooks.merge_calls(jobs)
    if created is None:
        created = insert(jobs, allocation)
    if source.signal == "now" and has_effect(task_enqueued, logging.DEBUG):
        for job, outcome in zip(jobs, created, strict=True):
            if isinstance(outcome, Enqueued) and outcome.is_new:
                task_enqueued.send(type(job.call and job.call.backend), task_result=_fresh_result(job, outcome))
    return created


def insert(jobs: Sequence[NewJob], allocation: Allocation | None = None) -> list[AdmissionResult]:
    """Insert jobs for `create()`, or for a hook that it has called. Jobs without rules take the cheapest statement."""
    first = jobs[0]
    if allocation is not None:
        more = {"constraints": first.constraints.text(), **allocation.params}
        if first.due is None:
            return [_insert_single(allocation.send, first, **more)]
        return [*_insert_later(allocation.send_later, first, payload=first.payload, **more)]
    created: list[AdmissionResult] = []
    is_single = len(jobs) == 1 and first.due is None and first.batch is None
    if first.id is not None or first.constraints is not constraints.NO_CONSTRAINTS:
        if is_single and first.id is not None and first.enqueued_at is None and not first.constraints.rules:
            return [_insert_single(sql.SEND_WITH_ID, first, id=first.id, constraints=first.constraints.text())]
        for _, same_due in groupby(jobs, key=lambda job: job.due):
            created += hooks.admit(list(same_due))[0]
    elif is_single:
        return [_insert_single(sql.SEND, first)]
    else:
        with transaction.atomic(using=database()) if len(jobs) > MAX_ROWS_PER_INSERT else nullcontext():
            for start in range(0, len(jobs), MAX_ROWS_PER_INSERT):
                created += _insert_plain(jobs[start : start + MAX_ROWS_PER_INSERT])
    if first.batch is not None or first.id is not None:
        stored = (job for job, outcome in zip(jobs, created, strict=True) if isinstance(outcome, Enqueued))
        if members := [job for job in stored if job.batch is not None]:
            hooks.members_added(members)
    return created


def _insert_single(statement: Statement, job: NewJob, **more: Any) -> Enqueued:
    more.update(queue=job.queue, priority=job.priority, task=job.task, backend=job.backend, payload=job.payload)
    row, _ = wake.insert_and_notify(statement, sql.NOTIFY_NEW, **more)
    return Enqueued(row.id, from_microseconds(microseconds_of_binary(row.enqueued_at)))


def _insert_plain(jobs: Sequence[NewJob]) -> list[Enqueued]:
    first = jobs[0]
    more = {"batch": first.batch, "payloads": json_texts([job.payload for job in jobs])}
    if first.due is not None:
        return _insert_later(sql.SEND_LATER, first, **more)
    ready = sorted(
        sql.SEND_MANY.tuples(queue=first.queue, priority=first.priority, task=first.task, backend=first.backend, **more)
    )
    wake.after_commit({Level(first.queue, first.priority): min(position for _, position, _ in ready)})
    return [Enqueued(id, from_microseconds(at)) for id, _, at in ready]


def _insert_later(statement: Statement, first: NewJob, **more: Any) -> list[Enqueued]:
    level, due = Level(first.queue, first.priority), first.due
    rows = statement.rows(
        queue=first.queue,
        priority=first.priority,
        task=first.task,
        backend=first.backend,
        due_at=due if isinstance(due, datetime) else None,
        due_in=due if isinstance(due, timedelta) else None,
        **more,
    )
    # Jobs that are already due have gone straight to their queue, and have a position.
    positions = [row.position for row in rows if row.position is not None]
    wake.after_commit({level: min(positions, default=0)}, None if positions else {first.queue: rows[0].due_in})
    return [Enqueued(row.id, row.enqueued_at) for row in rows]


# --- from calls to jobs, and from jobs to results -------------------------------------------------


def new_jobs(
    backend: BaseTaskBackend, task: AnyTask, calls: Iterable[Payload], around: Document = PLAIN
) -> list[NewJob]:
    """Describe one job per validated call, with the task's options and rules. Raises InvalidKey. Runs no SQL."""
    due = task.run_after and stored_due(task.run_after)
    if options := document.to_store(task, due):
        around = around._replace(options={**options, **around.options})
    path, queue, priority, declared = task.module_path, task.queue_name, int(task.priority), rules.rules_of(task)
    return [
        NewJob(
            task=path,
            payload=call.text if around is PLAIN else around.around(call.text),
            queue=queue,
            priority=priority,
            backend=backend.alias,
            due=due,
            constraints=rules.bind(task, call.args, call.kwargs) if declared else constraints.NO_CONSTRAINTS,
            call=TaskCall(backend, task, call),
        )
        for call in calls
    ]


def stored_due(run_after: datetime | timedelta) -> datetime | timedelta:
    """Return `run_after` as it is stored: time zone aware, and clamped to the range that can be read back."""
    if isinstance(run_after, timedelta):
        due = datetime.now(UTC) + run_after
        return run_after if EARLIEST_DUE <= due <= LATEST_DUE else stored_due(due)
    if not settings.USE_TZ and timezone.is_naive(run_after):
        run_after = timezone.make_aware(run_after, timezone.get_default_timezone())
    return min(max(run_after, EARLIEST_DUE), LATEST_DUE)


def enqueue(jobs: Sequence[NewJob], source: Source, *, raises: bool = False) -> list[ResultOrError]:
    """Create jobs from `new_jobs()`, and return the result or error of each. `raises` raises the first job's error."""
    found = [result_of(job, outcome, source) for job, outcome in zip(jobs, create(jobs, source), strict=True)]
    if raises and isinstance(found[0], Exception):
        raise found[0]
    return found


def result_of(job: NewJob, outcome: AdmissionResult, source: Source) -> ResultOrError:
    """
    Return what the caller gets for a job from `new_jobs()`: its result, or the error that refused it.

    A dropped duplicate gets the result of the job that holds its key, unless that job is cancelled and so will not do the
    work. Any other dropped job gets a FAILED result.
    """
    if isinstance(outcome, Enqueued):
        return _fresh_result(job, outcome)
    if job.result is not None:  # dropped together with its batch
        return job.result
    if outcome.raises or not source.drops:
        return outcome.error(job.task)
    outcome.report(job.task)
    holder = FIND.row(id=outcome.holder) if isinstance(outcome, KeyConflict) and outcome.holder else None
    if holder is not None and not holder.discard_requested and holder.state != "discarded":
        return results.stored(holder, job.backend)
    return dropped(job, outcome.error(job.task))


def dropped(job: NewJob, error: Exception) -> AnyTaskResult:
    """Return the FAILED result of a job that was not stored."""
    return results.dropped(*_task_and_arguments(job), job.backend, error)


def announce(jobs: Sequence[tuple[NewJob, AdmissionResult]]) -> None:
    """Send `task_enqueued` for the jobs of a source whose signal is "later". A receiver that raises affects no job."""

    def send(job: NewJob, outcome: Enqueued) -> None:
        result = _fresh_result(job, outcome)
        send_to_each(task_enqueued, type(result.task.get_backend()), task_result=result)

    if jobs and has_effect(task_enqueued, logging.DEBUG):
        for job, outcome in jobs:
            send_safely(send, job, outcome)


def _fresh_result(job: NewJob, outcome: Enqueued) -> AnyTaskResult:
    """Return a stored job's result. It is built once, so the signal's receivers and the caller get the same object."""
    if job.result is None:
        task, arguments = _task_and_arguments(job)
        job.result = results.fresh(task, outcome, arguments, job.backend)
    return job.result


def _task_and_arguments(job: NewJob) -> tuple[AnyTask, Payload]:
    if job.call:
        return job.call.task, job.call.arguments
    return results.stored_task(job, DEFAULT_TASK_BACKEND_ALIAS), Payload(job.payload, *decode_leniently(job.payload))


# --- rules that were deployed after a job was described -------------------------------------------


def link_constraints(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Constraints:
    """Return the constraints of a chain's later link. A rule that could refuse it, added since, only makes it wait."""
    return rules.bind(task, args, kwargs).changed(lambda rule: rule.without_rejection())


def bind_late(
    delivery: Delivery,
    args: Sequence[Any],
    kwargs: Mapping[str, Any],
    declared: Sequence[rules.Rule] = (),
    task: AnyTask | None = None,
) -> bool:
    """
    Give a claimed job the rules that it lacks, and return whether it has gained any. The caller must then requeue it.

    A job that requires UNBOUND_RULES gets all rules of its task. Any other gets those of `declared` that cover a backlog.
    A job that must now wait is parked at once, which keeps its place, and the requeue leaves it there. `task` is
    by default the one at the job's path.

    Raises ValueError if the job's constraints are invalid. Locks: messages, semaphore_slots, uniqueness_keys.
    """
    stored = constraints.read(delivery.constraints)
    is_unbound = requirements.UNBOUND_RULES in stored.requires
    new = [rule for rule in rules.missing(declared, stored) if rule.covers_backlog] if declared else ()
    if not (is_unbound or new) or delivery.discard or delivery.too_late:
        return False
    task = with_options(task or find_task(delivery.task), document.options_in(delivery.payload))
    if is_unbound:
        with tenant_keys.of_job(delivery.payload):
            gained = rules.bind(task, args, kwargs, rules.missing(rules.rules_of(task), stored))
        added = gained.changed(lambda rule: rule.without_rejection()).rules
    else:
        added = tuple(bound for rule in new if (bound := _bind_for_backlog(task, rule, args, kwargs)))
    if not added:
        return False
    now = _with_added(stored, added)

    def transition() -> None:
        if sql.SET_CONSTRAINTS.count(id=delivery.id, delivery=delivery.delivery, constraints=now.text()):
            delivery.ended = True  # The job's row is removed on purpose: the heartbeat must not report a lost lease.
            hooks.on_rules_added(delivery, stored, now)

    atomically(transition)
    return True


_reported_keys: Final[set[tuple[str, str]]] = set()  # (task, option) for the key functions that have failed


def _bind_for_backlog(task: AnyTask, rule: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Bound | None:
    """Bind a rule that is newer than the job. If its key function fails, the job gets the task's default key."""
    try:
        [bound] = rules.bind(task, args, kwargs, [rule]).rules
    except InvalidKey as error:
        if (task.module_path, rule.option) not in _reported_keys:
            _reported_keys.add((task.module_path, rule.option))
            # A new error, because the frames and the cause of this one hold the job's arguments.
            shown = InvalidKey(f"{error} Such jobs that were enqueued before the rule was added share one key.")
            report_error("binding of new rules", shown)
        [bound] = rules.bind(task, args, kwargs, [replace(rule, key=None)]).rules
    return bound.for_backlog()


def _with_added(stored: Constraints, added: Sequence[Bound]) -> Constraints:
    return replace(stored, rules=(*stored.rules, *added), requires=stored.requires - {requirements.UNBOUND_RULES})


def _rules_now(letter: StoredJobRow, task: AnyTask | None) -> Constraints:
    """Return a dead letter's original keys with their current terms, and the rules that its task has gained since."""

    def current(bound: Bound) -> Bound | None:
        now = rules.as_declared_now(letter.task, bound, letter.enqueued_at)
        # A rule that may have been removed must not refuse the job. A worker decides later whether it still applies.
        is_doubtful = task is not None and bound.redeclared(getattr(task, bound.option, None)) is None
        return now.without_rejection() if now and is_doubtful else now

    stored = constraints.readable(letter.constraints)
    kept = stored.changed(current)
    if task is None or not (new := rules.missing(rules.rules_of(task), stored)):
        return kept
    try:
        # Invalid constraints stay as they are, so that the job fails with that error.
        constraints.read(letter.constraints)
        with tenant_keys.of_job(letter.payload):
            added = rules.bind(with_options(task, document.options_in(letter.payload)), *decode(letter.payload), new)
    except (ValueError, InvalidKey, InvalidPayload):
        return kept
    return _with_added(kept, added.rules)


# --- redrive --------------------------------------------------------------------------------------


def redrive(ids: Iterable[int], *, bulk: bool | None = None) -> Redriven:
    """
    Enqueue dead letters again under their original ids, and report those that a uniqueness key or limit rejected.

    The attempt count restarts at 0, the delivery number keeps rising, and the error history is kept. A job leaves its
    batch: the batch has already counted it as failed and is not reopened. It also loses its deadline. The rules that
    its task declares now apply to it.

    A bulk redrive skips the children of a workflow that has ended or moved on. `bulk` defaults to False if `ids`
    is a list, tuple or set of one id, and otherwise to True, even for a queryset of one row.

    Locks: dead_letters, semaphores (under `discard` and `raise`), semaphore_slots.
    """
    wanted = sorted(set(ids))
    if bulk is None:
        bulk = len(wanted) > 1 or not isinstance(ids, (list, tuple, set, frozenset))

    def transition() -> tuple[Redriven, list[ReadyRow]]:
        letters: list[StoredJobRow] = sql.LOCK_DEAD.rows(ids=wanted)
        skipped: dict[int, int] = {}
        for found in hooks.abandoned([letter.id for letter in letters]) if bulk else ():
            skipped |= found
        letters = [letter for letter in letters if letter.id not in skipped]
        tasks = {path: task_at(path) for path in {letter.task for letter in letters if letter.topic is None}}
        ruled = {letter.id: job for letter in letters if (job := _with_rules(letter, tasks.get(letter.task)))}
        outcomes = dict(zip(ruled, create(list(ruled.values()), REDRIVE), strict=True))
        refused = {id: one for id, one in outcomes.items() if not isinstance(one, Enqueued)}
        if admitted := [id for id in ruled if id not in refused]:
            sql.DELETE_DEAD.count(ids=admitted)
        ready = _move_back([letter for letter in letters if letter.id not in ruled])
        moved = {*admitted, *(row.id for row in ready)}
        members = {one.id: one.batch_id for one in letters if one.batch_id is not None and one.id in moved}
        return Redriven(ids=sorted(moved), refused=refused, members=members, skipped=skipped), ready

    redriven, ready = atomically(transition)
    notify_ready(ready)
    return redriven


def copy_of(finished: Any) -> NewJob:
    """Describe a new job with a finished job's payload. As in a redrive, it loses its batch and deadline."""
    return NewJob(
        task=finished.task,
        payload=document.without_expiry(finished.payload),
        queue=finished.queue,
        priority=finished.priority,
        backend=finished.backend,
        constraints=_rules_now(finished, task_at(finished.task)),
    )


def _with_rules(letter: StoredJobRow, task: AnyTask | None) -> NewJob | None:
    """Return a dead letter as a new job if it has rules. One with invalid constraints has none, and fails when it runs."""
    bound = _rules_now(letter, task)
    if not (bound.rules or constraints.readable(letter.constraints).rules):
        return None
    return NewJob(
        task=letter.task,
        payload=document.without_expiry(letter.payload),
        queue=letter.queue,
        priority=letter.priority,
        backend=letter.backend,
        constraints=bound,
        id=letter.id,
        delivery=letter.delivery + 1,
        errors=letter.errors,
        enqueued_at=letter.enqueued_at,
    )


def _move_back(letters: Sequence[StoredJobRow]) -> list[ReadyRow]:
    payloads = {one.id: text for one in letters if (text := document.without_expiry(one.payload)) != one.payload}
    if payloads:
        sql.REWRITE_DEAD.count(ids=list(payloads), payloads=texts(list(payloads.values())))
    return sql.REDRIVE.rows(ids=[letter.id for letter in letters]) if letters else []
