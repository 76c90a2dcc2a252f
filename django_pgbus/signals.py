"""
The signals that pgbus sends. docs/generate.py builds the reference from the comments in this module.

pgbus sends a signal for each event worth reporting, and builds its log lines from those signals. If a receiver raises an
exception, pgbus logs it and calls the other receivers. Workers send the signals unless a description names another
sender.

`by` names the user who acted. `traceback` is the stored traceback, and `exc_info` is the exception to pass to a logger or
error tracker. Sensitive values are masked in both, but not in `exception`.

PostgreSQL's errors can quote a row or a value. When a worker logs the error of one of its own statements, it keeps only
the SQLSTATE and the primary message, and omits that too if it may quote a value. PostgreSQL's log has the rest.

`delivery` is a `django_pgbus.Delivery`: one claim of a job by a worker. A receiver must not change it, and may
read these fields. The others are internal.

| Field | Value |
| --- | --- |
| `id` | The job's id, as an integer. |
| `task` | The dotted path of the task, or the name of the event handler. |
| `backend` | The alias of the task backend. |
| `queue`, `priority` | The job's queue name and priority. |
| `attempts` | The number of attempts, including this one. |
| `delivery` | The number of claims, including this one and those that did not count as attempts. |
| `enqueued_at` | When the job was enqueued. |
| `batch` | The id of the job's batch, or None. |
| `event`, `topic` | The event's id and topic if the job runs an event handler, otherwise None. |
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import threading
import traceback
from collections.abc import Callable, Collection
from typing import Any, Final

from asgiref.sync import async_to_sync, sync_to_async
from django import dispatch

from django_pgbus.utils.interrupts import shielded
from django_pgbus.utils.reprs import for_log

RECEIVER: Final = "receiver of a signal"  # the `part` argument of `loop_failed` when a receiver raises SystemExit

Responses = list[tuple[Any, Any]]

# Called with the name and the exception of each receiver that fails. `runtime/log/` adds the function that logs it.
on_receiver_error: Final[list[Callable[[str, BaseException], None]]] = []
# Called with a receiver's exception and the signal's arguments. Each returns the exception to log in its place.
receiver_error_masks: Final[list[Callable[[BaseException, dict[str, Any]], BaseException]]] = []


class _ThreadOptions(threading.local):
    # A worker thread that limits its waits for locks replaces this, to lift the limit for a project's receivers.
    around_receivers: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext


this_thread: Final = _ThreadOptions()


class Signal(dispatch.Signal):
    """A Django signal whose receivers can stop neither the sender nor each other, even with SystemExit."""

    def send_robust(self, sender: Any, **named: Any) -> Responses:
        """Return each receiver with its response or exception."""
        with this_thread.around_receivers():
            return send_to_each(self, sender, **named)

    async def asend_robust(self, sender: Any, **named: Any) -> Responses:
        """See send_robust()."""
        return await asend_to_each(self, sender, **named)

    def has_project_receivers(self) -> bool:
        """Return whether the signal has a receiver besides the one that writes its log line."""
        return len(self.receivers) > 1


def send_to_each(signal: Any, /, sender: Any, *, skip: Collection[Any] = (), **named: Any) -> Responses:
    """
    Send any Django signal to all its receivers but the sync ones in `skip`, and report each one that fails.

    Django's send_robust() skips the remaining receivers after a SystemExit, after an error in a receiver without a
    `__qualname__`, and if logging the error fails.
    """
    if not signal.receivers:
        return []
    sync_receivers, async_receivers = _receivers_of(signal, sender, skip)
    named |= {"signal": signal, "sender": sender}
    responses = _call_each(sync_receivers, named)
    if async_receivers:
        try:
            responses += async_to_sync(_await_each)(async_receivers, named)
        except RuntimeError as error:  # This thread runs an event loop, or no thread can be started.
            responses += [
                (receiver, _failed(receiver, named, error, error.__context__)) for receiver in async_receivers
            ]
    return responses


async def asend_to_each(signal: Any, /, sender: Any, *, skip: Collection[Any] = (), **named: Any) -> Responses:
    """See send_to_each()."""
    sync_receivers, async_receivers = _receivers_of(signal, sender, skip)
    named |= {"signal": signal, "sender": sender}
    responses = await sync_to_async(_call_each)(sync_receivers, named) if sync_receivers else []
    return responses + await _await_each(async_receivers, named)


def _receivers_of(signal: Any, sender: Any, skip: Collection[Any]) -> tuple[list[Any], list[Any]]:
    sync_receivers, async_receivers = signal._live_receivers(sender)
    if skip:
        sync_receivers = [receiver for receiver in sync_receivers if receiver not in skip]
    return sync_receivers, async_receivers


def write_to_stderr(event: str, error: BaseException) -> None:
    """Report an error that cannot be logged. Its causes are omitted, because they may hold a job's secrets."""
    with contextlib.suppress(Exception):  # Standard error is closed, so there is nowhere left to report to.
        sys.stderr.write(for_log(f"{event}\n{''.join(traceback.format_exception(error, chain=False))}"))


