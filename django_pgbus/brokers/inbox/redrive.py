"""The task that runs when the dead letter of a refused message is redriven."""

from __future__ import annotations

from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.brokers.inbox.dead_letters import unescaped
from django_pgbus.brokers.transports.base import Incoming
from django_pgbus.exceptions import MessageRefused
from django_pgbus.tasks.task import internal_task


@internal_task(no_retry_on=(MessageRefused,), sensitive=("masked_body", "headers"))
def receive_again(
    *, inbox: str, message_id: str, subject: str, headers: dict[str, str], body: str = "", masked_body: str = ""
) -> str:
    """Examine a refused message with the current settings and code, and return what became of it."""
    if (config := get_config().inboxes.get(inbox)) is None:
        raise MessageRefused(f"PGBUS['INBOXES'] no longer has the inbox {inbox!r}. Add it and retry the dead letter.")
    return receiving.store_again(config, Incoming(message_id, subject, unescaped(body or masked_body), headers))
