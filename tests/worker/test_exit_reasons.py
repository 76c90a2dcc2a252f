"""The exit reason of a worker process follows from its exit code and its reports."""

from __future__ import annotations

import signal

import pytest

from django_pgbus.worker.shutdown import ShutdownStage
from django_pgbus.worker.supervisor.exit_codes import ExitReason, exit_reason

UNASKED = {"asked": ShutdownStage.RUN, "killed": False, "leaving": None, "holds_jobs": False, "timed_out": False}


@pytest.mark.parametrize(
    ("code", "known", "why"),
    [
        (0, {}, ExitReason.DONE),
        (0, {"asked": ShutdownStage.DRAIN}, ExitReason.DONE),
        (0, {"holds_jobs": True}, ExitReason.DIED),  # a job called os._exit(0)
        (0, {"holds_jobs": True, "asked": ShutdownStage.DRAIN}, ExitReason.DIED),
        (66, {}, ExitReason.RECYCLED),
        (66, {"holds_jobs": True}, ExitReason.DIED),
        (1, {"leaving": 1}, ExitReason.DONE),  # a burst with failures
        (1, {}, ExitReason.DIED),  # an exception on the way up
        (64, {"asked": ShutdownStage.DRAIN, "holds_jobs": True}, ExitReason.STOPPED),
        (64, {"leaving": 64, "holds_jobs": True}, ExitReason.STOPPED),  # somebody signalled the child itself
        (64, {"holds_jobs": True}, ExitReason.DIED),  # a job called os._exit(64)
        (65, {"holds_jobs": True, "timed_out": True}, ExitReason.TIMED_OUT),
        (65, {"holds_jobs": True, "timed_out": True, "asked": ShutdownStage.DRAIN}, ExitReason.TIMED_OUT),
        (65, {"holds_jobs": True}, ExitReason.DIED),
        (-signal.SIGKILL, {"holds_jobs": True}, ExitReason.DIED),
        (
            -signal.SIGKILL,
            {"holds_jobs": True, "asked": ShutdownStage.DRAIN},
            ExitReason.DIED,
        ),  # out of memory while draining
        (-signal.SIGKILL, {"holds_jobs": True, "asked": ShutdownStage.KILL, "killed": True}, ExitReason.STOPPED),
        (-signal.SIGTERM, {"asked": ShutdownStage.DRAIN}, ExitReason.STOPPED),  # before it could take the signal over
        (-signal.SIGTERM, {}, ExitReason.DIED),
        (-signal.SIGHUP, {"asked": ShutdownStage.DRAIN}, ExitReason.STOPPED),
        (-signal.SIGHUP, {}, ExitReason.DIED),
        (-signal.SIGQUIT, {"asked": ShutdownStage.NOW, "holds_jobs": True}, ExitReason.STOPPED),
        (-signal.SIGSEGV, {"asked": ShutdownStage.DRAIN, "holds_jobs": True}, ExitReason.DIED),
        (3, {}, ExitReason.DIED),
    ],
)
def test_the_exit_reason_follows_from_code_and_reports(code, known, why):
    assert exit_reason(code, **{**UNASKED, **known}) is why
