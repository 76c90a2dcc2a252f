"""
The reading side of the `pgbus://` transport, with which `celery.contrib.migrate` moves waiting jobs to another broker.

A job is deleted in a transaction that stays open while the consumer has its message, and commits only if the consumer has
acknowledged it. No worker can claim the job meanwhile, and it is back as soon as the consumer fails or is killed.

Here, a consumer is kombu's. It reads either jobs or a ".pidbox" queue, which has the replies to Celery's control commands.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterator
from datetime import timedelta
from typing import Any, Final
from uuid import uuid4

from django.db import transaction
from kombu import compression
from kombu.transport import virtual
from kombu.utils import json as typed_json

from django_pgbus.conf import database
from django_pgbus.contrib.celery import moving, payloads, sending
from django_pgbus.contrib.celery import receiving_sql as sql
from django_pgbus.storage.formats import payload as arguments
from django_pgbus.storage.jobs.end import end
from django_pgbus.storage.jobs.outcomes import EndedJob
from django_pgbus.tasks.lookup import import_task

IDS_PER_PAGE: Final = 1_000
SAME_TIME: Final = timedelta(seconds=1)  # A retry is stored with a delay, so its two times differ slightly.


class Channel(virtual.Channel):  # type: ignore[misc]
    """Delivers waiting Celery jobs to consumers that acknowledge them in their callbacks."""

    do_restore = False  # The rollback has already restored the job.

    def __init__(self, connection: Any, **kwargs: Any) -> None:
        super().__init__(connection, **kwargs)
        # The consumers of jobs by their tag: the queue, and whether acks are implied
        self.readers: dict[str, tuple[str, bool]] = {}
        self._scan: Iterator[tuple[int, str, bool]] = iter(())
        self._declined_ids: set[int] = set()  # the jobs that stay, which are not offered again
        self._is_native: dict[str, bool] = {}
        self._open_tag: str | None = None  # the tag of the message whose transaction is open
        self._is_consumed = False
        moving.run_and_exit_if_celery_migrate()

    def basic_consume(self, queue: str, no_ack: bool, callback: Any, consumer_tag: str, **kwargs: Any) -> None:  # noqa: FBT001
        """Start a consumer. kombu need not track the messages of jobs, so it is told that they need no ack."""
        reads_jobs = not queue.endswith(".pidbox")
        if reads_jobs:
            self.readers[consumer_tag] = (queue, no_ack)
        super().basic_consume(queue, no_ack or reads_jobs, callback, consumer_tag, **kwargs)

    def basic_cancel(self, consumer_tag: str) -> None:
        """Stop a consumer. The next reader starts a new scan, and is offered the jobs that this one has left."""
        if self.readers.pop(consumer_tag, None):
            self._scan = iter(())
            self._declined_ids = set()
        super().basic_cancel(consumer_tag)

    def basic_get(self, queue: str, *args: Any, **kwargs: Any) -> Any:
        """Refuse to return a job, whose transaction would have to outlast the call."""
        if not queue.endswith(".pidbox"):
            raise NotImplementedError(
                "The pgbus broker delivers jobs only to a consumer's callback. Use kombu.Consumer."
            )
        return super().basic_get(queue, *args, **kwargs)

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:  # noqa: FBT001, FBT002
        """Let the deletion of the job commit. The tag of a job starts with "job:", and any other is a reply's."""
        if delivery_tag == self._open_tag:
            self._is_consumed = True
        elif delivery_tag.startswith("job:"):
            raise NotImplementedError(
                "A pgbus job must be acknowledged before the consumer's callback returns. This one is still in its queue."
            )
        else:
            super().basic_ack(delivery_tag, multiple)

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:  # noqa: FBT001, FBT002
        """Leave the job in its queue, even without `requeue`."""
        if not delivery_tag.startswith("job:"):
            super().basic_reject(delivery_tag, requeue)

    def drain_events(self, timeout: float | None = None, callback: Any = None) -> Any:
        """Deliver one job, or else a reply to a control command."""
        # Jobs can appear behind a scan, so the queues are empty only if a new scan finds nothing either.
        if self.readers:
            for scan in (self._scan, self._new_scan()):
                self._scan = scan
                if any(self._offer(id, queue, no_ack=no_ack) for id, queue, no_ack in scan):
                    return None
        return super().drain_events(timeout, callback)

    def _new_scan(self) -> Iterator[tuple[int, str, bool]]:
        """Yield the id of each job that a reader may be offered, oldest first, with that reader's queue and `no_ack`."""
        readers = {sending.queue_name(queue): (queue, no_ack) for queue, no_ack in self.readers.values()}
        last_id = 0
        while page := sql.NEXT_JOBS.rows(after=last_id, limit=IDS_PER_PAGE):
            for job in page:
                if job.may_leave and job.queue in readers and job.id not in self._declined_ids:
                    yield (job.id, *readers[job.queue])
            last_id = page[-1].id

    def _offer(self, id: int, queue: str, *, no_ack: bool) -> bool:
        """Deliver a job if it may leave, and return whether it was delivered."""
        error = None
        with transaction.atomic(using=database()):
            if (job := sql.TAKE.row(id=id, queue=sending.queue_name(queue))) is None:
                return False
            self._is_consumed = False
            if message := self._message_if_movable(id, job, queue):
                # Free the slots and keys of the deleted job. This precedes the delivery, so that only the commit can fail
                # after it. The job is not archived, so nothing reports it as revoked.
                end([EndedJob(id, "discarded", constrained=True, parked_for=job.waits_for)])
                self._open_tag = message["properties"]["delivery_tag"]
                try:
                    # kombu calls the consumer's callback before this returns.
                    # Test: test_moving.py::test_celerys_functions_read_jobs
                    self.connection.on_message_ready(self, message, queue)
                    self._is_consumed |= no_ack
                except BaseException as raised:  # Celery stops by raising, also after an ack.
                    error = raised
                self._open_tag = None
            if not self._is_consumed:
                transaction.set_rollback(True, using=database())
                self._declined_ids.add(id)
        if error:
            raise error
        return message is not None

    def _message_if_movable(self, id: int, job: Any, queue: str) -> dict[str, Any] | None:
        """Return a job's message, or None if a Celery worker would drop it, or would run what must not run."""
        if job.task not in self._is_native:
            self._is_native[job.task] = _is_native_task(job.task)
        if self._is_native[job.task]:
            return None
        try:
            envelope = payloads.envelope(job.payload)
            message = _message(job, envelope, queue)
            # Another broker would not know that a later task of the job's canvas is revoked.
            ids = [
                str(message["headers"]["id"]),
                *re.findall(r'"task_id": "([^"]+)"', json.dumps(envelope.get("embed"))),
            ]
        except (ValueError, LookupError, TypeError):  # A worker makes the damaged job a dead letter.
            return None
        return None if sql.IS_REVOKED_OR_STARTED.tuples(id=id, task_ids=ids) == [(True,)] else message


