"""The task that runs when the dead letter of a refused message is redriven."""

from __future__ import annotations

from typing import Any

from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.brokers.inbox.dead_letters import unescaped
from django_pgbus.brokers.transports.base import Incoming
from django_pgbus.exceptions import MessageRefused
from django_pgbus.tasks.compat import DEFAULT_TASK_BACKEND_ALIAS, DEFAULT_TASK_QUEUE_NAME
from django_pgbus.tasks.task import PgbusTask, unchecked


def _internal_task(func: Any) -> Any:
    """Declare the task without `@task`, which would fail if the project has no default backend or no default queue."""
    return unchecked(
        PgbusTask,
        func=func,
        priority=0,
        backend=DEFAULT_TASK_BACKEND_ALIAS,
        queue_name=DEFAULT_TASK_QUEUE_NAME,
        run_after=None,
        takes_context=False,
        no_retry_on=(MessageRefused,),
        sensitive=("masked_body", "headers"),
    )


@_internal_task
def receive_again(
    *, inbox: str, message_id: str, subject: str, headers: dict[str, str], body: str = "", masked_body: str = ""
) -> str:
    """Examine a refused message with the current settings and code, and return what became of it."""
    if (config := get_config().inboxes.get(inbox)) is None:
        raise MessageRefused(f"PGBUS['INBOXES'] no longer has the inbox {inbox!r}. Add it and redrive the dead letter.")
    return receiving.store_again(config, Incoming(message_id, subject, unescaped(body or masked_body), headers))
