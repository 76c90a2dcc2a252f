"""
List remote jobs, and pass messages from relays to an inbox without a broker or a worker.

Each call handles only the messages that it has sent itself.
"""

from __future__ import annotations

import json
import uuid
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, cast

from asgiref.sync import sync_to_async
from django.core.exceptions import ImproperlyConfigured

from django_pgbus import signals
from django_pgbus.brokers import envelope, relays
from django_pgbus.brokers.config import InboxConfig, get_broker, get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.brokers.remote import GROUP, JobRelay, declare, stream_of
from django_pgbus.brokers.transports import Incoming, get_transport
from django_pgbus.brokers.transports.memory import MemoryTransport
from django_pgbus.compat import AnyTask
from django_pgbus.exceptions import MessageRefused, StreamDoesNotExist
from django_pgbus.streams import logs, logs_sql
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.stream import MAX_READ_ENTRIES, Stream
from django_pgbus.tasks.lookup import autodiscover, task_at
from django_pgbus.testing.failure_messages import check_count, described, listed, path_of
from django_pgbus.testing.matching import ExpectedCall
from django_pgbus.testing.streams import consume_stream


@dataclass(frozen=True, slots=True)
class WaitingRemoteJob:
    """
    A remote job that its relay has not sent yet. The repr omits the arguments, which may be sensitive.

    task: the task's dotted path.
    args, kwargs: the job's arguments.
    database, shard: where the job is addressed, as in `RemoteJob`.
    """

    task: str
    args: list[Any] = field(repr=False)
    kwargs: dict[str, Any] = field(repr=False)
    database: str
    shard: int


def declare_remotes() -> None:
    """
    Create the internal streams and declare the relays that `REMOTES` needs.

    Startup and `migrate` already do this for the project's settings. Call it if a test overrides `REMOTES`.
    """
    declare()
    for broker in _remote_brokers():
        Stream(stream_of(broker), per_tenant=False).ensure()


def enqueued_remotely(task: AnyTask | str | None = None) -> list[WaitingRemoteJob]:
    """
    Return the remote jobs that have not been sent yet, oldest first for each broker.

    Pass a task or its dotted path to list only the jobs of that task.
    """
    jobs = []
    for broker in _remote_brokers():
        jobs += [_job_in(entry, broker) for entry in _unsent_entries(stream_of(broker))]
    return [job for job in jobs if task is None or job.task == path_of(task)]


def assert_enqueued_remotely(
    task: AnyTask | str,
    *,
    args: Sequence[Any] | None = None,
    kwargs: Mapping[str, Any] | None = None,
    database: str | None = None,
    count: int | None = None,
) -> list[WaitingRemoteJob]:
    """
    Assert that a remote job of `task` is waiting to be sent, and return the matching jobs.

    `database` is the `ORIGIN` of the receiver. The other arguments are those of assert_enqueued().
    """
    expected_call = ExpectedCall.of(args, kwargs)
    jobs_for_database = [job for job in enqueued_remotely(task) if database in (None, job.database)]
    matching_jobs = [job for job in jobs_for_database if expected_call.matches(task_at(job.task), job.args, job.kwargs)]

    what = f"{described(task, args=args, kwargs=kwargs, database=database)} is enqueued remotely"
    check_count(what, len(matching_jobs), count, details=_describe_waiting_jobs)
    for job in matching_jobs:
        expected_call.warn_if_partial(task_at(job.task), job.args, job.kwargs)
    return matching_jobs


def assert_not_enqueued_remotely(
    task: AnyTask | str,
    *,
    args: Sequence[Any] | None = None,
    kwargs: Mapping[str, Any] | None = None,
    database: str | None = None,
) -> None:
    """Assert that no matching remote job is waiting to be sent. The arguments are those of assert_enqueued_remotely()."""
    assert_enqueued_remotely(task, args=args, kwargs=kwargs, database=database, count=0)


def run_relays(*, raise_failures: bool = True) -> list[Incoming]:
    """
    Run all relays, including those of remote jobs, and return the messages that the in-memory brokers have stored.

    `raise_failures` is as for consume_stream(). Raises ImproperlyConfigured if a relay would use a real broker.
    """
    return _run_relays_of(broker=None, raise_failures=raise_failures)


def deliver_relayed(inbox: str = "default", *, database: str | None = None, raise_failures: bool = True) -> int:
    """
    Run the relays of an inbox's broker, pass their messages to the inbox, and return the number of messages.

    The test's database plays the receiver, so the inbox's `SUBJECT` is ignored. Its allow-lists apply. Afterwards, call
    run_enqueued(), deliver_published() or consume_stream() to handle what has arrived.

    - `database`: deliver only the messages for this `ORIGIN`, and drop the others.
    - `raise_failures`: by default, a refused message is stored as a dead letter, the other messages are delivered, and
      then MessageRefused is raised. With False, it is only stored.
    """
    config = _inbox(inbox)
    # A message's subject begins with "PREFIX.ORIGIN.", where ORIGIN names the receiver.
    subject_prefix = "" if database is None else f"{get_broker(config.broker).prefix}.{database}."
    sent = _run_relays_of(config.broker, raise_failures=raise_failures)
    messages = [message for message in sent if message.subject.startswith(subject_prefix)]
    _store_in_inbox(config, messages, raise_failures=raise_failures)
    return len(messages)


