"""The Celery app and its tasks, which stay out of the app of `tests/contrib/celery`."""

from __future__ import annotations

from celery import Celery

from tests.guarantees.project import journal, work

app = Celery("contract", broker="pgbus://", backend="django-db", set_as_current=False)


@app.task(shared=False)
def once(name):
    work.run(name)


@app.task(shared=False, acks_late=True, reject_on_worker_lost=True, autoretry_for=[ValueError], default_retry_delay=0)
def retried(name):
    work.run(name)


@app.task(shared=False, time_limit=work.TIMEOUT_SECONDS)
def timed(name):
    work.run(name)


@app.task(shared=False)
def link(name):
    journal.write("sequel", name, "link")


@app.task(shared=False, bind=True)
def queued_errback(self, failed_id):
    """Celery sends a bound errback as a task of its own."""
    journal.write("sequel", failed_id, "queued_errback")


@app.task(shared=False)
def called_errback(request, error, traceback):
    """Celery calls an errback with these arguments directly."""
    journal.write("sequel", request.id, "called_errback")
