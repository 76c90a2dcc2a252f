"""Tell the operator what an action on jobs has done, and write it to the admin log."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from django.contrib import messages
from django.contrib.admin.models import CHANGE, LogEntry
from django.contrib.contenttypes.models import ContentType
from django.db.models import Model
from django.http import HttpRequest
from django.utils.translation import gettext, ngettext, ngettext_lazy

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs.labels import MODELS
from django_pgbus.operations.actions.jobs import Tally
from django_pgbus.operations.reporting.formatting import counted
from django_pgbus.storage.jobs.stats import ListedJob

MAX_REASON_MESSAGES: Final = 10
MAX_IDS_PER_MESSAGE: Final = 10
UNCHANGED: Final = ngettext_lazy(
    "%(number)s job was left unchanged (ID %(ids)s): %(reason)s.",
    "%(number)s jobs were left unchanged (IDs %(ids)s), each for this reason: %(reason)s.",
    "count",
)
MORE_UNCHANGED: Final = ngettext_lazy(
    "%(number)s more job was left unchanged.", "%(number)s more jobs were left unchanged.", "count"
)
NO_LONGER_MATCHING: Final = ngettext_lazy(
    "%(number)s job was left unchanged because its state changed after the confirmation was shown.",
    "%(number)s jobs were left unchanged because their states changed after the confirmation was shown.",
    "count",
)


def show_messages(page: PgbusAdmin, request: HttpRequest, tally: Tally, no_longer_matching: int) -> None:
    """
    Show one message for each effect, and one for each reason why jobs were left unchanged.

    `no_longer_matching` counts the jobs that the operator confirmed, but that the action's search did not find again.
    """
    for effect, number in tally.effects.items():
        page.message_user(request, counted(effect.message)(number), level=effect.level)

    warnings = list(_unchanged_texts(tally.unchanged))
    if no_longer_matching:
        warnings.append(counted(NO_LONGER_MATCHING)(no_longer_matching))
    if not tally.effects and not warnings:
        warnings.append(gettext("Nothing was changed. This action applies to none of the matching jobs."))
    for warning in warnings:
        page.message_user(request, warning, level=messages.WARNING)


def _unchanged_texts(reason_by_id: Mapping[int, str]) -> Iterator[str]:
    """Yield a sentence for each of the first reasons, and one that counts the other jobs."""
    ids_by_reason = defaultdict(list)
    for id, reason in reason_by_id.items():
        ids_by_reason[reason].append(id)
    reasons = list(ids_by_reason)

    for reason in reasons[:MAX_REASON_MESSAGES]:
        ids = ids_by_reason[reason]
        named_ids = ", ".join(str(id) for id in ids[:MAX_IDS_PER_MESSAGE])
        if len(ids) > MAX_IDS_PER_MESSAGE:
            named_ids += ", …"
        yield UNCHANGED % {
            "count": len(ids),
            "number": formatting.number(len(ids)),
            "ids": named_ids,
            "reason": formatting.printable(reason),
        }
    if other_jobs := sum(len(ids_by_reason[reason]) for reason in reasons[MAX_REASON_MESSAGES:]):
        yield counted(MORE_UNCHANGED)(other_jobs)


def log_changes(request: HttpRequest, jobs: Sequence[ListedJob], text: str, *, each_job: bool) -> None:
    """
    Write `text` to the admin log for these changed jobs.

    With `each_job`, every job gets its own entry. Otherwise each table gets one entry that lists the ids. `jobs` are
    given newest first, and logged oldest first.
    """
    user: Any = request.user.pk
    for place in sorted({job.place for job in jobs}):
        model = MODELS[place]
        jobs_of_table = [job for job in reversed(jobs) if job.place == place]
        if each_job:
            # Django logs model instances, of which it needs only the id and the name. Deferring the rest is faster.
            rows = [
                model.from_db(None, ("id", "task"), (job.id, formatting.printable(job.task))) for job in jobs_of_table
            ]
            LogEntry.objects.log_actions(user, rows, CHANGE, text)
        else:
            _log_together(user, model, [job.id for job in jobs_of_table], text)


def _log_together(user: Any, model: type[Model], ids: list[int], text: str) -> None:
    values = {"number": formatting.number(len(ids)), "first": ids[0], "last": ids[-1]}
    message = ngettext("%(log)s %(number)s job: %(ids)s", "%(log)s %(number)s jobs: %(ids)s", len(ids))
    LogEntry.objects.create(
        user_id=user,
        content_type_id=ContentType.objects.get_for_model(model).pk,
        object_repr=gettext("%(number)s jobs, from %(first)s to %(last)s") % values,
        action_flag=CHANGE,
        change_message=message % {**values, "log": text, "ids": ", ".join(formatting.ranges(ids))},
    )