def report_error(part: str, error: BaseException) -> None:
    """Send `loop_failed` for an unexpected error in the worker step named `part`. This never raises."""
    try:
        loop_failed.send_robust(sender=None, part=part, exception=error)
    except BaseException as second_error:
        write_to_stderr(f"A receiver of loop_failed failed on a {type(error).__name__} in the {part}.", second_error)


def call_safely(part: str, step: Callable[..., object], *args: Any) -> None:
    """Call a step of the worker that a job can do without. If it raises, report that under the name `part`."""
    try:
        step(*args)
    except BaseException as error:
        report_error(part, error)


def send_safely(send: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    """Call a function that sends a signal. If it raises, report that and return None."""
    try:
        return send(*args, **kwargs)
    except BaseException as error:  # send_robust() catches only Exception and SystemExit.
        report_error(RECEIVER, _masked(error, kwargs))
        return None


def _masked(error: BaseException, named: dict[str, Any]) -> BaseException:
    """Return the exception to log for a receiver's `error`, which may quote a secret of the job in `named`."""
    for mask in receiver_error_masks:
        error = mask(error, named)
    return error


@shielded  # Log lines are written by receivers, and an interrupt must not be taken for a receiver's error.
def _call_each(receivers: list[Any], named: dict[str, Any]) -> Responses:
    """Call the receivers with the signal's arguments `named`. Return each receiver with its response or exception."""
    responses = []
    senders_error = sys.exception()
    for receiver in receivers:
        try:
            responses.append((receiver, receiver(**named)))
        except (Exception, SystemExit) as error:
            responses.append((receiver, _failed(receiver, named, error, senders_error)))
    return responses


async def _await_each(receivers: list[Any], named: dict[str, Any]) -> Responses:
    async def call(receiver: Any) -> tuple[Any, Any]:
        senders_error = sys.exception()
        try:
            return receiver, await receiver(**named)
        except (Exception, SystemExit) as error:
            # Use a thread, because log handlers may block or query the database.
            return receiver, await sync_to_async(_failed)(receiver, named, error, senders_error)

    return list(await asyncio.gather(*map(call, receivers)))


def _failed(
    receiver: Any, named: dict[str, Any], error: BaseException, senders_error: BaseException | None
) -> BaseException:
    """
    Report a receiver's error and return it. `named` has the signal's arguments.

    `senders_error` is the exception that the sender was handling when it sent the signal, if any. It is not logged.
    """
    name = getattr(receiver, "__qualname__", type(receiver).__qualname__)
    _cut_context(error, senders_error)
    reported_error = error
    try:
        reported_error = _masked(error, named)
        # `loop_failed` reports a SystemExit, except that of its own receivers, which would repeat without end.
        if isinstance(error, SystemExit) and named["signal"] is not loop_failed:
            loop_failed.send_robust(sender=None, part=RECEIVER, exception=reported_error)
        else:
            for report in on_receiver_error:
                report(name, reported_error)
    except (Exception, SystemExit) as second_error:
        write_to_stderr(f"The signal receiver {name} failed.", reported_error)
        write_to_stderr("That error could not be logged.", second_error)
    return error


def _cut_context(error: BaseException, senders_error: BaseException | None) -> None:
    """End the chain of `error`'s contexts before the one that the sender was handling, which may hold a job's secrets."""
    link = error
    while link.__context__ is not None and link.__context__ is not senders_error:
        link = link.__context__
    # The class may forbid assignments, as a frozen dataclass does.
    BaseException.__setattr__(link, "__context__", None)


# --- Jobs -----------------------------------------------------------------------------------------------

# An attempt failed, and the job will be retried in `delay` seconds.
attempt_failed = Signal()  # delivery, exception, delay, traceback, exc_info

# A job became a dead letter. `exception` may be None. `logged` is True if an earlier log line showed the traceback.
task_dead_lettered = Signal()  # delivery, exception, reason, traceback, exc_info, logged

# A job raised Snooze and will run again in `delay` seconds.
task_snoozed = Signal()  # delivery, delay

# A worker process has parked its first job whose code it lacks. `kind` is a word such as "task" or "handler".
code_awaited = Signal()  # kind, name

# A worker process cannot import a module that held tasks of its queues in an earlier release. `error` is text.
task_module_broken = Signal()  # module, error

# A job's lease was lost while the job was running, so the result of that run was not stored.
task_superseded = Signal()  # delivery

# A job exceeded its timeout. `hard` is True if the job did not stop when it was interrupted.
task_timed_out = Signal()  # delivery, hard

# A run has stopped waiting for an asyncio task that outlives its coroutine. `call` names the task and its call in a
# thread. `delivery` is None for a stream handler.
call_outlived_job = Signal()  # delivery, call

# A job expired and will not run, or not run again. `exc_info` is None unless a failed attempt has just ended the job.
# The process of an enqueue that replaces the job also sends this signal.
job_expired = Signal()  # delivery, traceback, exc_info

# A job was cancelled while a worker had claimed it.
task_discarded = Signal()  # delivery

# A task's backoff function raised an exception, so the default backoff was used.
backoff_broken = Signal()  # task, exception

# Jobs were requeued because their leases expired.
leases_released = Signal()  # count

# Claimed jobs were requeued without counting an attempt.
jobs_handed_back = Signal()  # count

# The enqueueing process could not notify workers. They will find the jobs at their next poll.
wake_failed = Signal()  # exception

# A queue was paused. Sent by the process that paused it. `until` is the end of a timed pause, or None. No signal is
# sent when that time comes.
queue_paused = Signal()  # queue, by, until

# A queue was resumed. Sent by the process that resumed it.
queue_resumed = Signal()  # queue, by

# --- Uniqueness, limits and batches ---------------------------------------------------------------------

# A job was dropped because the job or batch with the id `holder` has its uniqueness key. `policy` is "discard" or "log".
# If it is "keep_last", `holder` is the newer job that has replaced the dropped one.
job_not_unique = Signal()  # task, key, holder, policy

# A job was dropped because a job of another task has its uniqueness key. Each process sends this once per pair of tasks.
key_shared = Signal()  # task, holder, holder_task

# The running job `holder` enqueued a job with `run_after`, which was dropped because `holder` has its key or slot.
successor_dropped = Signal()  # task, holder

# A job was dropped at enqueue because its concurrency limit was reached and on_conflict is "discard".
limit_reached = Signal()  # task, key, limit

# Jobs were set aside (parked) until a concurrency slot or a uniqueness key becomes free.
jobs_parked = Signal()  # count

# Jobs that were waiting for a concurrency slot or a uniqueness key were moved to their queues. Web processes can also
# send this signal.
jobs_promoted = Signal()  # count

# Concurrency slots were freed because their jobs had no heartbeat for the limit's `duration`.
holders_presumed_dead = Signal()  # count

# The jobs that wait for the concurrency or uniqueness key `key` could not be moved to their queues. The next
# maintenance sweep tries again. `name` is what operators see in place of a hashed or secret key, or else empty.
promotion_failed = Signal()  # key, name, exception

# A uniqueness key was taken from a job whose lease had expired. That job can no longer store a result.
key_taken_over = Signal()  # key, name

# A circuit breaker opened, and its first probe may start in `delay` seconds. Sent once, not for the probes that fail.
# `reason` is the path of the exception's class.
breaker_opened = Signal()  # key, task, reason, delay

# A circuit breaker closed after `seconds`. `reason` is "recovered", "resumed", "removed" (from the task) or "idle".
breaker_closed = Signal()  # key, reason, seconds

# A batch finished. Sent by the process that finished or cancelled its last job, which can be a web process.
batch_finished = Signal()  # id, total, succeeded, failed

# An error prevented a batch from finishing. The next maintenance sweep tries again.
batch_not_finished = Signal()  # id, exception

# Jobs of a batch no longer exist and were counted as failed.
batch_repaired = Signal()  # id, count

# --- Workflows ------------------------------------------------------------------------------------------

# Workflow messages were deleted because no job received them before they expired.
workflow_messages_expired = Signal()  # count

# --- Events ---------------------------------------------------------------------------------------------

# An event was published to `handlers` handlers. Sent by the publisher, before the commit.
event_published = Signal()  # topic, event_id, handlers

# No subscription matches a published event. Sent by the publisher, before the commit.
event_unrouted = Signal()  # topic, event_id

# A handler succeeded. Sent before the outcome is stored, like Django's task_finished.
event_processed = Signal()  # delivery, seconds

# A handler failed. `delay` is the number of seconds until the next attempt, or None if there is none.
event_failed = Signal()  # delivery, exception, delay, traceback, exc_info

# A handler skipped an event that it has already handled or is handling. `reason` is "owned", "completed" or
# "cached". `age` is the seconds since the handler claimed the event ("owned") or completed it ("completed"), or None.
event_skipped = Signal()  # delivery, reason, age

# A handler's job was delayed, without counting an attempt, because an earlier run for the same event may
# still be in progress.
event_waits = Signal()  # delivery, delay

# A handler took over an event that an unresponsive worker had claimed `age` seconds ago.
claim_taken_over = Signal()  # delivery, age

# An app's handlers, streams, tasks or schedules module could not be imported.
handlers_not_loaded = Signal()  # app, module, exception

# The declared subscriptions were stored. Sent when a worker starts and after `migrate`.
subscriptions_declared = Signal()  # count

# A handler was unsubscribed. Sent by the process that removed the subscription.
subscription_removed = Signal()  # handler, patterns, by

# --- Streams --------------------------------------------------------------------------------------------

# A stream was created. Sent by the process that created it, before the commit.
stream_created = Signal()  # stream

# Partitions of a stream's table were created. Sent by the process that needed them, before the commit.
partitions_made = Signal()  # stream, count

# Partitions were dropped because they were past the stream's retention.
partitions_dropped = Signal()  # stream, count

# `migrate` or a starting worker created a consumer group, which begins after `position`.
group_created = Signal()  # stream, group, position

# A starting worker process will run these consumer groups. `groups` is one string.
groups_followed = Signal()  # groups

# A --streams pattern matches none of the declared consumer groups, which `known` lists.
groups_unknown = Signal()  # pattern, known

# A consumer group was paused, or resumed if `paused` is False. Sent by the process that did it.
group_paused = Signal()  # stream, group, paused, by

# A consumer group was rewound, and will handle `positions` positions again. Sent by the process that rewound it.
group_rewound = Signal()  # stream, group, position, positions, by

# A consumer group waits `delay` seconds, because its handler raised TryLater or cannot run for now, as `reason` says.
# Sent once, not for the tries that follow.
group_backoff_started = Signal()  # stream, group, reason, delay

# A consumer group stopped backing off after `seconds`: it succeeded, has no entry left, or was resumed or rewound.
group_backoff_ended = Signal()  # stream, group, seconds

# A consumer group halted, for example because its cursor does not match the stream. Sent once.
group_refused = Signal()  # stream, group, reason

# A halted consumer group is running again.
group_accepted = Signal()  # stream, group

# A consumer group's cursor was reset to match the stream. Sent by the process that repaired it.
cursor_repaired = Signal()  # stream, group, claimed, committed

# A consumer group handled a range of consecutive stream entries.
range_handled = Signal()  # stream, group, entries, failed, seconds

# A range of stream entries was not marked as handled, because another worker took its lease or the consumer group was
# rewound.
range_lost = Signal()  # stream, group, low, high

# A worker took over a range of stream entries from a worker that exited or missed its heartbeats.
range_reclaimed = Signal()  # stream, group, low, high, reclaims

# Workers crashed repeatedly on a range of stream entries, so its `count` entries will be retried one at a time.
range_taken_apart = Signal()  # stream, group, low, high, count

# An entry failed and will be retried in `delay` seconds. `exception` is the path of the exception class.
entry_failed = Signal()  # stream, group, position, exception, delay, traceback, exc_info

# An entry became a dead letter. `exception` is the path of the exception class. With `halts_key`, the later entries of its
# key wait for it.
entry_dead_lettered = Signal()  # stream, group, position, halts_key, exception, traceback, exc_info

# Dead-lettered entries will be tried again. Sent by the process that retried them.
entries_redriven = Signal()  # count, by

# Failed entries were discarded. Sent by the process that discarded them.
entries_discarded = Signal()  # count, by

# A `route_to` function raised an exception, so the entry goes to the queue @unrouted.
route_broken = Signal()  # handler, position, exception

# A consumer's key function has failed, so the entry is handled under the key that all such entries share.
key_broken = Signal()  # handler, position, exception

# --- Inboxes --------------------------------------------------------------------------------------------

# An inbox could not accept a message, and stored it as the dead letter with the id `job`.
message_refused = Signal()  # inbox, message_id, job, reason

# A uniqueness key or a concurrency limit rejected the job of a message. The message is acknowledged.
message_rejected = Signal()  # inbox, message_id, task, exception

# The broker deleted up to `count` messages before the inbox had received them.
messages_dropped = Signal()  # inbox, count

# The broker has lost messages that it had stored, for example in a power cut. Their number is unknown.
broker_data_lost = Signal()  # inbox

# An inbox cannot use its broker. Sent once per outage and process.
broker_lost = Signal()  # inbox, reason

# An inbox has reached its broker again, after an outage of `seconds`.
broker_back = Signal()  # inbox, seconds

# --- Schedules ------------------------------------------------------------------------------------------

# A schedule skipped its run times (slots) up to `slot`. `count` is None if there were too many to count.
slots_skipped = Signal()  # name, task, reason, slot, count

# A schedule could not enqueue its job, and will retry that run. `count` is the number of schedules with this error.
schedule_failed = Signal()  # name, task, count, traceback, exc_info

# `count` schedules were due too late because the clock had been ahead. The one called `name` now continues at `slot`.
schedule_rewound = Signal()  # name, count, was_due_at, slot

# A schedule was paused, or resumed if `paused` is False. Sent by the process that did it.
schedule_paused = Signal()  # name, paused, by

# A schedule declared with @recurring replaced one of the same name that was created at run time. `task` is the path of
# the previous task.
schedule_replaced = Signal()  # name, task

# A schedule in the project's configuration will not fire, because it is invalid or unsupported.
schedule_not_declared = Signal()  # name, reason

# A schedule will not fire, because its module was first imported after the worker had started.
schedule_not_discovered = Signal()  # name

# --- Workers --------------------------------------------------------------------------------------------

# A worker has imported the project. Each argument maps names to short descriptions. Sent once per `runworker`.
code_loaded = Signal()  # tasks, handlers, schedules

# Nothing uses a queue name or prefix that a starting worker was given. `nearest` is the most similar queue in use, or None.
queue_unused = Signal()  # queue, nearest

# A process lost its database connection. Sent once per outage. `part` names the thread that noticed first.
database_lost = Signal()  # part, exception

# All threads of a process have reconnected. `part` names the last one.
database_back = Signal()  # part, seconds

# A process claims fewer jobs, because the database refuses connections or writes. `cause` is server_limit, role_limit,
# database_limit, pooler_limit, pool_limit, read_only or disk_full.
worker_throttled = Signal()  # cause

# A worker detected that the database server was restarted or replaced, and rescans its queues.
server_changed = Signal()  # no arguments

# A worker is not receiving notifications and only polls.
listener_deaf = Signal()  # no arguments

# A worker is receiving notifications again.
listener_hears = Signal()  # no arguments

# This process was elected dispatcher: the one worker process that runs the periodic maintenance sweeps.
elected = Signal()  # worker

# A maintenance sweep finished after processing `count` items.
sweep_done = Signal()  # name, count

# A maintenance sweep raised an exception.
sweep_failed = Signal()  # name, exception

# A worker or the supervisor continued after an unexpected error other than a lost connection.
loop_failed = Signal()  # part, exception

# A section of the metrics could not be collected, or all of them if `section` is empty. Sent by the scraped process.
scrape_failed = Signal()  # section, exception

# --- Supervisor -----------------------------------------------------------------------------------------
# The supervisor sends these signals. In those about one process, `name` is its name and `worker` is its UUID.

# `runworker` started. All arguments except `processes` are strings.
worker_started = Signal()  # name, version, database, queues, streams, threads, processes

# A worker process started.
process_started = Signal()  # name, worker, pid

# The operating system could not start a process. The supervisor tries again in `restart` seconds.
process_not_started = Signal()  # name, exception, restart

# The worker cannot preload, so each new worker process will import the project itself.
preload_abandoned = Signal()  # reason

# The children of the process pool see a connection from the project's import as closed. Sent once per `runworker`.
connection_not_inherited = Signal()  # address

# The children of the process pool lack a thread from the project's import. Sent once per `runworker`.
thread_not_inherited = Signal()  # name

# A worker process will exit and be replaced. Sent by that process itself.
process_recycled = Signal()  # reason

# A worker process exited while holding `held` jobs. `code` is negative for a signal, and `ending` is the exit reason.
# `restart` is the delay in seconds before a replacement starts, or None.
process_ended = Signal()  # name, worker, pid, code, ending, held, restart

# The jobs of an exited process could not be requeued. They will run again after their leases expire.
repair_failed = Signal()  # worker, count, exception

# A shutdown was requested. `level` is its urgency (DRAIN, NOW or KILL), and `grace` is in seconds.
# `is_grace_given` says whether `--grace` or `SHUTDOWN_GRACE` is set.
stop_demanded = Signal()  # level, grace, is_grace_given

# A process has sent no heartbeat for the duration of a lease. `running` lists its job ids, and `stacks` is its stack dump.
worker_stalled = Signal()  # name, worker, pid, seconds, running, stacks

# A process was killed because a job did not stop after its timeout. `job` is None for a stream handler.
process_timed_out = Signal()  # name, worker, pid, job, seconds, stacks

# An unresponsive process is sending heartbeats again.
worker_resumed = Signal()  # name, worker, pid, seconds

# `runworker` began to wait for the migrations named in `missing`. Sent once.
migrations_awaited = Signal()  # missing, database

# `runworker` is starting although other apps have the unapplied migrations named in `missing`.
migrations_unapplied = Signal()  # missing, database
