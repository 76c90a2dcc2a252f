"""Retry: put dead letters back in their queues, with the same ids."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from django.utils.translation import gettext, ngettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.concurrency.policy import OrderedLimit
from django_pgbus.limits.newest.reading import superseded
from django_pgbus.operations.actions.jobs.base import Effect, JobAction, Outcome, Terms
from django_pgbus.operations.actions.jobs.run_now import RUN_NOW, run_now, run_now_notes
from django_pgbus.operations.reporting import formatting, key_masking
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.jobs.outcomes import KeyConflict, LimitReached, Refusal
from django_pgbus.storage.postgres.keys import stored
from django_pgbus.tasks import redriving

MAX_KEY_CHARACTERS: Final = 200

NO_LONGER_DEAD: Final = _("it is no longer a dead letter")
RETRIED: Final = Effect(
    json_field="requeued",
    log_text=_("Retried."),
    message=ngettext_lazy(
        "%(number)s job was queued for a retry.", "%(number)s jobs were queued for a retry.", "count"
    ),
)
LEFT_ITS_BATCH: Final = Effect(
    json_field="",
    log_text="",
    message=ngettext_lazy(
        "%(number)s retried job was already counted as failed by a batch. It will not be counted again, and "
        "a finished batch will not be reopened.",
        "%(number)s retried jobs were already counted as failed by a batch. They will not be counted again, "
        "and a finished batch will not be reopened.",
        "count",
    ),
    level="info",
)


def _retry(ids: list[int], state: str, terms: Terms) -> Iterator[Outcome]:
    if state != "dead":  # `pgbus retry` (RETRY_OR_RUN) also accepts jobs that wait for their next attempt.
        yield from run_now(ids, state, terms)
        return

    # The child of a workflow that no longer waits for it is skipped, unless the operator chose it on purpose.
    redriven = redriving.redrive(ids, bulk=terms.bulk)
    yield RETRIED, frozenset(redriven.ids)
    yield LEFT_ITS_BATCH, redriven.members

    masked_names = key_masking.key_names_of_jobs(sorted(redriven.refused)) if redriven.refused else {}
    halting_ids = _ids_that_halt_keys(redriven.refused)
    for id, refusal in redriven.refused.items():
        reason = _describe_refusal(refusal, masked_names)
        # This dead letter halts its concurrency key. The job that holds its uniqueness key may be parked behind that halt,
        # and would then never free the key, so tell the operator the ways out.
        if id in halting_ids:
            text = gettext(
                "%(reason)s. It still halts its concurrency key: discard it with Cancel (pgbus cancel %(id)s) to let the "
                "later jobs run, or cancel the other job and retry again"
            )
            reason = text % {"reason": reason, "id": id}
        yield reason, [id]
    for id, workflow_id in redriven.skipped.items():
        text = gettext("its workflow %(id)s has ended or moved on; to run it anyway, retry it on its own")
        yield text % {"id": workflow_id}, [id]
    yield NO_LONGER_DEAD, set(ids).difference(redriven.ids, redriven.refused, redriven.skipped)


def _ids_that_halt_keys(ids: Collection[int]) -> set[int]:
    """Return those of the dead letters that halt their concurrency keys."""
    stored_rules = key_masking.job_columns(ids, "id", "constraints")
    limits = {id: constraints.parse_or_empty(text).get(OrderedLimit) for id, text in stored_rules}
    return {id for id, limit in limits.items() if limit and limit.halts}


def superseded_notes(ids: Sequence[int], *, partial: bool = False) -> list[str]:
    """Return a warning if newer jobs of their keys have gone ahead of some of these dead letters."""
    newer_by_id = superseded(ids)
    if not newer_by_id:
        return []
    id = min(newer_by_id)
    text = ngettext(
        "Job %(id)s was superseded by job %(newer)s, a newer call with the same key. A retry runs the old arguments, "
        "and may undo the newer job's work.",
        "%(number)s jobs were superseded by newer calls with the same key, such as job %(id)s by job %(newer)s. A retry "
        "runs the old arguments, and may undo the newer jobs' work.",
        len(newer_by_id),
    )
    return [text % {"number": formatting.number(len(newer_by_id)), "id": id, "newer": newer_by_id[id]}]


def _describe_refusal(refusal: Refusal, masked_names: Mapping[str, str]) -> str:
    """Return why a job remains a dead letter. `masked_names` is {stored key: text to show} for the keys with a secret."""
    key = masked_names.get(stored(refusal.key), refusal.key)[:MAX_KEY_CHARACTERS]
    if isinstance(refusal, LimitReached):
        return gettext("its concurrency key %(key)s has reached its limit") % {"key": key}
    if isinstance(refusal, KeyConflict) and refusal.holder is not None:
        text = gettext("job or batch %(holder)s holds its uniqueness key %(key)s")
        return text % {"holder": refusal.holder, "key": key}
    # Another job had the uniqueness key, but ended before its id could be read.
    return gettext("other jobs held its uniqueness key %(key)s") % {"key": key}


RETRY: Final = JobAction(
    name="redrive",
    label=_("Retry"),
    permissions={"dead": "pgbus.redrive_dead_letter"},
    fields=("requeued",),
    question=ngettext_lazy("Retry %(number)s job?", "Retry %(number)s jobs?", "count"),
    button=ngettext_lazy("Retry %(number)s job", "Retry %(number)s jobs", "count"),
    warning=_(
        "A dead letter is requeued with the same ID, and its attempt count is reset. Effects of earlier "
        "attempts outside the database are not undone. A job remains a dead letter if another job holds its "
        "uniqueness key, or if its concurrency limit is reached and does not allow waiting. If the limit allows "
        "waiting, the job waits for a free slot. A batch that has already counted the job as failed"
        " does not count it again and is not reopened."
    ),
    apply=_retry,
    notes=superseded_notes,
    oldest_first=True,
)
# For a selection that may mix dead letters with jobs that wait for their next attempt, as in `pgbus retry`.
RETRY_OR_RUN: Final = replace(
    RETRY,
    permissions={**RETRY.permissions, **RUN_NOW.permissions},
    fields=RETRY.fields + RUN_NOW.fields,
    notes=lambda ids, partial=False: [*superseded_notes(ids), *run_now_notes(ids, partial=partial)],
)
