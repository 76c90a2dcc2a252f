"""Code that a spawned process runs against the shared table of running jobs. It imports no models."""

from __future__ import annotations

import time

from django_pgbus.worker.shared_memory import Scoreboard, cells_for


def write_and_wait(board: Scoreboard) -> None:
    board.open()
    write = board.writer(0, cells_for(2))
    write(0, 41)
    write(1, 42)
    write(0, 0)
    write(2, 43)
    time.sleep(60)
