"""
The check of `pgbus_doctor` for brokers, and for the relays and inboxes that use them.

This is the only diagnostic that contacts a broker. It asks only about streams and subscriptions that exist, because
`Transport.status()` creates missing ones. A subscription is an inbox's position in the broker's stream.

In a `BrokerStatus`, a limit of None means unlimited.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final, NamedTuple

from django_pgbus.brokers import stats
from django_pgbus.brokers.config import BrokerConfig, BrokerSubscription, get_config
from django_pgbus.brokers.transports import BrokerStatus, Transport, get_transport
from django_pgbus.conf import get_settings
from django_pgbus.exceptions import BrokerUnavailable
from django_pgbus.operations.reporting.health import age
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade

SUBJECT: Final = "brokers"
MAX_TIMEOUT_SECONDS: Final = 5.0
MIN_REPLICAS: Final = 3  # the smallest number that keeps a quorum when one server fails
MAX_CHECKED_SUBSCRIPTIONS: Final = 100
WARNING_SHARE_OF_LIMIT: Final = 0.8
REMEDY_FOR_DELETED: Final = (
    "The number includes messages for other databases, so nothing may be missing. If something is, rewind the sending "
    "relays. The inbox skips the messages that it already has."
)
REMEDY_FOR_LOST: Final = (
    "Rewind the sending relays to before the loss. The inbox skips the messages that it already has."
)
REMEDY_FOR_EXPIRING: Final = "Start the inbox's workers, or raise the limit with `nats stream edit`."


def check() -> Findings:
    """Check every broker and relay. What workers have recorded about an inbox is a problem of `pgbus status`."""
    if not get_settings().BROKERS:
        yield Finding(Grade.OK, SUBJECT, "none configured")
        return
    for broker in get_config().brokers.values():
        yield from _broker_findings(broker)
    yield from _relayed_stream_findings()


def _warn(text: str, remedy: str, where: str) -> Finding:
    return Finding(Grade.WARN, SUBJECT, text, remedy, where=where)


def _fail(text: str, remedy: str, where: str) -> Finding:
    return Finding(Grade.FAIL, SUBJECT, text, remedy, where=where)


# --- what the broker reports ----------------------------------------------------------------------------


def _broker_findings(broker: BrokerConfig) -> Findings:
    alias = broker.alias
    try:
        with _transport(broker) as transport:
            yield from _examine(broker, transport)
    except BrokerUnavailable as error:
        yield _fail(
            f"broker {alias!r} is unavailable: {broker.without_credentials(str(error), mask='***')}",
            "Check SERVERS, the credentials, and that a majority of the servers is running. Relays wait until then.",
            where=alias,
        )
    except NotImplementedError:  # A project's own transport need not list its subscriptions.
        yield _warn(f"broker {alias!r} was not checked", "Implement subscriptions() in its transport.", where=alias)
    except Exception as error:  # The message of an unexpected error could contain a credential.
        yield _fail(
            f"broker {alias!r} could not be checked ({type(error).__name__})", "Check its TRANSPORT.", where=alias
        )


@contextmanager
def _transport(broker: BrokerConfig) -> Iterator[Transport]:
    """Yield a transport that waits at most `MAX_TIMEOUT_SECONDS` for each answer."""
    shared_transport = get_transport(broker.alias)
    # A transport's timeout comes from its configuration, so a shorter one needs a temporary transport of its own.
    if broker.timeout <= MAX_TIMEOUT_SECONDS:
        yield shared_transport
    else:
        transport_class = type(shared_transport)
        with closing(transport_class(replace(broker, timeout=MAX_TIMEOUT_SECONDS))) as own_transport:
            yield own_transport


def _examine(broker: BrokerConfig, transport: Transport) -> Findings:
    subscriptions = transport.subscriptions()
    if subscriptions is None:
        yield _warn(
            f"broker {broker.alias!r} answers, but has no stream {broker.stream!r} yet",
            "Start a worker. The first relay or inbox that uses the broker creates the stream. If it existed "
            "before, its unread messages are lost: rewind the sending relays.",
            where=broker.alias,
        )
        return

    status = transport.status()
    findings = [
        *_too_few_replicas(broker, status),
        *_lossy_options(broker, status),
        *_size_limit_findings(broker, status),
        *_short_id_retention(broker, status),
        *_subscription_findings(broker, transport, subscriptions),
    ]
    yield from findings
    if not findings:
        kept = "forever" if status.max_age is None else f"for {age(status.max_age)}"
        text = f"broker {broker.alias!r} has {status.replicas} replicas and {status.messages:,} message(s), kept {kept}"
        yield Finding(Grade.OK, SUBJECT, text, where=broker.alias)


def _subscription_findings(
    broker: BrokerConfig, transport: Transport, subscriptions: Sequence[BrokerSubscription]
) -> Findings:
    """Report messages of this project that no inbox reads, and the backlogs of the inboxes that concern this project."""
    # How far each of our inboxes has recorded that it has read the broker's stream, by the name of its subscription.
    own_read_positions = {
        inbox.config.subscription.name: inbox.read_sequence
        for inbox in stats.inboxes()
        if inbox.config.broker == broker.alias
    }
    subjects_by_target = _subjects_by_target(broker)
    for target, subjects in subjects_by_target.items():
        if not all(_is_subscribed(subject, subscriptions) for subject in subjects):
            yield _warn(
                f"no inbox on broker {broker.alias!r} reads the messages for {target!r}",
                "Check the name against the receiving project's ORIGIN, and start a worker with an inbox there. "
                "The broker deletes unread messages at its retention limits.",
                where=target,
            )

    # Other projects may share the broker. Look only at our own inboxes, and at those that read what we send.
    sent_subjects = [subject for subjects in subjects_by_target.values() for subject in subjects]
    relevant_subscriptions = [
        subscription
        for subscription in subscriptions
        if subscription.name in own_read_positions or any(subscription.takes(subject) for subject in sent_subjects)
    ]
    for subscription in relevant_subscriptions[:MAX_CHECKED_SUBSCRIPTIONS]:
        # A deleted message is not missed if the inbox had already read past it.
        status = transport.status(subscription).since(own_read_positions.get(subscription.name, 0))
        yield from _backlog_findings(subscription, status)


def _is_subscribed(subject: str, subscriptions: Sequence[BrokerSubscription]) -> bool:
    return any(subscription.takes(subject) for subscription in subscriptions)


def _subjects_by_target(broker: BrokerConfig) -> dict[str, list[str]]:
    """
    Return the subjects that this project sends to on this broker, grouped by the name of the receiving database.

    A relay that names no receiver in `to` is listed under its subject instead.
    """
    subjects: dict[str, list[str]] = {}
    for remote in get_config().remotes.values():
        if remote.broker == broker.alias:
            for shard, database in enumerate(remote.owners):  # A remote job goes to the database that owns its shard.
                subjects.setdefault(database, []).append(f"{broker.prefix}.{database}.jobs.{shard}")
    for relay in stats.declared_relays():
        # A relay that computes the subject of each entry has no default one, and cannot be checked.
        if relay.broker == broker.alias and (subject := relay.default_subject()):
            subjects.setdefault(relay.to or subject, []).append(subject)
    return subjects


def _too_few_replicas(broker: BrokerConfig, status: BrokerStatus) -> Findings:
    expected_replicas = max(MIN_REPLICAS, broker.replicas)
    if status.replicas < expected_replicas:
        yield _warn(
            f"the stream of broker {broker.alias!r} has {status.replicas} replica(s); "
            f"expected at least {expected_replicas}",
            f"With fewer than {MIN_REPLICAS}, one failed server stops the stream or loses messages. Raise the number with "
            "`nats stream edit --replicas`: REPLICAS applies only when the stream is created.",
            where=broker.alias,
        )


def _lossy_options(broker: BrokerConfig, status: BrokerStatus) -> Findings:
    """Report stream options that delete messages whether or not an inbox has read them."""
    alias = broker.alias
    if status.needs_subscription:
        yield _warn(
            f"broker {alias!r} deletes a message at once if no inbox has subscribed to it yet",
            "Use a stream with the retention policy 'limits' instead of 'interest'.",
            where=alias,
        )
    # `status.max_age` is the stream's real limit. `broker.max_age` is the MAX_AGE setting, in which 0 means forever.
    if status.max_age is not None and (not broker.max_age or status.max_age < broker.max_age):
        yield _warn(
            f"broker {alias!r} deletes messages after {age(status.max_age)}, read or not, which is sooner than MAX_AGE",
            "Raise the limit with `nats stream edit --max-age`: MAX_AGE applies only when the stream is created.",
            where=alias,
        )
    if status.is_volatile:
        yield _warn(
            f"broker {alias!r} confirms messages that are only in memory, so a restart can lose them",
            "Use a stream with file storage and the default persist mode.",
            where=alias,
        )
    if status.max_messages_per_subject:
        yield _warn(
            f"broker {alias!r} deletes its oldest messages, read or not, above {status.max_messages_per_subject:,} "
            "per subject, and inboxes cannot notice that",
            "Remove the limit with `nats stream edit --max-msgs-per-subject=-1`.",
            where=alias,
        )


class SizeLimit(NamedTuple):
    """A limit on the size of the broker's stream."""

    unit: str
    used: int
    allowed: int | None


