"""
Run the job of a stream entry that was routed into a queue, by calling the handler of the entry's group.

A group with `route_to` makes one job of each entry. The job's task is the handler's path, its topic is the group's name
(STREAM/GROUP), and its payload contains the entry. The engine loads the handler through `LOADERS`, and then runs the
job like any other.
"""

from __future__ import annotations

import inspect
from dataclasses import replace
from typing import Any

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.runtime.execution.runnable import Invocation, Runnable
from django_pgbus.storage.formats import payload
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.releases.needs import Need
from django_pgbus.streams.consumers import Consumer, consumers, definitions
from django_pgbus.streams.declarations import sensitive_keys
from django_pgbus.streams.entry import Entry
from django_pgbus.tasks.lookup import imported
from django_pgbus.tasks.masking import secrets_in
from django_pgbus.tasks.policy import Policy


class RunnableEntry(Runnable):
    """
    Adapts a stream handler so that it can run as a job. The handler's return value is not stored.

    One function may handle several groups, each with its own `@consume` options. `topic` names the group, as STREAM/GROUP.
    """

    def __init__(self, path: str, topic: str | None = None) -> None:
        self.func = imported(path, "handler of a stream")
        declared = [consumer for consumer in consumers.values() if consumer.path == path]
        if not declared or not callable(self.func):
            raise ImportError(f"{path} is not a stream handler. Was its @consume(...) decorator removed?")

        consumer = _consumer_for(topic, declared)
        if definitions.is_redefined(path):
            # Say a module gives the handlers of two groups the same name. The path then leads to the later one, so
            # take the function that this group was declared with.
            self.func = consumer.decorated().func

        self.is_async = inspect.iscoroutinefunction(self.func)
        self.policy = Policy(
            max_attempts=consumer.attempts,
            backoff=consumer.backoff,
            timeout=consumer.timeout,
            sensitive=consumer.sensitive,
            readable=consumer.readable,
            transactional=consumer.transactional,
        )

        # `route_to` excludes `batch_size` and `transactional`, but the group's declaration may have changed since the
        # job was enqueued. So both are honoured, here and in the policy above.
        self._takes_list = consumer.batch_size is not None
        self._group_name = consumer.name

        # The engine loads a handler without a topic, and then asks `for_topic()` for the variant that fits each job.
        self._by_topic: dict[str, RunnableEntry] = {}
        if topic is None:
            self._by_topic = {group.name: RunnableEntry(path, group.name) for group in declared}

    def for_topic(self, topic: str) -> Runnable:
        """
        Return the handler with the `@consume` options of the group that routed the job (`topic` is STREAM/GROUP).

        If that group was renamed or removed, return this object, which has the options of another group of the handler.
        """
        return self._by_topic.get(topic, self)

    def open(self, invocation: Invocation, worker: str) -> None:
        """Decode the stream entry stored in the job, and make it the handler's argument."""
        invocation.result_or_event = entry_in(invocation.delivery)
        if self._takes_list:  # The group has been given a `batch_size` since it routed this entry.
            invocation.args = ([invocation.result_or_event],)
        else:
            invocation.args = (invocation.result_or_event,)

    def missing_code(self, invocation: Invocation, error: BaseException | None) -> Need | None:
        """Return the job's group if this code lacks it, because another release may have the options that apply."""
        topic = invocation.delivery.topic

        # `for_topic()` has returned another group's variant only if this code does not declare the job's group.
        if not topic or topic == self._group_name:
            return None

        # Say a newer release has added a group to this handler, and has routed this job. The job should wait for a
        # worker of that release. But if no release declares the group, it runs here, with another group's options.
        return Need("group", topic, only_if_declared=True)

    def sensitive_names(self, delivery: Delivery) -> tuple[str, ...]:
        """The group's own keys count even if it now reads another stream than the job's."""
        stream, _, _ = (delivery.topic or "").partition("/")
        return (*self.policy.sensitive, *sensitive_keys(stream))

    def secret_arguments(self, invocation: Invocation) -> list[Any]:
        """Return the values of the entry's sensitive keys."""
        if invocation.result_or_event is None:  # `open()` has stored the entry there, unless it failed.
            return []
        stored = entry_in(invocation.delivery).payload  # Decode again: the handler may have modified the payload.
        return secrets_in(stored, self.sensitive_names(invocation.delivery), self.policy.readable)


def _consumer_for(topic: str | None, declared: list[Consumer]) -> Consumer:
    """Return the `@consume` options for the jobs of the group `topic`, given all declarations of their handler."""
    for consumer in declared:
        if consumer.name == topic:
            return consumer

    # The group is not given, or was renamed or removed. Borrow the options of another group, preferably one that also
    # routes its entries. Any of the groups may be the renamed one, so mask each payload key that one of them masks.
    routing = [consumer for consumer in declared if consumer.route_to is not None]
    fallback = routing[0] if routing else declared[0]
    keys = dict.fromkeys(key for consumer in declared for key in consumer.sensitive)
    return replace(fallback, sensitive=tuple(keys))


def entry_in(delivery: Delivery) -> Entry:
    """Return the stream entry stored in a routed job, or raise InvalidPayload."""
    assert delivery.topic is not None
    match payload.decode_value(delivery.payload):
        case {"position": int(position), "at": int(appended_at), "payload": body}:
            stream, _, _ = delivery.topic.partition("/")
            # `appended_at` is in microseconds since 1970. The job's attempts are those of the entry.
            return Entry(stream, position, body, appended_at, delivery.attempts)
    raise InvalidPayload(
        'The job of a routed entry must have a payload of the form {"position": ..., "at": ..., "payload": ...}.'
    )


def _load(name: str) -> RunnableEntry:
    """Load a handler by its path, or by its group ("STREAM/GROUP") if the function has been renamed."""
    stream, _, group = name.partition("/")
    consumer = consumers.get((stream, group))  # This is None if `name` is a path.
    return RunnableEntry(consumer.path if consumer else name)


# The engine looks here for the function that loads the code of a job of the kind "entry".
LOADERS = {"entry": _load}
