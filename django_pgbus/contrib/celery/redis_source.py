"""
Read messages from Celery's Redis broker without ever holding their only copy.

kombu pops a message and only then records it as unacknowledged, so a process that is killed in between loses it. Here one
command moves it to a second list, where it stays until the other broker has it.

This relies on kombu's keys: one list for each queue and priority, a set of bindings for each exchange, and a hash of the
messages that workers hold. Test: test_moving.py::test_messages_go_there_and_back_unchanged
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Any, Final
from urllib.parse import quote

from kombu.utils import json as typed_json

MOVING_PREFIX: Final = "pgbus.moving."  # the lists of messages that are being moved
ABANDONED_SECONDS: Final = 1.0  # A running command removes its message from the moving list much sooner.


class RedisSource:
    """The queues of one Redis database, with the key names of a kombu channel."""

    def __init__(self, channel: Any) -> None:
        from redis import Redis

        self.channel = channel
        self.prefix = channel.global_keyprefix
        self.client: Any = Redis(connection_pool=channel.pool)  # kombu's client adds the prefix only to some commands.

    def recover(self, queues: list[str]) -> None:
        """Requeue the messages of a killed `celery migrate`, and those whose visibility timeout has passed."""
        self.channel.qos.restore_visible(num=-1, interval=1)  # By default, kombu restores ten, on every tenth call.
        lists = [pair for queue in queues for pair in self._lists(queue)]
        if leftovers := [
            (key, moving_key, raw) for key, moving_key in lists for raw in self.client.lrange(moving_key, 0, -1)
        ]:
            time.sleep(ABANDONED_SECONDS)
            for key, moving_key, raw in leftovers:
                self._put_back(key, moving_key, raw)

    def read(self, queue: str, take: Callable[[Callable[[], Any]], bool]) -> Iterator[None]:
        """Offer each message of a queue once, and remove it if `take` returns True. Yield between messages."""
        for key, moving_key in self._lists(queue):
            for _ in range(self.client.llen(key)):
                if (raw := self.client.rpoplpush(key, moving_key)) is None:
                    break
                is_taken = False
                try:
                    is_taken = take(lambda: self.channel.message_to_python(typed_json.loads(raw)))
                finally:
                    if is_taken:
                        self.client.lrem(moving_key, 1, raw)
                    else:
                        self._put_back(key, moving_key, raw)
                yield

    def remaining(self) -> Iterator[str]:
        """Describe the messages that are still in this database."""
        bindings = self.client.scan_iter(self.prefix + self.channel.keyprefix_queue % "*", count=10_000)
        members = (member.decode() for key in bindings for member in self.client.smembers(key))
        # A binding is a routing key, a pattern and a queue's name, joined by `sep`.
        for queue in sorted({member.split(self.channel.sep, 2)[-1] for member in members}):
            if count := sum(self.client.llen(key) for pair in self._lists(queue) for key in pair):
                yield f"{count} waiting in the queue {quote(queue)}"
        if count := self.client.hlen(self.prefix + self.channel.unacked_key):
            yield (
                f"{count} held by Celery workers, which return them when they stop. Those of a killed worker can be moved "
                f"{self.channel.visibility_timeout} seconds after it received them"
            )

    def _lists(self, queue: str) -> list[tuple[str, str]]:
        """Return the key of each priority's list, with that of its moving list."""
        names = [f"{queue}{self.channel.sep}{step}" if step else queue for step in self.channel.priority_steps]
        return [(self.prefix + name, self.prefix + MOVING_PREFIX + name) for name in names]

    def _put_back(self, key: str, moving_key: str, raw: bytes) -> None:
        """Move a message to the back of its queue, unless another command has already removed it."""

        def move(pipe: Any) -> None:
            if raw in pipe.lrange(moving_key, 0, -1):
                pipe.multi()
                pipe.lrem(moving_key, 1, raw).lpush(key, raw)

        self.client.transaction(move, moving_key)
