"""Code that a spawned process runs against the shared table of running jobs. It imports no models."""

from __future__ import annotations

import time

from django_pgbus.worker.ipc.scoreboard import Board, places_for


def write_and_wait(board: Board) -> None:
    board.open()
    write = board.writer(0, places_for(2))
    write(0, 41)
    write(1, 42)
    write(0, 0)
    write(2, 43)
    time.sleep(60)
