"""Remember how far a worker has come in one pass over a group's retry entries, which can take many claims."""

from __future__ import annotations

from dataclasses import dataclass

from django_pgbus.streams.retry_entries import FIRST_PAGE, RetryEntry


@dataclass(slots=True)
class RetryPass:
    """
    A pass takes the keys page by page, and the entries of a page in the order of their positions.

    Entries that keep coming back thus cannot starve others. A page ends at `last_position`, where the cursor was when the
    pass began, so that new failures cannot prolong it forever.
    """

    last_position: int
    from_key: str = FIRST_PAGE
    after: int = 0  # the position that the pass has reached in this page
    is_over: bool = False
    is_in_vain: bool = True  # Nothing was claimed, and nothing has happened that could free a key.
    seconds_in_vain: float = 0.0  # the duration of the searches that found nothing

    def move_past(self, claimed: list[RetryEntry]) -> None:
        """Go on after these entries, and after those that have joined their batches."""
        self.after = claimed[-1].position
        # If a batch snoozed again, the pass would otherwise go on in the middle of it, and split it.
        while any(self.after + 1 in retry.ids_by_position for retry in claimed):
            self.after += 1

    def turn_page(self, next_key: str | None) -> None:
        """Go on with the page that begins with this key, or end the pass if there is none."""
        if next_key is None:
            self.is_over = True
        else:
            self.from_key, self.after = next_key, 0
