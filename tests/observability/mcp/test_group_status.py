"""The admin and the MCP server have wording for every status and blocker of a consumer group."""

from django_pgbus.operations.reporting.streams import BLOCKER_TEXTS, STATUS_LABELS, Blocker, GroupStatus


def test_every_status_has_a_label():
    assert set(STATUS_LABELS) == set(GroupStatus)


def test_every_blocker_has_a_sentence():
    assert set(BLOCKER_TEXTS) == set(Blocker)
