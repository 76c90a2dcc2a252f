"""Find the queues whose jobs hold concurrency slots, and explain what a pause of such a queue costs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from django.utils.translation import gettext

from django_pgbus.limits import stats_sql

# The most slots that are examined to find those that the jobs of a paused queue hold.
MAX_SCANNED_SLOTS: Final = 20_000


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldSlots:
    """The kinds of concurrency slot that the jobs of one queue hold. An ordered job's slot cannot be released."""

    has_ordered: bool
    has_releasable: bool

    def explain_pause(self) -> str:
        """Return what a pause of the queue means for these slots, and how to free them. No key is named."""
        sentences = [
            gettext(
                "Jobs of this queue hold concurrency slots, and keep them while they wait during the pause. "
                "That also holds up jobs with the same keys in other queues."
            )
        ]
        if self.has_releasable:
            sentences.append(gettext("To free a key's slots, use Release on the Locks page, or “pgbus release KEY”."))
        if self.has_ordered:
            sentences.append(gettext("An ordered job keeps its slot until it ends or is cancelled."))
        return " ".join(sentences)


def held_slots(queues: Sequence[str]) -> dict[str, HeldSlots]:
    """Return the slots of those of the queues whose jobs hold any. This is one query, or none without a queue."""
    rows = stats_sql.SLOTS_BY_QUEUE.rows(queues=list(queues), reach=MAX_SCANNED_SLOTS) if queues else ()
    return {row.queue: HeldSlots(has_ordered=row.has_ordered, has_releasable=row.has_releasable) for row in rows}
