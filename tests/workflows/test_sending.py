"""The value of a message."""

from __future__ import annotations

from datetime import date

import pytest

from django_pgbus import InvalidPayload, workflows
from django_pgbus.tasks.payload import decode_result
from tests.queueing import COMMITTED
from tests.sessions import execute


@pytest.mark.parametrize(("value", "path"), [([object()], "value[0]"), ("x" * 2**24, "value")], ids=["type", "size"])
def test_an_invalid_value_is_named_as_the_argument(value, path):
    with pytest.raises(InvalidPayload) as raised:
        workflows.send("k", value)
    assert raised.value.path == path


@COMMITTED
def test_typed_values_are_restored():
    workflows.send("k", {"on": date(2030, 1, 2)})
    ((stored,),) = execute("SELECT value FROM pgbus_workflow_messages")
    assert decode_result(stored) == {"on": date(2030, 1, 2)}
