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
from django_pgbus.testing.formatting import check_count, described, listed, path_of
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
        Stream(stream_of(broker)).ensure()


def enqueued_remotely(task: AnyTask | str | None = None) -> list[WaitingRemoteJob]:
    """
    Return the remote jobs that have not been sent yet, oldest first for each broker.

    Pass a task or its dotted path to list only the jobs of that task.
    """
    jobs = [_job(broker, entry) for broker in _remote_brokers() for entry in _unsent_entries(stream_of(broker))]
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
    call = ExpectedCall.of(args, kwargs)
    addressed = [job for job in enqueued_remotely(task) if database in (None, job.database)]
    found = [job for job in addressed if call.matches(task_at(job.task), job.args, job.kwargs)]
    what = f"{described(task, args=args, kwargs=kwargs, database=database)} is enqueued remotely"
    check_count(what, len(found), count, _waiting)
    for job in found:
        call.warn_if_partial(task_at(job.task), job.args, job.kwargs)
    return found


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
    return _relayed(None, raise_failures=raise_failures)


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
    start = "" if database is None else f"{get_broker(config.broker).prefix}.{database}."
    sent = _relayed(config.broker, raise_failures=raise_failures)
    messages = [message for message in sent if message.subject.startswith(start)]
    _store(config, messages, raise_failures=raise_failures)
    return len(messages)


def receive_message(
    body: Mapping[str, Any] | bytes, *, id: str | None = None, inbox: str = "default", raise_failures: bool = True
) -> None:
    """
    Pass one message to an inbox, as if another program had sent it.

    `id` defaults to a new one. `raise_failures` is as for deliver_relayed().
    """
    config, new_id = _inbox(inbox), uuid.uuid4().hex
    encoded = body if isinstance(body, bytes) else json.dumps(body).encode()
    message = Incoming(new_id if id is None else id, config.subscription.subject, encoded, broker_id=new_id)
    _store(config, [message], raise_failures=raise_failures)


aenqueued_remotely = sync_to_async(enqueued_remotely, thread_sensitive=True)
aassert_enqueued_remotely = sync_to_async(assert_enqueued_remotely, thread_sensitive=True)
aassert_not_enqueued_remotely = sync_to_async(assert_not_enqueued_remotely, thread_sensitive=True)
arun_relays = sync_to_async(run_relays, thread_sensitive=True)
adeliver_relayed = sync_to_async(deliver_relayed, thread_sensitive=True)
areceive_message = sync_to_async(receive_message, thread_sensitive=True)


def _waiting() -> str:
    lines = [f"{job.task} for {job.database!r}" for job in enqueued_remotely()]
    return listed("Waiting:", lines, "No remote jobs are waiting.")


def _remote_brokers() -> list[str]:
    return sorted({config.broker for config in get_config().remotes.values()})


def _unsent_entries(stream: str) -> Iterator[Entry]:
    try:
        found = logs_sql.COMMITTED.row(stream=logs.find(stream).id, group=GROUP)
    except StreamDoesNotExist:
        return
    after = found.committed if found else 0
    while entries := Stream(stream).read(after, MAX_READ_ENTRIES):
        yield from entries
        after = entries[-1].position


def _job(broker: str, entry: Entry) -> WaitingRemoteJob:
    """Return an entry's job as its receiver would read it."""
    message = JobRelay(stream=entry.stream, group=GROUP, broker=broker).message(entry, "", "", {})
    job = cast(envelope.JobMessage, envelope.parse(message.body))
    *_, database, _, shard = message.subject.split(".")
    return WaitingRemoteJob(job.task, job.args, job.kwargs, database, int(shard))


def _relayed(broker: str | None, *, raise_failures: bool) -> list[Incoming]:
    """Run the relays of one broker, or of all, and return the new messages."""
    autodiscover()
    chosen = [
        (relay, _memory_transport(relay.broker))
        for relay in relays.declared()
        # A relay that declare_remotes() declared in an earlier test outlives that test's settings.
        if broker in (None, relay.broker) and (not isinstance(relay, JobRelay) or relay.broker in _remote_brokers())
    ]
    sent = []
    for relay, transport in chosen:
        before = {message.broker_id for message in transport.messages}
        consume_stream(relay.stream, relay.group, include_delayed=True, raise_failures=raise_failures)
        sent += [message for message in transport.messages if message.broker_id not in before]
    return sent


def _memory_transport(broker: str) -> MemoryTransport:
    if not isinstance(transport := get_transport(broker), MemoryTransport):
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


def _store(inbox: InboxConfig, messages: Sequence[Incoming], *, raise_failures: bool) -> None:
    reasons = []

    def record(reason: str, **kwargs: Any) -> None:
        reasons.append(reason)

    signals.message_refused.connect(record)
    try:
        receiving.store(inbox, messages)
    finally:
        signals.message_refused.disconnect(record)
    if reasons and raise_failures:
        raise MessageRefused(reasons[0])
