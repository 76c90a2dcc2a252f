"""What a job wrote reaches the worker's output, however its process ends."""

from __future__ import annotations

import pytest

from django_pgbus import __version__
from tests.processes.support.harness import is_dead, until
from tests.tasks import troubled

pytestmark = [
    pytest.mark.processes,
    pytest.mark.full_start,
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]


def test_buffered_output_survives_a_hard_timeout_and_a_kill(runworker):
    hangs = troubled.buffers_and_hangs.enqueue()
    worker = runworker("--threads=1", "--grace=0.2", hard_margin=1.0, environment={"PYTHONUNBUFFERED": ""})
    until(lambda: is_dead(hangs.id))
    assert __version__ in worker.log
    assert "half a line" in worker.log
    assert "a buffered record" in worker.log
    worker.until_logged("django_pgbus.exceptions.TaskTimeout")
    troubled.prints_and_is_killed.enqueue()
    worker.until_logged("a line before the kill")
