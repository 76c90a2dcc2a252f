"""The backlog of the relay benchmark."""

from __future__ import annotations

from tools.benchmarks.project.driver import CHUNK, work

# isort: split
from django.db import connection

from django_pgbus import remote
from django_pgbus.brokers import envelope, relays
from django_pgbus.brokers.config import get_config
from django_pgbus.streams import groups
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.stream import Stream
from tools.benchmarks.payload import ARGUMENTS
from tools.benchmarks.project import tasks

__all__ = ["fill", "work"]


def fill(count: int) -> None:
    """Enqueue remote jobs, and copy the messages that the relay will make of them for the bare publisher."""
    for start in range(0, count, CHUNK):
        remote(tasks.noop, to="bench").enqueue_many([((), ARGUMENTS)] * min(CHUNK, count - start))
    groups.declare(consumers.values())
    (relay,) = relays.declared()
    stream, origin = Stream(relay.stream), get_config().origin
    with connection.cursor() as cursor:
        cursor.execute("CREATE TABLE bare_messages (position bigserial, id text PRIMARY KEY, body json)")
        cursor.execute("CREATE TABLE bare_outbox (number bigserial, id text, subject text, body bytea)")
        after = 0
        while entries := stream.read(after=after, limit=CHUNK):
            with cursor.copy("COPY bare_outbox (id, subject, body) FROM STDIN") as copy:
                for entry in entries:
                    id = envelope.message_id(origin, relay.stream, relay.group, entry.position, entry._at)
                    message = relay.message(entry, id, "", {})
                    copy.write_row((message.id, message.subject, message.body))
            after = entries[-1].position
