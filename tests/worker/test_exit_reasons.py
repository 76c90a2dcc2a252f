"""The exit reason of a worker process follows from its exit code and its reports."""

from __future__ import annotations

import signal

import pytest

from django_pgbus.worker.shutdown import ShutdownStage
from django_pgbus.worker.supervisor.exit_codes import ExitReason, exit_reason

UNASKED = {
    "requested_stage": ShutdownStage.RUN,
    "is_killed_for_shutdown": False,
    "announced_code": None,
    "holds_jobs": False,
    "timed_out": False,
}


@pytest.mark.parametrize(
    ("code", "known", "why"),
    [
        (0, {}, ExitReason.DONE),
        (0, {"requested_stage": ShutdownStage.DRAIN}, ExitReason.DONE),
        (0, {"holds_jobs": True}, ExitReason.DIED),  # a job called os._exit(0)
        (0, {"holds_jobs": True, "requested_stage": ShutdownStage.DRAIN}, ExitReason.DIED),
        (66, {}, ExitReason.RECYCLED),
        (66, {"holds_jobs": True}, ExitReason.DIED),
        (1, {"announced_code": 1}, ExitReason.DONE),  # a burst with failures
        (1, {}, ExitReason.DIED),  # an exception on the way up
        (64, {"requested_stage": ShutdownStage.DRAIN, "holds_jobs": True}, ExitReason.STOPPED),
        (64, {"announced_code": 64, "holds_jobs": True}, ExitReason.STOPPED),  # somebody signalled the child itself
        (64, {"holds_jobs": True}, ExitReason.DIED),  # a job called os._exit(64)
        (65, {"holds_jobs": True, "timed_out": True}, ExitReason.TIMED_OUT),
        (65, {"holds_jobs": True, "timed_out": True, "requested_stage": ShutdownStage.DRAIN}, ExitReason.TIMED_OUT),
        (65, {"holds_jobs": True}, ExitReason.DIED),
        (-signal.SIGKILL, {"holds_jobs": True}, ExitReason.DIED),
        (
            -signal.SIGKILL,
            {"holds_jobs": True, "requested_stage": ShutdownStage.DRAIN},
            ExitReason.DIED,
        ),  # out of memory while draining
        (
            -signal.SIGKILL,
            {"holds_jobs": True, "requested_stage": ShutdownStage.KILL, "is_killed_for_shutdown": True},
            ExitReason.STOPPED,
        ),
        (
            -signal.SIGTERM,
            {"requested_stage": ShutdownStage.DRAIN},
            ExitReason.STOPPED,
        ),  # before it could take the signal over
        (-signal.SIGTERM, {}, ExitReason.DIED),
        (-signal.SIGHUP, {"requested_stage": ShutdownStage.DRAIN}, ExitReason.STOPPED),
        (-signal.SIGHUP, {}, ExitReason.DIED),
        (-signal.SIGQUIT, {"requested_stage": ShutdownStage.NOW, "holds_jobs": True}, ExitReason.STOPPED),
        (-signal.SIGSEGV, {"requested_stage": ShutdownStage.DRAIN, "holds_jobs": True}, ExitReason.DIED),
        (3, {}, ExitReason.DIED),
    ],
)
def test_the_exit_reason_follows_from_code_and_reports(code, known, why):
    assert exit_reason(code, **{**UNASKED, **known}) is why