def receive_message(
    body: Mapping[str, Any] | bytes, *, id: str | None = None, inbox: str = "default", raise_failures: bool = True
) -> None:
    """
    Pass one message to an inbox, as if another program had sent it.

    `id` defaults to a new one. `raise_failures` is as for deliver_relayed().
    """
    config = _inbox(inbox)
    broker_id = uuid.uuid4().hex  # A broker gives each message an id of its own, besides the one from the sender.
    message_id = broker_id if id is None else id
    encoded_body = body if isinstance(body, bytes) else json.dumps(body).encode()
    message = Incoming(message_id, config.subscription.subject, encoded_body, broker_id=broker_id)
    _store_in_inbox(config, [message], raise_failures=raise_failures)


aenqueued_remotely = sync_to_async(enqueued_remotely, thread_sensitive=True)
aassert_enqueued_remotely = sync_to_async(assert_enqueued_remotely, thread_sensitive=True)
aassert_not_enqueued_remotely = sync_to_async(assert_not_enqueued_remotely, thread_sensitive=True)
arun_relays = sync_to_async(run_relays, thread_sensitive=True)
adeliver_relayed = sync_to_async(deliver_relayed, thread_sensitive=True)
areceive_message = sync_to_async(receive_message, thread_sensitive=True)


def _describe_waiting_jobs() -> str:
    lines = [f"{job.task} for {job.database!r}" for job in enqueued_remotely()]
    return listed("Waiting:", lines, if_empty="No remote jobs are waiting.")


def _remote_brokers() -> list[str]:
    """Return the aliases of the brokers that `REMOTES` uses. Each has an internal stream of remote jobs."""
    return sorted({config.broker for config in get_config().remotes.values()})


def _unsent_entries(stream: str) -> Iterator[Entry]:
    """Yield the entries of a stream of remote jobs that lie after its relay's cursor."""
    try:
        cursor = logs_sql.COMMITTED.row(stream=logs.find(stream).id, group=GROUP)
    except StreamDoesNotExist:
        return
    position = cursor.committed if cursor else 0  # A relay that has not started has no cursor.
    while entries := Stream(stream, per_tenant=False).read(position, MAX_READ_ENTRIES):
        yield from entries
        position = entries[-1].position


def _job_in(entry: Entry, broker: str) -> WaitingRemoteJob:
    """Return an entry's job as its receiver would read it."""
    # Build the message that the relay would send, and parse it. Only its body and subject are needed, and a job's subject
    # comes from its entry, so the other arguments can be empty.
    relay = JobRelay(stream=entry.stream, group=GROUP, broker=broker)
    message = relay.message(entry, id="", subject="", headers={})
    job = cast(envelope.JobMessage, envelope.parse(message.body))
    *_, database, _, shard = message.subject.split(".")  # "PREFIX.DATABASE.jobs.SHARD"
    return WaitingRemoteJob(job.task, job.args, job.kwargs, database, int(shard))


def _run_relays_of(broker: str | None, *, raise_failures: bool) -> list[Incoming]:
    """Run the relays of one broker, or of all if `broker` is None, and return the messages that they have sent."""
    autodiscover()
    # Look up all transports first, so that nothing is sent if one of them leads to a real broker.
    relays_with_transports = []
    for relay in relays.declared():
        if broker not in (None, relay.broker):
            continue
        # An earlier test may have overridden `REMOTES` and called declare_remotes(). Its relay is still declared, but the
        # current settings no longer use it.
        if isinstance(relay, JobRelay) and relay.broker not in _remote_brokers():
            continue
        relays_with_transports.append((relay, _memory_transport(relay.broker)))

    new_messages = []
    for relay, transport in relays_with_transports:
        earlier_ids = {message.broker_id for message in transport.messages}
        consume_stream(relay.stream, relay.group, include_delayed=True, raise_failures=raise_failures)
        new_messages += [message for message in transport.messages if message.broker_id not in earlier_ids]
    return new_messages


def _memory_transport(broker: str) -> MemoryTransport:
    transport = get_transport(broker)
    if not isinstance(transport, MemoryTransport):
        raise ImproperlyConfigured(
            f"The test helpers need the in-memory transport, but the broker {broker!r} uses {type(transport).__name__}. "
            "Call them in a test, with a broker whose settings do not have USE_IN_TESTS."
        )
    return transport


def _inbox(alias: str) -> InboxConfig:
    inboxes = get_config().inboxes
    if alias not in inboxes:
        raise ImproperlyConfigured(
            f"PGBUS['INBOXES'] has no inbox {alias!r}. Configured: {', '.join(inboxes) or 'none'}. Add the receiver's "
            "inbox to the test's settings, or call run_relays() to only send."
        )
    return inboxes[alias]


def _store_in_inbox(inbox: InboxConfig, messages: Sequence[Incoming], *, raise_failures: bool) -> None:
    """
    Pass messages to an inbox. With `raise_failures`, raise MessageRefused for the first one that it refuses.

    The inbox itself reports a refusal only through a signal, so this listens to that.
    """
    refusal_reasons = []

    def record(reason: str, **kwargs: Any) -> None:
        refusal_reasons.append(reason)

    signals.message_refused.connect(record)
    try:
        receiving.store(inbox, messages)
    finally:
        signals.message_refused.disconnect(record)
    if refusal_reasons and raise_failures:
        raise MessageRefused(refusal_reasons[0])
