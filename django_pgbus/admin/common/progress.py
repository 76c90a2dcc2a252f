"""
Track an admin action that covers too many jobs for one request and therefore runs over several.

Each request processes the jobs after the last id of the previous request, so no job is processed twice. The progress is
kept in hidden form fields. Those fields grant nothing: every request evaluates the selection and checks the permissions
again.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting
from django_pgbus.jobs.stats import MAX_JOB_ID

NUMBER_FIELDS: Final = ("total", "done", "left", "after")


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionProgress:
    """The progress of an admin action that runs over several requests."""

    total: int
    about: bool = False  # whether `total` is only a lower bound
    done: int = 0  # jobs that were changed
    left: int = 0  # jobs that were left unchanged
    after: int = 0  # the last id processed
    over: bool = False  # whether the action has finished

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> ActionProgress | None:
        """Read the progress from form data, or return None if its fields are missing or invalid."""
        try:
            numbers = {name: int(data[name]) for name in NUMBER_FIELDS}
        except (KeyError, ValueError):
            return None
        if not all(0 <= number <= MAX_JOB_ID for number in numbers.values()):
            return None
        return cls(**numbers, about=data.get("about") == "1", over=False)

    def hidden(self) -> list[tuple[str, Any]]:
        """Return the hidden form fields that carry the progress to the next request."""
        numbers = [(name, getattr(self, name)) for name in NUMBER_FIELDS]
        return [*numbers, ("about", int(self.about))]

    def advance(self, ids: Sequence[int], done: int, *, over: bool) -> ActionProgress:
        """Return the progress after processing `ids`, of which `done` were changed."""
        unchanged = len(ids) - done
        last_id = ids[-1] if ids else self.after
        return replace(self, done=self.done + done, left=self.left + unchanged, after=last_id, over=over)

    @property
    def processed(self) -> int:
        """Return the number of jobs processed so far, whether changed or not."""
        return self.done + self.left

    @property
    def most(self) -> int:
        """Return the maximum of the progress bar. It can exceed `total`, which may be a lower bound."""
        return max(self.total, self.processed, 1)

    @property
    def text(self) -> str:
        """Return a sentence that describes the progress."""
        number = formatting.number(self.done)
        if self.over:
            return gettext("Finished: %(number)s done.") % {"number": number}
        if self.about:
            return gettext("%(number)s done so far.") % {"number": number}
        return gettext("%(number)s of %(total)s done.") % {"number": number, "total": formatting.number(self.total)}

    @property
    def left_text(self) -> str:
        """Return a sentence with the number of jobs left unchanged, or "" if there are none."""
        if not self.left:
            return ""
        text = ngettext("%(number)s was left unchanged.", "%(number)s were left unchanged.", self.left)
        return text % {"number": formatting.number(self.left)}
