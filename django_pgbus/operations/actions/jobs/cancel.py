"""
Cancel and force cancel jobs.

A waiting job or a dead letter is archived at once. A running job is only marked, and its worker then stops it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Any, Final

from django.utils.translation import gettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.operations.actions.jobs.at_stake import losses
from django_pgbus.operations.actions.jobs.base import Effect, JobAction, Outcome, Terms
from django_pgbus.operations.actions.jobs.retry import NO_LONGER_DEAD
from django_pgbus.operations.reporting.workers import abandoned_ids
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.jobs.stats import ListedJob
from django_pgbus.storage.queues.stats import interrupted_ids

UNFINISHED: Final = ("ready", "running", "delayed", "parked")

CANCELLED: Final = Effect(
    json_field="discarded",
    log_text=_("Cancelled."),
    message=ngettext_lazy("%(number)s job was cancelled.", "%(number)s jobs were cancelled.", "count"),
)
ASKED_TO_STOP: Final = Effect(
    json_field="stop_requested",
    log_text=_("Cancellation requested while the job was running."),
    message=ngettext_lazy(
        "%(number)s job is running. Its worker was asked to stop it.",
        "%(number)s jobs are running. Their workers were asked to stop them.",
        "count",
    ),
    level="info",
)
INTERRUPTED: Final = Effect(
    json_field="stop_requested",
    log_text=_("Forced cancellation requested while the job was running."),
    message=ngettext_lazy(
        "%(number)s job is running. Its worker was asked to interrupt it.",
        "%(number)s jobs are running. Their workers were asked to interrupt them.",
        "count",
    ),
    level="info",
)
ABANDONED: Final = replace(
    ASKED_TO_STOP,
    message=ngettext_lazy(
        "%(number)s job is held by an unresponsive worker. It will be cancelled instead of running again.",
        "%(number)s jobs are held by unresponsive workers. They will be cancelled instead of running again.",
        "count",
    ),
)
ALREADY_ASKED: Final = _("its worker has already been asked to stop it")
ALREADY_FORCED: Final = _("its worker has already been asked to interrupt it")


def _cancel(ids: list[int], state: str, terms: Terms, *, force: bool = False) -> Iterator[Outcome]:
    """Cancel the jobs. `state` is "dead" if all are dead letters. With `force`, running jobs are also interrupted."""
    if state == "dead":
        cancelled_ids = frozenset(operations.discard_dead(ids))
        yield CANCELLED, cancelled_ids
        yield NO_LONGER_DEAD, set(ids) - cancelled_ids
        return

    already_forced = interrupted_ids(ids) if force else set()
    ids_to_cancel = [id for id in ids if id not in already_forced]
    # A running job is only `marked` for its worker to stop, unless its lease has expired (`recover`). If the operator chose
    # a debounced call on purpose, also cancel the job into which that call was merged (`merged_calls`).
    result = operations.cancel(ids_to_cancel, force=force, recover=True, merged_calls=not terms.bulk)
    with_unresponsive_worker = abandoned_ids(result.marked)

    yield CANCELLED, result.settled
    yield (INTERRUPTED if force else ASKED_TO_STOP), result.marked - with_unresponsive_worker
    yield ABANDONED, with_unresponsive_worker
    yield ALREADY_FORCED, already_forced
    yield gettext("it has already ended"), result.gone


def _has_restarted(job: Any) -> bool:
    """Return whether a finished job called `restart()`. `job` is a ListedJob or a model's row."""
    if isinstance(job, ListedJob):  # It comes without its result, so this takes a query.
        return bool(operations.successors([job.id]))
    if getattr(job, "result", None) is None:  # Only the row of a finished job can have a result.
        return False
    result = job.view.result  # `restart()` stores a result such as {"restarted_as": "42"}.
    return isinstance(result, dict) and list(result) == ["restarted_as"]


CANCEL: Final = JobAction(
    name="discard",
    label=_("Cancel"),
    permissions={**dict.fromkeys(UNFINISHED, "pgbus.discard_job"), "dead": "pgbus.discard_dead_letter"},
    fields=("discarded", "stop_requested"),
    question=ngettext_lazy("Cancel %(number)s job?", "Cancel %(number)s jobs?", "count"),
    button=ngettext_lazy("Cancel %(number)s job", "Cancel %(number)s jobs", "count"),
    warning=_(
        "A cancelled job never runs again and is moved to the finished jobs. A running job is asked to stop; "
        "if it succeeds first, it counts as succeeded."
    ),
    apply=_cancel,
    why_not_applicable=lambda job: ALREADY_ASKED if getattr(job, "discard_requested", False) else "",
    notes=losses,
    destroys=True,
)
FORCE_CANCEL: Final = replace(
    CANCEL,
    name="force_cancel",
    label=_("Force cancel"),
    permissions={"running": "pgbus.force_cancel_job"},
    question=ngettext_lazy("Force cancel %(number)s job?", "Force cancel %(number)s jobs?", "count"),
    button=ngettext_lazy("Force cancel %(number)s job", "Force cancel %(number)s jobs", "count"),
    warning=_(
        "A running job is interrupted wherever it is, even if its task never checks for cancellation. Its work "
        "outside a database transaction may be left half done. The job never runs again. If it is blocked in a "
        "thread, its worker process is ended, and that process's other jobs can start again from the beginning."
    ),
    apply=partial(_cancel, force=True),
    why_not_applicable=lambda job: ALREADY_FORCED if getattr(job, "interrupt_requested", False) else "",
)
# For a job that has succeeded by calling `restart()`. Cancelling it cancels the job that now continues its work.
CANCEL_SERIES: Final = replace(
    CANCEL,
    label=_("Cancel the latest job of this series"),
    permissions={"succeeded": "pgbus.discard_job"},
    why_not_applicable=lambda job: "" if _has_restarted(job) else gettext("it has already ended"),
    notes=lambda ids, partial=False: losses(list(operations.successors(ids).values())),
)
