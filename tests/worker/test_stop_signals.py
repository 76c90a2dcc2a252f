"""Which signals a worker takes over."""

import contextlib
import signal

import pytest

from django_pgbus.worker.shutdown import ShutdownRequests, ShutdownStage


def reopen_logs(number, frame):
    pass


@pytest.mark.parametrize("supervised", [False, True])
@pytest.mark.parametrize(
    ("before", "stage"),
    [(signal.SIG_DFL, ShutdownStage.DRAIN), (signal.SIG_IGN, ShutdownStage.RUN), (reopen_logs, ShutdownStage.RUN)],
)
def test_sighup_drains_only_a_process_that_it_would_have_killed(before, stage, supervised, monkeypatch):
    monkeypatch.setattr("django_pgbus.runtime.execution.stop_signal.StopSignal.received", False)
    original = signal.signal(signal.SIGHUP, before)
    try:
        with contextlib.closing(ShutdownRequests()) as shutdown:
            shutdown.install(supervised=supervised)
            assert signal.getsignal(signal.SIGHUP) != signal.SIG_DFL
            signal.raise_signal(signal.SIGHUP)
            assert shutdown.read_requests() == stage
        assert signal.getsignal(signal.SIGHUP) == before
    finally:
        signal.signal(signal.SIGHUP, original)
