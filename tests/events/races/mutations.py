"""Mutations of the statements on event claims."""

from __future__ import annotations

from tests.support.mutations import without

COMPLETES_OTHERS = without(
    "COMPLETE",
    "WHERE claim.message_id = excluded.message_id\n      AND claim.delivery = excluded.delivery\n"
    "      AND claim.completed_at IS NULL",
    ("DO UPDATE\n    SET", "DO UPDATE\n    SET message_id = excluded.message_id,"),
)
