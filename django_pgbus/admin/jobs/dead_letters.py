"""The dead letters page: jobs that failed permanently, with actions to redrive or discard them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any, Final

from django.contrib import admin, messages
from django.utils.translation import gettext, ngettext, ngettext_lazy, pgettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.actions import ActionOutcome, JobAction
from django_pgbus.admin.jobs.all_jobs import AllJobsAdmin
from django_pgbus.jobs import create, operations
from django_pgbus.jobs.outcomes import AdmissionResult, KeyConflict, LimitReached
from django_pgbus.jobs.stats import DEAD
from django_pgbus.postgres.keys import stored
from django_pgbus.reporting import job_status, keys
from django_pgbus.reporting.formatting import counted
from django_pgbus.reporting.job_status import DisplayStatus

# The most error messages shown for dead letters that could not be requeued, one each. The rest are only counted.
MAX_REPORTED_REJECTIONS: Final = 10
MAX_KEY_CHARACTERS: Final = 200


def _redrive(ids: Sequence[int], seen: datetime | None, *, bulk: bool = True) -> list[ActionOutcome]:
    redriven = create.redrive(ids, bulk=bulk)
    done, refused = frozenset(redriven.ids), frozenset(redriven.refused)
    return [
        ActionOutcome(
            done,
            gettext("Redriven."),
            ngettext_lazy("%(number)s dead letter was redriven.", "%(number)s dead letters were redriven.", "count"),
        ),
        ActionOutcome(
            frozenset(redriven.members),
            "",
            ngettext_lazy(
                "%(number)s redriven job was already counted as failed by a batch. It will not be counted again, and "
                "a finished batch will not be reopened.",
                "%(number)s redriven jobs were already counted as failed by a batch. They will not be counted again, "
                "and a finished batch will not be reopened.",
                "count",
            ),
            messages.INFO,
            "members",
        ),
        *_rejection_outcomes(redriven.refused),
        ActionOutcome(
            frozenset(redriven.skipped),
            "",
            ngettext_lazy(
                "%(number)s dead letter was skipped because it is a child of a workflow that has ended or moved on. "
                "To run it anyway, redrive it from its own page.",
                "%(number)s dead letters were skipped because they are children of workflows that have ended or moved "
                "on. To run one anyway, redrive it from its own page.",
                "count",
            ),
            messages.WARNING,
            "skipped",
        ),
        _missing_outcome(ids, done.union(refused, redriven.skipped)),
    ]


def _rejection_outcomes(refused: Mapping[int, AdmissionResult]) -> Iterator[ActionOutcome]:
    """Yield an outcome with the reason for each of the first few jobs that could not be requeued, then one for the rest."""
    named = sorted(refused)[:MAX_REPORTED_REJECTIONS]
    names = keys.names_of(named)
    for id in named:
        outcome = refused[id]
        if isinstance(outcome, (KeyConflict, LimitReached)):
            outcome = replace(outcome, key=names.get(stored(outcome.key), outcome.key))
        why = _rejection_message(id, outcome)
        yield ActionOutcome(frozenset([id]), "", why, messages.WARNING, why)
    yield ActionOutcome(
        frozenset(refused) - {*named},
        "",
        ngettext_lazy(
            "%(number)s more dead letter was not redriven because of a uniqueness key that is in use or a "
            "concurrency limit.",
            "%(number)s more dead letters were not redriven because of a uniqueness key that is in use or a "
            "concurrency limit.",
            "count",
        ),
        messages.WARNING,
        "more",
    )


def _rejection_message(id: int, refused: AdmissionResult) -> str:
    match refused:
        case KeyConflict(key=key, holder=None):
            text = gettext("Dead letter %(id)s was not redriven: other jobs held its uniqueness key %(key)s.")
            return text % {"id": id, "key": formatting.printable(key[:MAX_KEY_CHARACTERS])}
        case KeyConflict(key=key, holder=holder):
            text = gettext("Dead letter %(id)s was not redriven: %(holder)s holds its uniqueness key %(key)s.")
            return text % {"id": id, "holder": holder, "key": formatting.printable(key[:MAX_KEY_CHARACTERS])}
        case LimitReached(key=key, to=to):
            text = ngettext(
                "Dead letter %(id)s was not redriven: its concurrency key %(key)s has reached the limit of %(to)s "
                "running or waiting job.",
                "Dead letter %(id)s was not redriven: its concurrency key %(key)s has reached the limit of %(to)s "
                "running or waiting jobs.",
                to,
            )
            return text % {"id": id, "to": formatting.number(to), "key": formatting.printable(key[:MAX_KEY_CHARACTERS])}
    return gettext("Dead letter %(id)s was not redriven.") % {"id": id}


def _discard(ids: Sequence[int], seen: datetime | None) -> list[ActionOutcome]:
    done = frozenset(operations.discard_dead(ids))
    return [
        ActionOutcome(
            done,
            gettext("Discarded."),
            ngettext_lazy("%(number)s dead letter was discarded.", "%(number)s dead letters were discarded.", "count"),
        ),
        _missing_outcome(ids, done),
    ]


def _missing_outcome(ids: Sequence[int], done: frozenset[int]) -> ActionOutcome:
    return ActionOutcome(
        frozenset(ids) - done,
        "",
        ngettext_lazy(
            "%(number)s dead letter had already been redriven or removed.",
            "%(number)s dead letters had already been redriven or removed.",
            "count",
        ),
        messages.WARNING,
    )


REDRIVE: Final = JobAction(
    name="redrive",
    permission="pgbus.redrive_dead_letter",
    label=_("Redrive"),
    menu_label=_("Redrive selected %(verbose_name_plural)s"),
    question=counted(ngettext_lazy("Redrive %(number)s dead letter?", "Redrive %(number)s dead letters?", "count")),
    button=counted(ngettext_lazy("Redrive %(number)s dead letter", "Redrive %(number)s dead letters", "count")),
    warning=_(
        "A redriven job is requeued with the same ID, and its attempt count is reset. Effects of earlier "
        "attempts outside the database are not undone. A job remains a dead letter if another job holds its "
        "uniqueness key, or if its concurrency limit is reached and does not allow waiting. If the limit allows "
        "waiting, the job waits for a free slot. A batch that has already counted the job as failed"
        " does not count it again and is not reopened."
    ),
    carry_out=_redrive,
    carry_out_one=partial(_redrive, bulk=False),
)

DISCARD: Final = JobAction(
    name="discard",
    permission="pgbus.discard_dead_letter",
    label=_("Discard"),
    menu_label=_("Discard selected %(verbose_name_plural)s"),
    question=counted(ngettext_lazy("Discard %(number)s dead letter?", "Discard %(number)s dead letters?", "count")),
    button=counted(ngettext_lazy("Discard %(number)s dead letter", "Discard %(number)s dead letters", "count")),
    warning=_(
        "A discarded job never runs again. It is moved to the finished jobs and kept for their retention period."
    ),
    carry_out=_discard,
    destroys=True,
)


class DeadLetterAdmin(AllJobsAdmin):
    """The admin page for jobs that failed permanently."""

    place = DEAD
    job_actions = (REDRIVE, DISCARD)
    arrival_field = "died_at"
    fieldsets = (
        (_("Task"), {"fields": ("task_path", "arguments")}),
        (_("Failure"), {"fields": ("died", "reason_text", "attempts", "delivery")}),
        (
            pgettext_lazy("noun: the execution of a job", "Run"),
            {"fields": ("queue", "priority", "worker_name", "started", "enqueued")},
        ),
    )

    def standing(self, row: Any) -> DisplayStatus:
        """Return the dead letter's status, with the reason why it is not retried."""
        text = gettext("This job will not be retried automatically: %(reason)s.")
        return job_status.describe_dead(row, row.situation, text % {"reason": row.get_reason_display()})

    @admin.display(description=_("reason"))
    def reason_text(self, obj: Any) -> str:
        """Return the reason why the job became a dead letter."""
        return str(obj.get_reason_display())

    @admin.display(description=_("failed at"))
    def died(self, obj: Any) -> str:
        """Return when the job became a dead letter."""
        return formatting.timestamp(obj.died_at)
