"""
A file in which jobs record their start. An append costs far less CPU time than the INSERT of `project.tables.ran`.

The file cannot roll back, so transactional jobs must use the table.
"""

from __future__ import annotations

import functools
import os
import struct
import time
from pathlib import Path
from typing import Final

RECORD: Final = struct.Struct("<qBd")  # job number, part, start time


def log_run(number: int, part: int = 0) -> None:
    """Record that this part of a job has started. O_APPEND keeps the records of concurrent writers whole."""
    os.write(_descriptor(), RECORD.pack(number, part, time.time()))


@functools.cache
def _descriptor() -> int:
    return os.open(os.environ["SOAK_RUN_LOG"], os.O_WRONLY | os.O_APPEND)


class RunLog:
    """The reader of the file."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._offset = 0
        path.touch()

    def take(self, until: float) -> list[tuple[int, int, float]]:
        """Return the unread records, up to the first that started after `until`."""
        with self.path.open("rb") as file:
            file.seek(self._offset)
            raw = file.read()
        records = []
        for record in RECORD.iter_unpack(raw[: len(raw) - len(raw) % RECORD.size]):
            if record[2] > until:
                break
            records.append(record)
        self._offset += len(records) * RECORD.size
        return records
