"""The admin and the MCP server have wording for every status and blocker of a consumer group."""

from django_pgbus.admin.streams import labels
from django_pgbus.observability.mcp.tools import streams
from django_pgbus.reporting.streams import Blocker, GroupStatus


def test_every_status_has_a_label():
    assert set(labels.STATUS_LABELS) == set(streams.STATUS_LABELS) == set(GroupStatus)


def test_every_blocker_has_a_sentence():
    assert set(labels.BLOCKER_TEXTS) == set(streams.BLOCKER_TEXTS) == set(Blocker)
