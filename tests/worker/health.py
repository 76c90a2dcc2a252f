"""Sample states for a worker's health checks."""

from __future__ import annotations

from types import SimpleNamespace

from django_pgbus.worker.supervisor.http_health import SupervisorStatus
from django_pgbus.worker.supervisor.reported_state import ReportedState

FINE = SupervisorStatus(not_live=[], not_ready=[], processes=[])
NOW = 1000.0


def slot(state=None, *, stalled=False, failures=0, heard=0.0, is_replaced=False):
    child = None
    if state is not None:
        ledger = ReportedState()
        if state:
            ledger.record(("state", state))
        child = SimpleNamespace(reported=ledger, pid=7, state_reported_at=NOW - heard)
    return SimpleNamespace(
        name="w",
        supervised=child,
        failures_in_a_row=failures,
        watchdog=SimpleNamespace(stalled=stalled),
        is_replaced=is_replaced,
    )
