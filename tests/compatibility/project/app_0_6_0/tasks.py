import logging
import threading

from django.dispatch import receiver
from upgrade_app.calls import fail_before_upgrade, hang_before_upgrade, one_minute, record

from django_pgbus import Limit, Unique, signals, task

job_was_replaced = threading.Event()


@receiver(signals.job_not_unique)
def note_replacement(policy, **kwargs):
    if policy == "keep_last":
        job_was_replaced.set()


@task(unique=Unique(key=lambda product: f"index-{product}", strategy="while_executing", on_conflict="keep_last"))
def reindex(name, product):
    record(name)


@task
def await_replacement(name):
    """Keep a batch open, and so its key held, until the worker has replaced a job."""
    return job_was_replaced.wait(30)


@task(unique=Unique(key="refresh", strategy="while_executing", on_conflict="discard"))
def refresh(name):
    record(name)
    hang_before_upgrade()


@task(limit=Limit(to=1, key="payments", on_retry="release"), backoff=300)
def charge(name, fails="never"):
    record(name)
    if fails == "always":
        raise ValueError(name)
    if fails == "before":
        fail_before_upgrade()


class PrivateHandler(logging.Handler):
    """A handler with its own emit() may redact, so a job's log gets a note instead of the lines."""

    def emit(self, record):
        pass


logger = logging.getLogger(__name__)
logger.addHandler(PrivateHandler())
logger.propagate = False


@task(backoff=one_minute)
def logs_privately(name):
    logger.warning("A private line.")
    fail_before_upgrade()
