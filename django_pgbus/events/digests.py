"""Tell an exact repeat of an event from another change that was published under the same id."""

from __future__ import annotations

import hashlib
import json

from django_pgbus.storage.formats.payload import decode_value
from django_pgbus.storage.formats.typed_values import TYPES


def digest_of(topic: str, document: str) -> str:
    """
    Return a hash of a stored event's topic and payload. Headers and the order of dict keys do not count.

    Claims store the result, so a change to this function would let handlers repeat the events that they have completed.
    """
    members = decode_value(document)
    # The types are listed in the order of the payload's keys.
    types = sorted(json.dumps(entry, sort_keys=True) for entry in members.get(TYPES) or ())
    text = json.dumps([topic, members["payload"], types], sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:32]
