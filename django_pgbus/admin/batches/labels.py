"""Labels that describe the status of a batch, of the jobs in it (its members) and of its callbacks."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from typing import Any, Final

from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.markup import path_html
from django_pgbus.admin.common.payloads import MAX_CHARACTERS
from django_pgbus.admin.jobs.base import MAX_DESCRIPTION_CHARACTERS
from django_pgbus.batches.stats import BatchStats, Member, Places
from django_pgbus.diagnostics import job_status
from django_pgbus.diagnostics.job_status import DisplayStatus, StatusKind, SystemSnapshot, Text

MAX_CALLBACKS: Final = 20  # The most callbacks that a batch's page lists. Only a manually edited batch has more.
MAX_DELAY_SECONDS: Final = 10**9


def standing(batch: Any) -> DisplayStatus:
    """Return the status of a batch: finished, about to finish, or how many of its jobs are unfinished."""
    total, failed, outstanding = batch.stats.total, batch.stats.failed, batch.stats.outstanding
    if batch.finished_at:
        numbers = {"failed": formatting.count(failed), "total": formatting.count(total)}
        if failed:
            text = ngettext("The batch's only member failed.", "%(failed)s of %(total)s members failed.", total.number)
            return DisplayStatus(kind=StatusKind.LOST, state=_("finished"), reason=text % numbers)
        text = ngettext("The batch's only member succeeded.", "All %(total)s members succeeded.", total.number)
        reason: Text = text % numbers if total else _("The batch had no members.")
        return DisplayStatus(kind=StatusKind.READY, state=_("finished"), reason=reason)
    if not outstanding:
        reason = _("All members have ended. A worker will finish the batch within seconds.")
        return DisplayStatus(kind=StatusKind.RUNNING, state=_("about to finish"), reason=reason)
    state = ngettext("%(number)s outstanding", "%(number)s outstanding", outstanding.number)
    reason = _("The batch finishes and enqueues its callbacks when its last member ends.")
    return DisplayStatus(
        kind=StatusKind.RUNNING, state=state % {"number": formatting.count(outstanding)}, reason=reason
    )


def member_standing(member: Member, situation: SystemSnapshot) -> DisplayStatus:
    """Return the status of an unfinished job in a batch."""
    row: Any = member
    match member.place:
        case "delayed":
            return job_status.describe_delayed(row, situation)
        case "parked":
            return job_status.describe_parked(row, situation)
    return job_status.describe_queued(row, situation)


def missing_members_notice(found: BatchStats, places: Places) -> str:
    """
    Return a notice if some of the batch's failed jobs have since been requeued (redriven), discarded or removed.

    Return "" if there are none, or if there were too many failed jobs to count exactly.
    """
    number = found.failed.number - places.dead.number
    if number <= 0 or found.failed.more or places.dead.more:
        return ""
    text = ngettext(
        "%(number)s failed member is no longer a dead letter because it was redriven, discarded or removed. A "
        "redriven job is not counted in this batch again.",
        "%(number)s failed members are no longer dead letters because they were redriven, discarded or removed."
        " A redriven job is not counted in this batch again.",
        number,
    )
    return text % {"number": formatting.number(number)}


def callbacks(batch: Any) -> Iterator[dict[str, Any]]:
    """Yield a table row for each of the batch's callbacks."""
    try:
        stored = json.loads(batch.callbacks)
    except (ValueError, RecursionError):  # The column was edited manually and is not valid JSON.
        stored = {}
    known = stored.items() if isinstance(stored, dict) else ()
    for event, callback in list(known)[:MAX_CALLBACKS]:
        one = callback if isinstance(callback, dict) else {}
        later = one.get("due_in")
        when, may_be_enqueued = _when(str(event), batch)
        yield {
            "event": formatting.shortened(str(event), MAX_DESCRIPTION_CHARACTERS),
            "task": str(one.get("task", "")),
            "path": path_html(str(one.get("task", ""))),
            "queue": formatting.printable(str(one.get("queue", ""))),
            "when": when,
            "later": formatting.age(later)
            if may_be_enqueued and isinstance(later, (int, float)) and 0 < later < MAX_DELAY_SECONDS
            else "",
        }


def _when(event: str, batch: Any) -> tuple[str, bool]:
    """Return a label for when the callback is enqueued (or why it is not), and False if it will never be enqueued."""
    match event, batch.finished_at is not None, bool(batch.stats.failed):
        case ("on_finish", True, _) | ("on_success", True, False) | ("on_failure", True, True):
            return gettext("enqueued when the batch finished"), True
        case ("on_success", _, True):
            return gettext("not enqueued: a member failed"), False
        case ("on_failure", True, False):
            return gettext("not enqueued: no member failed"), False
        case ("on_finish", False, _) | ("on_failure", False, True):
            return gettext("when the last member has ended"), True
        case ("on_success", False, False):
            return gettext("when the last member has ended, if none fails"), True
        case ("on_failure", False, False):
            return gettext("when the last member has ended, if any fails"), True
    return "", False


def pretty(text: str) -> str:
    """Return the JSON indented, or unchanged if it cannot be parsed."""
    with contextlib.suppress(ValueError, RecursionError):
        text = json.dumps(json.loads(text), indent=2, ensure_ascii=False)
    return formatting.printable(text, MAX_CHARACTERS)
