"""The stream in the chaos run: its producers, its four consumer groups and their checks."""

from __future__ import annotations

import random
import re
from collections.abc import Callable
from datetime import datetime
from typing import Final

from django_pgbus import Stream
from django_pgbus.streams import appending
from django_pgbus.streams.logs_sql import log_table
from tests.processes.support.harness import execute
from tests.processes.support.server import Server
from tools.chaos.causes import KILLS, LOSSES, SILENCES, STOPS, Causes
from tools.chaos.recording import patiently
from tools.chaos.streams import checks
from tools.chaos.streams.producer import COPY_ABOVE, Producer, model_of
from tools.chaos.streams.tables import CREATE, PARTITION, STREAM

# A handler does not know its delivery number, so any fault that can cost a lease or a session excuses a repeated run.
# Only `stream-together` checks which process held the lease.
# Handlers write on Django's connection, so losing that session fails the run, which is then repeated.
# A worker process that has lost its template is replaced, and hands its ranges back as in a stop.
REPEATS: Final = KILLS | STOPS | SILENCES | LOSSES | {"kill_template"}
RAN: Final = re.compile(r"Ran\(position=(?P<position>\d+), .*? at (?P<at>\S+ \S+?)[,)]")
# The name of the check for each field of the result.
CALLED: Final = {
    "missing": "stream-gaps",
    "handled_after_commit": "stream-doubles",
    "never_committed": "stream-undone",
    "unexplained": "stream-repeats",
    "out_of_order": "stream-order",
    "together": "stream-together",
    "wrong_totals": "stream-effects",
    "wrong_messages": "stream-routed",
    "wrong_dead": "stream-dead",
    "wrong_cursors": "stream-cursors",
    "broken_producers": "stream-producers",
}


class Streams:
    """The stream, its producers and its results."""

    def __init__(self, server: Server, seed: int, number: int, pace: Callable[[], float]) -> None:
        appending.MAX_INSERT_ENTRIES = COPY_ABOVE  # type: ignore[misc]
        self._random = random.Random(seed)
        execute(CREATE)
        Stream(STREAM, partition_size=PARTITION).ensure()
        self.log = log_table(Stream(STREAM).id())
        self.found = checks.Found()
        model = model_of(self.log)
        self.producers = [Producer(100 + nth, seed, server, self.log, model, pace) for nth in range(number)]

    def open(self) -> int:
        """Return how much work the consumer groups have left."""
        if not self.producers:
            return 0  # OPEN_ENTRIES counts 1 for a stream that never had an entry.
        return int(patiently(checks.OPEN_ENTRIES.format(log=self.log))[0][0])

    def end_prepared(self) -> None:
        """End the prepared transactions that producers left behind when the server went down."""
        for (name,) in execute("SELECT gid FROM pg_prepared_xacts WHERE database = current_database()"):
            execute(f"{self._random.choice(('COMMIT', 'ROLLBACK'))} PREPARED '{name}'")

    def check(self, causes: Causes, restarts: int) -> dict[str, list[str]]:
        """Return the violations by check."""
        self.found.restarts = restarts
        for pid, after, before in causes.kills(REPEATS):
            execute("INSERT INTO chaos_stream_kills VALUES (%s, %s, %s)", pid, after, before)
        checks.Checker(self.log, self.found).read(self.producers)
        if self.found.missing:
            self.found.missing[1:1] = self.found.evidence
        wrong = {called: getattr(self.found, name) for name, called in CALLED.items()}
        return {check: [self._explained(line, causes) for line in lines] for check, lines in wrong.items()}

    def _explained(self, line: str, causes: Causes) -> str:
        """Add to a violation the history of its entry and the faults that affected its processes."""
        if not (ran := RAN.search(line)):
            return line
        at = datetime.fromisoformat(ran["at"])
        pids = dict.fromkeys(int(pid) for pid in re.findall(r"\bpid=(\d+)", line))
        happened = "; ".join(causes.told(pid, at, at) for pid in pids)
        group = line.partition(":")[0]
        return f"{line} -- {happened} -- {checks.story(group, int(ran['position']))}"

    def workload(self) -> dict[str, int]:
        """Return how many entries were appended, and handled by each group."""
        found = self.found
        return {
            "tried": found.tried,
            "sent": found.committed,
            "runs": sum(found.runs.values()),
            "repeated": sum(found.repeated.values()),
            "alone": found.alone,
            "dead": found.dead,
            **{f"by {group}": number for group, number in found.handled.items()},
        }
