"""Write the worker's signals, log records and calls of middleware to the journal."""

from __future__ import annotations

import contextlib
import logging
from functools import partial

from django.apps import AppConfig

from django_pgbus import signals
from django_pgbus.compat import task_signals
from django_pgbus.middleware import Middleware
from tests.guarantees.project import journal

SIGNALS = (
    "attempt_failed",
    "event_failed",
    "event_processed",
    "job_expired",
    "task_dead_lettered",
    "task_discarded",
    "task_superseded",
    "task_timed_out",
)


class TenantMiddleware(Middleware):
    def capture(self):
        return journal.tenant.get()

    @contextlib.contextmanager
    def wrap(self, context, job):
        token = journal.tenant.set(context)
        try:
            yield
        finally:
            journal.tenant.reset(token)

    def on_outcome(self, context, job, outcome):
        journal.write("outcome", job.id, outcome.state, tenant=context)


class JournalHandler(logging.Handler):
    def emit(self, record):
        fields = getattr(record, "pgbus", None) or getattr(record, "data", {})  # The latter are Celery's.
        if "id" in fields:
            journal.write("log", fields["id"], fields.get("signal"), level=record.levelname)


def on_signal(name, delivery, **arguments):
    is_retried = name == "event_failed" and arguments["delay"] is not None
    journal.write("signal", delivery.id, "event_failed:retried" if is_retried else name)


def on_task_finished(task_result, **arguments):
    journal.write("signal", task_result.id, f"task_finished:{task_result.status}")


class ContractConfig(AppConfig):
    name = "tests.guarantees.project"

    def ready(self):
        from django_pgbus.worker.supervisor import supervisor
        from tests.guarantees.project import celery_signals  # noqa: F401

        # The cells crash one worker many times.
        supervisor.MAX_RESTART_BACKOFF_SECONDS = supervisor.FIRST_RESTART_BACKOFF_SECONDS
        logging.basicConfig(level=logging.INFO, handlers=[logging.StreamHandler(), JournalHandler()])
        task_signals.task_finished.connect(on_task_finished)
        for name in SIGNALS:
            getattr(signals, name).connect(partial(on_signal, name), weak=False)
