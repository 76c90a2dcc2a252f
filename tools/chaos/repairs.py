"""Play the operator who ends the halts of keys, for ordered jobs and for the keyed consumer group."""

from __future__ import annotations

from typing import Any, Final

from django.db import transaction

from django_pgbus.storage.jobs import operations
from django_pgbus.streams import retry_entries
from django_pgbus.tasks import redriving
from tests.processes.support.harness import execute
from tools.chaos.sender import Sender
from tools.chaos.tables import CANCELLED

POLL_SECONDS: Final = 0.1
HALTING_JOBS: Final = "SELECT id FROM pgbus_dead_letters WHERE task = 'tools.chaos.control_tasks.ordered'"
# A halt must last long enough for work that ignores it to start.
OLD_JOBS: Final = f"{HALTING_JOBS} AND died_at < now() - interval '1.5 seconds'"
OLD_ENTRIES: Final = """
    SELECT id, position FROM pgbus_stream_exceptions WHERE status = 'dead' AND failed_at < now() - interval '1.5 seconds'
"""


class Repairer(Sender):
    """Retries half of the dead letters, and discards the others."""

    def __init__(self, seed: int, settings: dict[str, Any]) -> None:
        super().__init__(-2, seed, settings, {self.repair_jobs: 1, self.repair_entries: 1}, lambda: POLL_SECONDS)

    def repair_jobs(self) -> None:
        for (id,) in execute(OLD_JOBS):
            with transaction.atomic():
                if self.random.random() < 0.5:
                    self.tried["retry a halting job"] += len(redriving.redrive([id]).ids)
                elif operations.discard_dead([id]):
                    execute(CANCELLED, id, True)
                    self.tried["discard a halting job"] += 1

    def repair_entries(self) -> None:
        """An entry that is retried fails again, so each is discarded in the end."""
        for id, position in execute(OLD_ENTRIES):
            with transaction.atomic():
                if self.random.random() < 0.5:
                    self.tried["retry a halting entry"] += retry_entries.redrive([id])
                elif retry_entries.discard_dead([id]):
                    execute("INSERT INTO chaos_stream_discards (position) VALUES (%s)", position)
                    self.tried["discard a halting entry"] += 1
