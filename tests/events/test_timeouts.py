"""A handler that catches its timeout has not handled its event."""

from django_pgbus import publish, subscribe
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import DeadLetter, ProcessedEvent
from tests.processes.support.catching_tasks import askip_an_item, skip_an_item
from tests.support.queueing import COMMITTED
from tests.support.running import run_burst

pytestmark = COMMITTED


@subscribe("timeouts.caught", idempotent=True, timeout=0.1, max_attempts=1)
def catches(event):
    skip_an_item()


@subscribe("timeouts.caught", idempotent=True, timeout=0.1, max_attempts=1)
async def acatches(event):
    await askip_an_item()


def test_the_attempt_fails_and_completes_no_claim():
    subscriptions.declare(handlers[f"{__name__}.{name}"] for name in ("catches", "acatches"))
    publish("timeouts.caught")
    run_burst("@events")
    assert (DeadLetter.objects.count(), ProcessedEvent.objects.count()) == (2, 0)
