"""Tasks that log."""

import logging

from django_pgbus import task, workflows

logger = logging.getLogger("shop.quiet")


@task(max_attempts=1, sensitive=["step:login"], backoff=lambda error, result: 0)
def workflow():
    token = workflows.step("login", lambda: "hunter2-hunter2")
    workflows.step("pay", lambda: logger.warning("with %s", token) or 1 / 0, max_attempts=2)
