import logging
import signal
from datetime import datetime

from celery import shared_task, signals
from django.conf import settings
from django.utils import timezone

from tests.real_site.template.models import Effect

logger = logging.getLogger(__name__)


def record(kind, value):
    Effect.objects.create(kind=kind, value=value)


def is_open(gate):
    return Effect.objects.filter(kind="gate", value=gate).exists()


@signals.after_task_publish.connect
def record_send(headers, **kwargs):
    record("sent", f"{headers['id']} {headers['retries']}")
    if headers["task"] == pulse.name:
        record("beat", headers["id"])
        # Beat saves its schedule inside its signal handler. With django-celery-beat, a signal that arrives during a query
        # therefore deadlocks it, on any broker. No query runs here.
        if is_open(f"stop beat {settings.STAGE}"):
            signal.raise_signal(signal.SIGTERM)


@signals.task_prerun.connect
def record_run(task, **kwargs):
    record("ran", f"{task.request.id} {task.request.retries}")


@shared_task
def ship(order):
    record("shipped", Effect.objects.get(kind="ordered", value=order).value)
    logger.info("Shipped order %s.", order)


@shared_task(bind=True)
def remind(self, order):
    record("early" if timezone.now() < datetime.fromisoformat(self.request.eta) else "reminded", order)


@shared_task
def step(number, name):
    record(name, number + 1)
    return number + 1


@shared_task(bind=True, max_retries=None)
def wait_for(self, number, gate):
    """Keep a canvas in flight, by retrying until the test opens the gate."""
    if not is_open(gate):
        raise self.retry(countdown=0.5)
    return number


@shared_task
def total(numbers):
    record("total", sum(numbers))


@shared_task
def again(number):
    record("again", number)
    if not is_open("end"):
        again.apply_async([number + 1], countdown=0.3)


@shared_task(bind=True)
def pulse(self):
    record("pulse", self.request.id)


@shared_task
def fail(text):
    raise ValueError(text)
