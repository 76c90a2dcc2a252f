"""The pgbus_errors tool."""

from __future__ import annotations

import pytest

from django_pgbus.observability.mcp.output import Refused
from django_pgbus.observability.mcp.tools import TOOLS
from tests.support import rows
from tests.support.factories import DeadLetterFactory, DelayedFactory

pytestmark = pytest.mark.django_db


def ask(**given):
    tool = TOOLS["pgbus_errors"]
    return tool.call(tool.arguments(given))


@pytest.mark.parametrize(("allowed", "asked"), [(True, True), (True, False), (False, True)])
def test_the_message_is_shown_only_if_payloads_are_allowed_and_requested(settings, allowed, asked):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MCP_PAYLOADS": allowed}
    DeadLetterFactory()
    newest = DeadLetterFactory()
    DelayedFactory(reason="retry", errors=[rows.error()])
    (group,) = ask(state="dead", since="1h", exception="BrokenRow", include_payload=asked)["groups"]
    assert (group["count"], group["sample_id"], group["location"]) == (2, newest.pk, "shop/rows.py:77 in validate")
    assert ("1997-02-30" in group["message"]) == (allowed and asked)


@pytest.mark.parametrize("given", [{"since": "soon"}, {"cursor": "x"}, {"state": "ready"}, {"task": "\x00"}])
def test_invalid_arguments_are_refused(given):
    with pytest.raises(Refused):
        ask(**given)
