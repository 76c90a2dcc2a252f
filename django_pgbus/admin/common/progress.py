"""
Track an admin action that covers too many jobs for one request and therefore runs over several.

Each request processes the jobs after the last id of the previous request, so no job is processed twice. The progress is
kept in hidden form fields. Those fields grant nothing: every request evaluates the selection and checks the permissions
again.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionProgress:
    """
    The progress of an admin action that runs over several requests.

    `done` counts the changed jobs and `left` the jobs left unchanged. `about` is true if `total` is a lower bound.
    `after` is the last id processed, and `over` is true once the action has finished.
    """

    total: int
    about: bool = False
    done: int = 0
    left: int = 0
    after: int = 0
    over: bool = False

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> ActionProgress | None:
        """Read the progress from form data, or return None if its fields are missing or invalid."""
        try:
            total, done, left, after = (int(data[name]) for name in ("total", "done", "left", "after"))
        except (KeyError, ValueError):
            return None
        sane = all(0 <= number < 2**63 for number in (total, done, left, after))
        return cls(total=total, about=data.get("about") == "1", done=done, left=left, after=after) if sane else None

    def hidden(self) -> list[tuple[str, Any]]:
        """Return the hidden form fields that carry the progress to the next request."""
        numbers = [(name, getattr(self, name)) for name in ("total", "done", "left", "after")]
        return [*numbers, ("about", int(self.about))]

    def advance(self, ids: Sequence[int], done: int, *, over: bool) -> ActionProgress:
        """Return the progress after processing `ids`, of which `done` were changed."""
        left = self.left + len(ids) - done
        return replace(self, done=self.done + done, left=left, after=ids[-1] if ids else self.after, over=over)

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
        number, total = formatting.number(self.done), formatting.number(self.total)
        if self.over:
            return gettext("Finished: %(number)s done.") % {"number": number}
        if self.about:
            return gettext("%(number)s done so far.") % {"number": number}
        return gettext("%(number)s of %(total)s done.") % {"number": number, "total": total}

    @property
    def left_text(self) -> str:
        """Return a sentence with the number of jobs left unchanged, or "" if there are none."""
        if not self.left:
            return ""
        text = ngettext("%(number)s was left unchanged.", "%(number)s were left unchanged.", self.left)
        return text % {"number": formatting.number(self.left)}
