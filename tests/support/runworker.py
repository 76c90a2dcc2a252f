"""Find out which plan `runworker` makes, without starting a worker."""

from __future__ import annotations

import pytest
from django.core.management import call_command

RUN_WORKER = "django_pgbus.management.commands.runworker"


@pytest.fixture
def planned(monkeypatch):
    """Return a function that calls `runworker`, and returns the plan that the command would have given its supervisor."""
    plans = []
    monkeypatch.setattr(f"{RUN_WORKER}.work", lambda plan: plans.append(plan) or 0)
    monkeypatch.setattr(f"{RUN_WORKER}.log_to_stderr", lambda level: None)

    def call(*args, command="runworker", **options):
        call_command(command, *args, skip_checks=True, **options)
        return plans[-1]

    return call
