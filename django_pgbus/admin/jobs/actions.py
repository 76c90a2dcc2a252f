"""Admin actions on unfinished jobs: run now, hand back (requeue a running job) and discard."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from django.contrib import messages
from django.utils.translation import gettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common.actions import ActionOutcome, JobAction
from django_pgbus.jobs import operations
from django_pgbus.reporting.formatting import counted
from django_pgbus.reporting.workers import abandoned_ids

# --- run now ------------------------------------------------------------------------------------------


def _run_now(ids: Sequence[int], seen: datetime | None) -> list[ActionOutcome]:
    outcome = operations.run_now(ids)
    return [
        ActionOutcome(
            outcome.in_line,
            gettext("Run now."),
            ngettext_lazy("%(number)s job is now ready to run.", "%(number)s jobs are now ready to run.", "count"),
        ),
        ActionOutcome(
            outcome.parked,
            gettext("Run now."),
            ngettext_lazy(
                "%(number)s job is now due. It will run when its concurrency slot or uniqueness key is free.",
                "%(number)s jobs are now due. Each will run when its concurrency slot or uniqueness key is free.",
                "count",
            ),
            messages.INFO,
            "parked",
        ),
        ActionOutcome(
            outcome.left,
            "",
            ngettext_lazy(
                "%(number)s job was not scheduled for later and was left unchanged.",
                "%(number)s jobs were not scheduled for later and were left unchanged.",
                "count",
            ),
            messages.WARNING,
        ),
    ]


RUN_NOW: Final = JobAction(
    name="run_now",
    permission="pgbus.run_job_now",
    label=_("Run now"),
    menu_label=_("Run selected %(verbose_name_plural)s now"),
    question=counted(ngettext_lazy("Run %(number)s job now?", "Run %(number)s jobs now?", "count")),
    button=counted(ngettext_lazy("Run %(number)s job now", "Run %(number)s jobs now", "count")),
    warning=_(
        "The job will become due now and join the end of its queue. Its attempt count and history are kept. "
        "Concurrency limits still apply, so the job may have to wait for a free slot. If its queue is paused,"
        " it will wait until the queue is resumed."
    ),
    carry_out=_run_now,
    applies_to=lambda row: getattr(row, "due_at", None) is not None,
)

# --- hand back ----------------------------------------------------------------------------------------


def _hand_back(ids: Sequence[int], seen: datetime | None) -> list[ActionOutcome]:
    returned = frozenset(operations.requeue_running(ids, seen))
    return [
        ActionOutcome(
            returned,
            gettext("Taken from its worker while running, and requeued."),
            ngettext_lazy(
                "%(number)s job was taken from its worker and requeued.",
                "%(number)s jobs were taken from their workers and requeued.",
                "count",
            ),
        ),
        ActionOutcome(
            frozenset(ids) - returned,
            "",
            ngettext_lazy(
                "%(number)s job was left unchanged: it was not running, had been picked up by a worker again, or is "
                "being discarded.",
                "%(number)s jobs were left unchanged: they were not running, had been picked up by a worker again, or "
                "are being discarded.",
                "count",
            ),
            messages.WARNING,
        ),
    ]


def _is_running(row: Any) -> bool:
    return getattr(row, "leased_until", None) is not None and not row.discard_requested


HAND_BACK: Final = JobAction(
    name="hand_back",
    permission="pgbus.hand_back_job",
    label=_("Hand back"),
    menu_label=_("Hand back selected %(verbose_name_plural)s"),
    question=counted(ngettext_lazy("Hand back %(number)s running job?", "Hand back %(number)s running jobs?", "count")),
    button=counted(ngettext_lazy("Hand back %(number)s job", "Hand back %(number)s jobs", "count")),
    warning=_(
        "The job will be taken from its worker and requeued without counting an attempt. The result of the "
        "current run will be ignored, but that run will not stop immediately. It may overlap with the new run"
        " until the worker's next heartbeat, or longer if it cannot be interrupted, so effects outside the "
        "database may happen twice. If the job finishes before you confirm, nothing will be changed."
    ),
    carry_out=_hand_back,
    destroys=True,
    applies_to=_is_running,
)

# --- discard ------------------------------------------------------------------------------------------


def _discard(ids: Sequence[int], seen: datetime | None) -> list[ActionOutcome]:
    outcome = operations.cancel(ids)
    abandoned, requested = abandoned_ids(outcome.marked), gettext("Discard requested while the job was running.")
    return [
        ActionOutcome(
            outcome.settled,
            gettext("Discarded."),
            ngettext_lazy("%(number)s job was discarded.", "%(number)s jobs were discarded.", "count"),
        ),
        ActionOutcome(
            outcome.marked - abandoned,
            requested,
            ngettext_lazy(
                "%(number)s job is running. Its worker was asked to stop it.",
                "%(number)s jobs are running. Their workers were asked to stop them.",
                "count",
            ),
            messages.INFO,
        ),
        ActionOutcome(
            abandoned,
            requested,
            ngettext_lazy(
                "%(number)s job is held by an unresponsive worker. It will be discarded instead of running again.",
                "%(number)s jobs are held by unresponsive workers. They will be discarded instead of running again.",
                "count",
            ),
            messages.INFO,
            "abandoned",
        ),
        ActionOutcome(
            outcome.gone,
            "",
            ngettext_lazy(
                "%(number)s job had already ended and was left unchanged.",
                "%(number)s jobs had already ended and were left unchanged.",
                "count",
            ),
            messages.WARNING,
        ),
    ]


DISCARD: Final = JobAction(
    name="discard",
    permission="pgbus.discard_job",
    label=_("Discard"),
    menu_label=_("Discard selected %(verbose_name_plural)s"),
    question=counted(ngettext_lazy("Discard %(number)s job?", "Discard %(number)s jobs?", "count")),
    button=counted(ngettext_lazy("Discard %(number)s job", "Discard %(number)s jobs", "count")),
    warning=_(
        "A discarded job never runs again and is moved to the finished jobs. A running job is asked to stop; "
        "if it succeeds first, it counts as succeeded. A batch counts a discarded member as failed."
    ),
    carry_out=_discard,
    destroys=True,
)


def _discard_series(ids: Sequence[int], seen: datetime | None) -> list[ActionOutcome]:
    """Report the outcome under the id that the user chose, because only jobs of this page's table are logged."""
    return [replace(outcome, ids=frozenset(ids)) for outcome in _discard(ids, seen) if outcome.ids]


def _has_restarted(row: Any) -> bool:
    if getattr(row, "result", None) is None:  # The copies of an event are listed without their results.
        return False
    return isinstance(result := row.view.result, dict) and list(result) == ["restarted_as"]


DISCARD_SERIES: Final = replace(
    DISCARD,
    label=_("Discard the latest job of this series"),
    carry_out=_discard_series,
    applies_to=_has_restarted,
)
