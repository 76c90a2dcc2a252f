"""
Format the payload and traceback of a stream entry for display.

The values of keys that the consumer declares as sensitive are masked at any depth. If this process cannot import the
consumer, its sensitive keys are unknown, so every value is masked and only the structure is shown.
"""

from __future__ import annotations

import json

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.event_payloads import mask_all_values
from django_pgbus.admin.common.payloads import MAX_CHARACTERS, pretty
from django_pgbus.streams.consumers import Consumer
from django_pgbus.tasks.masking import MASK, without
from django_pgbus.tasks.redaction.payload_keys import masked, secrets_in


def payload(stored: str, consumer: Consumer | None) -> str:
    """Return a payload with the values of sensitive keys masked."""
    try:
        body = json.loads(stored)
        return pretty(mask_all_values(body) if consumer is None else masked(body, consumer.sensitive))
    except (ValueError, RecursionError):
        # Mask an unparsable payload entirely if it may contain sensitive values, because they cannot be located.
        return MASK if consumer is None or consumer.sensitive else formatting.printable(stored, MAX_CHARACTERS)


def traceback(text: str, stored: str | None, consumer: Consumer | None) -> str:
    """Return the traceback with the entry's sensitive values masked, since exception messages often quote them."""
    if consumer is None or not consumer.sensitive or stored is None:
        # No sensitive values are known, so show the traceback as stored. The worker masked secrets before storing it.
        return formatting.printable(text, MAX_CHARACTERS)
    try:
        return formatting.printable(without(text, secrets_in(json.loads(stored), consumer.sensitive)), MAX_CHARACTERS)
    except (ValueError, RecursionError):
        return MASK
