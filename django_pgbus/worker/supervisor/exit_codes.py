"""
Work out why a worker process exited.

The exit code alone is not enough, because a job can call os._exit() with any number. A pgbus exit code is trusted only
if other evidence agrees: the process holds no jobs, it reported the reason, or the supervisor asked it to stop.
"""

from __future__ import annotations

import signal
from enum import StrEnum
from typing import Final

from django_pgbus.worker.shutdown import ShutdownStage

DONE: Final = 0  # all running jobs finished before a shutdown, or a --burst worker found its queues empty
SOME_FAILED: Final = 1  # a --burst worker found its queues empty, but some jobs had failed
HELD_AT_STOP: Final = 64  # sync jobs were still running when the grace period ended
HARD_TIMEOUT: Final = 65
RECYCLE: Final = 66


class ExitReason(StrEnum):
    """Why a worker process exited. This decides what happens to its jobs and when the process is replaced."""

    DONE = "done"  # finished normally and holds no jobs
    RECYCLED = "recycled"  # reached a job, memory or age limit and holds no jobs
    STOPPED = "stopped"  # stopped on request; its jobs are requeued without counting an attempt
    # A job did not stop after its timeout, so the process was ended. That job fails. The other jobs are requeued without
    # counting an attempt.
    TIMED_OUT = "timed out"
    # The process crashed. Each job that had started uses up an attempt, and the process's jobs are marked as possible
    # causes of the crash.
    DIED = "died"


def exit_reason(
    code: int, *, asked: ShutdownStage, killed: bool, leaving: int | None, holds: bool, timed_out: bool
) -> ExitReason:
    """
    Return why a worker process exited.

    code: the exit code, or the negative number of the signal that killed the process.
    asked: the shutdown stage that the supervisor requested.
    killed: the supervisor sent SIGKILL to shut the process down.
    leaving: the code with which the process said it would exit, if it did. It tells a planned exit from a crash.
    holds: the process still held jobs.
    timed_out: the process or the supervisor found a run that exceeded its hard timeout.
    """
    ours = {
        -signal.SIGTERM: asked >= ShutdownStage.DRAIN,  # SIGTERM arrived before the process had installed its handler.
        -signal.SIGQUIT: asked >= ShutdownStage.NOW,
        -signal.SIGKILL: killed and not timed_out,
        HELD_AT_STOP: asked >= ShutdownStage.DRAIN or leaving == HELD_AT_STOP,
    }
    if ours.get(code):
        return ExitReason.STOPPED
    if code in {HARD_TIMEOUT, -signal.SIGKILL} and timed_out:
        return ExitReason.TIMED_OUT
    if holds:
        return ExitReason.DIED
    if code == RECYCLE:
        return ExitReason.RECYCLED
    if code == DONE or (code == SOME_FAILED and leaving == SOME_FAILED):
        return ExitReason.DONE
    return ExitReason.DIED
