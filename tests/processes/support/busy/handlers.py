"""Handlers that hold the GIL in a C call, or run while another thread does."""

from django_pgbus import Stream, consume, subscribe
from tests.processes.support.busy.tasks import hold_the_gil, wait_for_the_solver
from tests.processes.support.tasks import at_once, record, value_of

Stream("busy")
Stream("stuck")


@subscribe("busy.happened", idempotent=True, backoff=at_once)
def on_event(event):
    wait_for_the_solver("event")


@consume("busy", group="waits", backoff=at_once)
def on_entry(entry):
    wait_for_the_solver("entry")


@consume("stuck", group="runaway", timeout=0.5, max_attempts=1)
def runaway_handler(entry):
    record("runaway handler", "began")
    if value_of("runaway handler", "began") == 1:
        hold_the_gil(600)