def _size_limit_findings(broker: BrokerConfig, status: BrokerStatus) -> Findings:
    """Report a size limit at which the stream deletes old messages, or one at which it will soon refuse new ones."""
    alias = broker.alias
    limits = [
        SizeLimit("messages", used=status.messages, allowed=status.max_messages),
        SizeLimit("bytes", used=status.bytes, allowed=status.max_bytes),
    ]
    for limit in limits:
        if limit.allowed is None:
            continue
        if status.discards_old:
            yield _warn(
                f"broker {alias!r} deletes its oldest messages, read or not, above {limit.allowed:,} {limit.unit} "
                f"(now {limit.used:,})",
                "Remove the limit, or run `nats stream edit --discard new`, so that relays wait while the stream is full.",
                where=alias,
            )
        elif limit.used >= WARNING_SHARE_OF_LIMIT * limit.allowed:
            yield _warn(
                f"broker {alias!r} holds {limit.used:,} of at most {limit.allowed:,} {limit.unit}; relays wait while it is "
                "full",
                "Raise the limit or lower the maximum age with `nats stream edit`.",
                where=alias,
            )


def _short_id_retention(broker: BrokerConfig, status: BrokerStatus) -> Findings:
    """Warn if the inboxes forget the id of a message while the broker could still deliver it again."""
    config = get_config()
    has_inbox = any(inbox.broker == broker.alias for inbox in config.inboxes.values())
    if has_inbox and (status.max_age is None or config.inbox_retention < status.max_age):
        kept = "without an age limit" if status.max_age is None else f"for {age(status.max_age)}"
        yield _warn(
            f"INBOX_RETENTION is {age(config.inbox_retention)}, but broker {broker.alias!r} keeps messages {kept}",
            "Keep ids longer than messages. Otherwise, a message that is delivered again can run twice.",
            where="INBOX_RETENTION",
        )


