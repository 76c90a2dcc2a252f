"""Run the job of a stream entry that was routed into a queue, by calling the handler of the entry's group."""

from __future__ import annotations

import inspect
from dataclasses import replace

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.execution.runnable import Call, Runnable
from django_pgbus.formats import payload
from django_pgbus.queues.message import Delivery
from django_pgbus.releases.needs import Need
from django_pgbus.streams.consumers import Consumer, consumers, definitions
from django_pgbus.streams.entry import Entry
from django_pgbus.tasks.lookup import imported
from django_pgbus.tasks.masking import secrets_in, without
from django_pgbus.tasks.policy import Policy


class RunnableEntry(Runnable):
    """
    Adapts a stream handler so that it can run as a job. The handler's return value is not stored.

    One function may handle several groups, each with its own `@consume` options. `topic` names the group, as STREAM/GROUP.
    """

    def __init__(self, path: str, topic: str | None = None) -> None:
        self.func = imported(path, "handler of a stream")
        found = [consumer for consumer in consumers.values() if consumer.path == path]
        if not found or not callable(self.func):
            raise ImportError(f"{path} is not a stream handler. Was its @consume(...) decorator removed?")
        consumer = next((one for one in found if one.name == topic), None) or _fallback_consumer(found)
        if definitions.is_redefined(path):  # The function at the path may be that of another group.
            self.func = consumer.decorated().func
        self.is_async = inspect.iscoroutinefunction(self.func)
        self.policy = Policy(
            max_attempts=consumer.attempts,
            backoff=consumer.backoff,
            timeout=consumer.timeout,
            sensitive=consumer.sensitive,
            transactional=consumer.transactional,
        )
        # Whether the handler expects a list. `route_to` excludes `batch_size` and `transactional`, but the group's
        # declaration may have changed since the job was enqueued.
        self._takes_list = consumer.batch_size is not None
        self._group = consumer.name
        self._by_topic = {one.name: RunnableEntry(path, one.name) for one in found} if topic is None else {}

    def for_topic(self, topic: str) -> Runnable:
        """Return the handler with the `@consume` options of the group that routed the job (`topic` is STREAM/GROUP)."""
        return self._by_topic.get(topic, self)

    def open(self, call: Call, worker: str) -> None:
        """Decode the stream entry stored in the job, and make it the handler's argument."""
        call.result_or_event = entry_in(call.delivery)
        call.args = ([call.result_or_event] if self._takes_list else call.result_or_event,)

    def missing_code(self, call: Call, error: BaseException | None) -> Need | None:
        """Return the job's group if this code lacks it, because another release may have the options that apply."""
        topic = call.delivery.topic
        return Need("group", topic, only_if_declared=True) if topic and topic != self._group else None

    def scrubbed(self, text: str, call: Call) -> str:
        """Return `text` with the entry's sensitive values masked."""
        if call.result_or_event is None or not self.policy.sensitive:
            return text
        stored = entry_in(call.delivery).payload  # Decode again: the handler may have modified the payload.
        return without(text, secrets_in(stored, self.policy.sensitive))


def _fallback_consumer(found: list[Consumer]) -> Consumer:
    """
    Return the `@consume` options to use for jobs whose consumer group was renamed or removed.

    The result treats a payload key as sensitive if any consumer in `found` does.
    """
    consumer = min(found, key=lambda one: one.route_to is None)
    return replace(consumer, sensitive=tuple(dict.fromkeys(key for one in found for key in one.sensitive)))


def entry_in(delivery: Delivery) -> Entry:
    """Return the stream entry stored in a routed job, or raise InvalidPayload."""
    assert delivery.topic is not None
    match payload.decode_value(delivery.payload):
        case {"position": int(position), "at": int(at), "payload": body}:
            return Entry(delivery.topic.partition("/")[0], position, body, at, delivery.attempts)
    raise InvalidPayload(
        'The job of a routed entry must have a payload of the form {"position": ..., "at": ..., "payload": ...}.'
    )


def _load(name: str) -> RunnableEntry:
    """Load a handler by its path, or by its group ("STREAM/GROUP") if the function has been renamed."""
    stream, _, group = name.partition("/")
    consumer = consumers.get((stream, group))
    return RunnableEntry(consumer.path if consumer else name)


LOADERS = {"entry": _load}
