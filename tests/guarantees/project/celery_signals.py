"""Write Celery's signals to the journal. Only workers import this module."""

from __future__ import annotations

from celery import signals

from tests.guarantees.project import journal


@signals.task_success.connect
@signals.task_failure.connect
@signals.task_retry.connect
@signals.task_revoked.connect
def on_signal(signal, sender, task_id=None, request=None, **arguments):
    journal.write("signal", task_id or (request or sender.request).id, f"celery:{signal.name}")