def _backlog_findings(subscription: BrokerSubscription, status: BrokerStatus) -> Findings:
    """Report an inbox that will skip messages, may have missed some, or may soon miss some."""
    name = subscription.name
    unread_messages = (status.pending or 0) + (status.unacknowledged or 0)
    if status.is_ahead:
        yield _fail(
            f"inbox {name!r} is ahead of the broker's stream, which has lost messages, and would skip new ones",
            f"Start the inbox's workers, which correct its position. {REMEDY_FOR_LOST}",
            where=name,
        )
    # If a worker is waiting for this inbox's next message, it records the loss in its own database, where it is reported.
    elif status.dropped_unread and not status.is_waiting:
        yield _warn(
            f"the broker may have deleted up to {status.dropped_unread:,} message(s) that inbox {name!r} had not read",
            REMEDY_FOR_DELETED,
            where=name,
        )
    elif unread_messages and _oldest_is_unread(status) and _is_nearly_expired(status):
        yield _warn(
            f"inbox {name!r} has {unread_messages:,} unread message(s), and the oldest may expire soon",
            REMEDY_FOR_EXPIRING,
            where=name,
        )


def _oldest_is_unread(status: BrokerStatus) -> bool:
    """
    Return whether the inbox may still need a message from the oldest fifth of those that the broker stores.

    Messages are numbered from `first_sequence`. The inbox needs none up to its `acknowledged_floor`.
    """
    end_of_oldest_fifth = status.first_sequence + (1 - WARNING_SHARE_OF_LIMIT) * status.messages
    return (status.acknowledged_floor or 0) < end_of_oldest_fifth


def _is_nearly_expired(status: BrokerStatus) -> bool:
    if status.max_age is None or status.first_stored_at is None:
        return False
    age_of_oldest = datetime.now(UTC) - status.first_stored_at
    return age_of_oldest.total_seconds() >= WARNING_SHARE_OF_LIMIT * status.max_age


# --- what the database reports --------------------------------------------------------------------------


def _relayed_stream_findings() -> Findings:
    """Warn if a relayed stream keeps entries for longer than the receivers remember their ids."""
    # Use this project's INBOX_RETENTION, since the receivers' setting cannot be read from here.
    id_retention = get_config().inbox_retention
    streams_by_name = {relay_stats.relay.stream: relay_stats.stream for relay_stats in stats.relays()}
    for name, stream in streams_by_name.items():
        if stream is None:  # It does not exist in the database.
            continue
        if stream.retention is None or stream.retention.total_seconds() > id_retention:
            kept = "forever" if stream.retention is None else f"for {age(stream.retention.total_seconds())}"
            yield _warn(
                f"the relayed stream {name!r} keeps entries {kept}, but INBOX_RETENTION is {age(id_retention)}",
                "A relay that is rewound further than the receivers' INBOX_RETENTION repeats effects there. Shorten the "
                "stream's retention, or raise INBOX_RETENTION in every database.",
                where=name,
            )
