"""Run a function as a step of a workflow, and store its value."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar, cast

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.workflows.run import current_run, current_step, decode

T = TypeVar("T")


def step(name: str, func: Callable[[], T], /, *, atomic: bool = False) -> T:
    """Call `func` and store its value, or return the value that an earlier run of this job stored under `name`."""
    run = current_run("step")
    stored = run.begin(name, "step")
    if stored is None:
        token = current_step.set(name)
        try:
            if atomic:
                with transaction.atomic(using=database()):
                    stored = run.write(name, value=run.encode(name, func()), atomic=True)
            else:
                stored = run.write(name, value=run.encode(name, func()))
        finally:
            current_step.reset(token)
    return cast("T", decode(stored))