class Transport(virtual.Transport):  # type: ignore[misc]
    """Waits for jobs, but not for the replies to a control command."""

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:
        """Deliver the next message. All replies exist as soon as their command has been published."""
        super().drain_events(connection, timeout=timeout if any(channel.readers for channel in self.channels) else 0)


def _is_native_task(name: str) -> bool:
    try:
        import_task(name)
    except ImportError:
        return False
    return True


def _message(job: Any, envelope: dict[str, Any], queue: str) -> dict[str, Any]:
    """Return the kombu message of a job, without deserialising a body that is not JSON."""
    headers, properties = typed_json.loads(json.dumps([envelope["headers"], envelope["properties"]]))
    if "body" in envelope:
        body = base64.b64decode(envelope["body"])
    else:
        body = typed_json.dumps([*arguments.decode(job.payload), envelope["embed"]]).encode()
        if method := headers.get("compression"):
            body, _ = compression.compress(body, method)
    # The job's time counts. It differs from the message's after a snooze, a crash or an operator's "run now".
    if job.due_at and job.due_at > job.now:
        if abs((payloads.time_in(headers, "eta") or job.now) - job.due_at) > SAME_TIME:
            headers["eta"] = job.due_at.isoformat()
    elif (payloads.time_in(headers, "eta") or job.now) > job.now:
        headers["eta"] = None
    properties.pop("expiration", None)  # It would count from now. The header "expires" has the deadline.
    # The job has been routed. Its exchange may be unknown to the other broker, or copy the message to several queues.
    properties |= {"delivery_info": {"exchange": "", "routing_key": queue}, "delivery_tag": f"job:{uuid4()}"}
    content_fields = {name: envelope[name] for name in ("content-type", "content-encoding")}
    return content_fields | {"body": body, "headers": headers, "properties": properties}
