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
from django_pgbus.storage.jobs.stats import MAX_JOB_ID

# The name of the hidden form field for each number in `ActionProgress`. One more, "about", is `total_is_lower_bound`.
FORM_NAMES: Final = {"total": "total", "done": "done", "left": "left", "last_id": "after"}


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionProgress:
    """
    The progress of an action over several requests. A processed job is either `done` or `left` unchanged.

    `total` is the number of jobs on the confirmation page, and only a lower bound if counting stopped early. `last_id`
    is the id of the job that was processed last. `over` is true after the last request.
    """

    total: int
    total_is_lower_bound: bool = False
    done: int = 0
    left: int = 0
    last_id: int = 0
    over: bool = False

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> ActionProgress | None:
        """Read the progress from form data, or return None if its fields are missing or invalid."""
        try:
            numbers = {attribute: int(data[form_name]) for attribute, form_name in FORM_NAMES.items()}
        except (KeyError, ValueError):
            return None
        if not all(0 <= number <= MAX_JOB_ID for number in numbers.values()):
            return None
        return cls(**numbers, total_is_lower_bound=data.get("about") == "1", over=False)

    def hidden(self) -> list[tuple[str, Any]]:
        """Return the hidden form fields that carry the progress to the next request."""
        numbers = [(form_name, getattr(self, attribute)) for attribute, form_name in FORM_NAMES.items()]
        return [*numbers, ("about", int(self.total_is_lower_bound))]

    def advance(self, ids: Sequence[int], changed: int, *, over: bool) -> ActionProgress:
        """Return the progress after one more batch of jobs, whose ids are in the order of processing."""
        unchanged = len(ids) - changed
        last_id = ids[-1] if ids else self.last_id
        return replace(self, done=self.done + changed, left=self.left + unchanged, last_id=last_id, over=over)

    @property
    def processed(self) -> int:
        """Return the value of the progress bar."""
        return self.done + self.left

    @property
    def most(self) -> int:
        """Return the maximum of the progress bar. It can exceed `total`, which may be a lower bound."""
        return max(self.total, self.processed, 1)

    @property
    def text(self) -> str:
        """Return the headline of `progress.html`, such as "10,000 of 25,000 done"."""
        number = formatting.number(self.done)
        if self.over:
            return gettext("Finished: %(number)s done.") % {"number": number}
        if self.total_is_lower_bound:
            return gettext("%(number)s done so far.") % {"number": number}
        return gettext("%(number)s of %(total)s done.") % {"number": number, "total": formatting.number(self.total)}

    @property
    def left_text(self) -> str:
        """Return a sentence with the number of jobs left unchanged, or "" if there are none."""
        if not self.left:
            return ""
        text = ngettext("%(number)s was left unchanged.", "%(number)s were left unchanged.", self.left)
        return text % {"number": formatting.number(self.left)}
