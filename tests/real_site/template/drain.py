"""Make the one `celery worker` stop consuming the queues given as arguments, and wait until it is idle."""

import os
import sys

from celery import Celery

from tests.support.waiting import until

TIMEOUT_SECONDS = 60


def is_busy(inspect):
    # A task passes through these lists in this order, so none is missed between two questions.
    [scheduled] = inspect.scheduled().values()
    [reserved] = inspect.reserved().values()
    [active] = inspect.active().values()
    due_soon = [entry for entry in scheduled if entry["request"]["args"] != ["next year"]]
    return bool(due_soon or reserved or active)


if __name__ == "__main__":
    control = Celery(broker=os.environ["SITE_REDIS"], fixups=[]).control
    for queue in sys.argv[1:]:
        assert control.cancel_consumer(queue, reply=True, limit=1, timeout=TIMEOUT_SECONDS)
    inspect = control.inspect(limit=1, timeout=TIMEOUT_SECONDS)
    until(lambda: not is_busy(inspect), seconds=TIMEOUT_SECONDS, pause=0.1)
