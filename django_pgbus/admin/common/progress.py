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

from django.contrib.admin.models import CHANGE, LogEntry
from django.contrib.contenttypes.models import ContentType
from django.http import HttpRequest
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import BoundedPaginator, PageTimeoutError, bounded, estimated_row_count

MAX_COUNTED_ROWS: Final = 1_000_000
COUNT_TIMEOUT_MS: Final = 2_000


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionProgress:
    """
    The progress of an admin action that runs over several requests.

    `done` counts the changed jobs and `left` the jobs left unchanged. `about` is true if `total` is an estimate.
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
        """Return the maximum of the progress bar. It can exceed `total`, because an estimate may be too low."""
        return max(self.total, self.processed, 1)

    @property
    def text(self) -> str:
        """Return a sentence that describes the progress."""
        number, total = formatting.number(self.done), formatting.number(self.total)
        if self.over:
            return gettext("Finished: %(number)s done.") % {"number": number}
        template = (
            gettext("%(number)s of about %(total)s done.") if self.about else gettext("%(number)s of %(total)s done.")
        )
        return template % {"number": number, "total": total}

    @property
    def left_text(self) -> str:
        """Return a sentence with the number of jobs left unchanged, or "" if there are none."""
        if not self.left:
            return ""
        text = ngettext("%(number)s was left unchanged.", "%(number)s were left unchanged.", self.left)
        return text % {"number": formatting.number(self.left)}


def count_selection(paginator: Any) -> tuple[int, bool]:
    """
    Return the number of selected rows and whether it is an estimate.

    The number is exact if it is at most `MAX_COUNTED_ROWS` and the count query finishes within its timeout.
    """
    assert isinstance(paginator, BoundedPaginator)
    if not paginator.more:
        return paginator.found, False
    rows: Any = paginator.object_list
    try:
        with bounded(COUNT_TIMEOUT_MS):
            number = int(rows.order_by().values("pk")[: MAX_COUNTED_ROWS + 1].count())
    except PageTimeoutError:
        return paginator.found, True
    if number <= MAX_COUNTED_ROWS:
        return number, False
    return max(number - 1, 0 if rows.query.where else estimated_row_count(rows.model)), True


def log_bulk_action(request: HttpRequest, rows: Sequence[Any], log: str) -> None:
    """Write a single admin log entry for all rows of one transaction, with their count and ids."""
    ids = sorted(row.pk for row in rows)
    text = ngettext("%(log)s %(number)s job: %(ids)s", "%(log)s %(number)s jobs: %(ids)s", len(ids))
    kind = ContentType.objects.get_for_model(rows[0], for_concrete_model=False)
    LogEntry.objects.create(
        user_id=request.user.pk,  # type: ignore[misc]
        content_type_id=kind.pk,
        object_id=None,
        object_repr=gettext("%(number)s jobs, from %(first)s to %(last)s")
        % {"number": formatting.number(len(ids)), "first": ids[0], "last": ids[-1]},
        action_flag=CHANGE,
        change_message=text
        % {"log": log, "number": formatting.number(len(ids)), "ids": ", ".join(formatting.ranges(ids))},
    )
