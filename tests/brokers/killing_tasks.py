"""A task whose enqueue kills the worker process, once per argument. Only workers may import this module."""

import os
import signal
from pathlib import Path

from django.db import transaction
from django.dispatch import receiver

from django_pgbus import task
from django_pgbus.compat import task_enqueued


@task
def note(name): ...


def _kill_once(name):
    if not (marker := Path(f"killed {name}")).exists():
        marker.touch()
        os.kill(os.getpid(), signal.SIGKILL)


@receiver(task_enqueued)
def _kill(task_result, **kwargs):
    (name,) = task_result.args
    if name == "before commit":
        _kill_once(name)
    elif name == "after commit":
        transaction.on_commit(lambda: _kill_once(name))
