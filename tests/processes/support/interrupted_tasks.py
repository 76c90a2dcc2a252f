"""Tasks that make an interrupt hard to deliver in a child of the process pool."""

import contextlib
import io
import logging
import time

from django_pgbus import limits_concurrency, task
from tests.processes.support.tasks import record


class HangingStream(io.StringIO):
    def write(self, text):
        time.sleep(600)


@task(pool="process", timeout=0.5, max_attempts=1)
def logs_to_a_hanging_stream():
    logger = logging.Logger("hanging")  # noqa: LOG001
    logger.addHandler(logging.StreamHandler(HangingStream()))
    logger.info("A row.")


@limits_concurrency(to=1, key="erp")
@task(pool="process")
def catches_errors(name):
    try:
        while True:
            with contextlib.suppress(Exception):
                record(name, "began")
                time.sleep(600)
    finally:
        record(name, "ended")
