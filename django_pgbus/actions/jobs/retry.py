"""
Retry: put dead letters back in their queues, with the same ids.

`_retry()` yields pairs of an `Effect` and the ids of its jobs, or of a reason and the ids that were left unchanged.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from django.utils.translation import gettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.actions.jobs.base import Effect, JobAction, Outcome, Terms
from django_pgbus.actions.jobs.run_now import RUN_NOW, run_now, run_now_notes
from django_pgbus.jobs.outcomes import KeyConflict, LimitReached, Refusal
from django_pgbus.postgres.keys import stored
from django_pgbus.reporting import key_masking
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

    # The result has the retried `ids`, and as `members` those of them that were in a batch. `refused` has the jobs that a
    # uniqueness key or a concurrency limit has rejected. `skipped` has the children of workflows that no longer wait for
    # them. Such a child is retried only if the operator chose it on purpose, and then `terms.bulk` is False.
    redriven = redriving.redrive(ids, bulk=terms.bulk)
    yield RETRIED, frozenset(redriven.ids)
    yield LEFT_ITS_BATCH, redriven.members

    masked_names = key_masking.names_of(sorted(redriven.refused)) if redriven.refused else {}
    for id, refusal in redriven.refused.items():
        yield _describe_refusal(refusal, masked_names), [id]
    for id, workflow_id in redriven.skipped.items():
        text = gettext("its workflow %(id)s has ended or moved on; to run it anyway, retry it on its own")
        yield text % {"id": workflow_id}, [id]
    yield NO_LONGER_DEAD, set(ids).difference(redriven.ids, redriven.refused, redriven.skipped)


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
    oldest_first=True,
)
# For a selection that may mix dead letters with jobs that wait for their next attempt, as in `pgbus retry`.
RETRY_OR_RUN: Final = replace(
    RETRY,
    permissions={**RETRY.permissions, **RUN_NOW.permissions},
    fields=RETRY.fields + RUN_NOW.fields,
    notes=run_now_notes,
)
