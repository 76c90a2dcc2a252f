"""
Discard the jobs that are parked for concurrency keys or, with `share` in the query, those of one share of a key.

Workflows that have started their steps are kept, because their work would stay half done. Jobs that were parked after
the confirmation are kept too: it posts back the id of the newest parked job (`up_to`) and the database's time (`seen_at`).
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final, NamedTuple

from django.http import QueryDict
from django.utils.translation import gettext, ngettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.concurrency import operations as slot_operations
from django_pgbus.limits import concurrency_stats
from django_pgbus.limits.concurrency_stats import KeyStats, ListedShare
from django_pgbus.limits.stats import repair_of_halt
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.jobs import losses
from django_pgbus.operations.actions.keys import share_limit
from django_pgbus.operations.actions.keys.base import VIEW_LIMITED, logged_as, parse_seen_at
from django_pgbus.operations.reporting import formatting, parked_summary, shares
from django_pgbus.operations.reporting import keys as key_names
from django_pgbus.storage.jobs import blocked_executions
from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.tasks.results import parsed_id

DISCARDED: Final = formatting.counted(
    ngettext_lazy("%(number)s parked job was discarded.", "%(number)s parked jobs were discarded.", "count")
)


class Selection(NamedTuple):
    """The keys whose jobs to discard. With a `share`, there is one key, and its `parked` counts only that share's jobs."""

    keys: list[KeyStats]
    share: ListedShare | None = None

    @property
    def share_hash(self) -> str | None:
        """Return the hash of the share, or None for whole keys."""
        return self.share.hash if self.share else None


class DiscardParked(Action):
    """Discard the jobs that wait for a slot of some concurrency keys, except those newer than the confirmation."""

    name = "discard_parked"
    permissions = (VIEW_LIMITED, "pgbus.discard_parked")
    label = _("Discard parked jobs")
    not_found_message = _("Nothing was changed: no key was selected, or no job is parked for it any more.")

    def find(self, query: Data) -> Selection | None:
        """Return those of the keys that have parked jobs, and the share if the query names one."""
        # The admin can select several keys, whereas the command takes one.
        texts = query.getlist("key") if isinstance(query, QueryDict) else [query["key"]]
        keys = [key for key in key_names.named_concurrency_keys(texts) if key.parked]
        if not share_limit.is_asked_for(query):
            return Selection(keys) if keys else None

        found = shares.find_share(query["share"], [key.key for key in keys]) if len(texts) == 1 else []
        if not found or not found[0].parked.number:
            raise RefusedError(_("Nothing was changed: no job of this share is parked for this key."))
        return Selection([replace(keys[0], parked=found[0].parked)], found[0])

    def ask(self, selection: Selection) -> Confirmation:
        """Return the confirmation. For several keys, the operator must type the number of jobs."""
        keys = selection.keys
        kept_workflows = sum((_started_workflows(key, selection.share_hash) for key in keys), Count(0))
        parked = sum((key.parked for key in keys), Count(0))
        to_discard = max(0, parked.number - kept_workflows.number)
        params = {"number": formatting.count(Count(to_discard, parked.more))}

        ids = blocked_executions.preview_discard("semaphore", [key.key for key in keys], selection.share_hash)
        has_more = parked.number > MAX_COUNT  # The preview is cut off there.
        halted_by = _halting_jobs(keys)
        newest_id = max(key.highest or 0 for key in keys)
        return Confirmation(
            title=ngettext("Discard %(number)s parked job?", "Discard %(number)s parked jobs?", to_discard) % params,
            warning=ngettext(
                "%(number)s parked job will be cancelled. This cannot be undone, but if its page offers “Run again”, "
                "you can enqueue a copy. Jobs that hold a slot, and jobs parked from now on, are not affected.",
                "%(number)s parked jobs will be cancelled. This cannot be undone, but if the page of a job offers “Run "
                "again”, you can enqueue a copy. Jobs that hold a slot, and jobs parked from now on, are not affected.",
                to_discard,
            )
            % params,
            situation=" ".join(
                [*_describe_shares(selection), *map(_stays_halted, halted_by), *losses(ids, partial=has_more)]
            ),
            halted_by=halted_by,
            parked=parked_summary.summarize(ids, partial=has_more),
            aside=_kept_workflows_message(kept_workflows) if kept_workflows else "",
            key=", ".join(key.label for key in keys),
            button=ngettext("Discard %(number)s parked job", "Discard %(number)s parked jobs", to_discard) % params,
            destroys=True,
            hidden=[("up_to", newest_id), ("seen_at", keys[0].seen_at)],
            number_to_type=to_discard if len(keys) > 1 else None,
        )

    def has_valid_hidden_fields(self, data: Data) -> bool:
        """Require a valid `up_to`, the id of the newest job to discard."""
        return parsed_id(data.get("up_to", "")) is not None

    def carry_out(self, selection: Selection, data: Data, log: Operator) -> Result:
        """Discard the jobs. That takes several transactions, so write one log entry before each key and one after."""
        keys = selection.keys
        up_to = parsed_id(data["up_to"])
        discarded = 0
        kept_workflows = 0
        for key in keys:
            if _started_workflows(key, selection.share_hash) == key.parked:
                # All its parked jobs are kept, so there is nothing to log.
                kept_workflows += key.parked.number
                continue
            started = gettext("Started discarding the parked jobs up to job %(id)s.") % {"id": up_to}
            log(logged_as(key), _about(selection.share, started))
            done = slot_operations.discard_waiting(
                "semaphore", key.key, up_to=up_to, seen_at=parse_seen_at(data), share=selection.share_hash
            )
            log.log_ended_jobs(done.first_ids, _why_cancelled(selection))
            log(logged_as(key), _about(selection.share, DISCARDED(done)))
            discarded += done
            kept_workflows += done.workflows_left  # `done` is an int with this extra attribute.

        notes = [f"{_stays_halted(id)} {repair_of_halt(id)}" for id in _halting_jobs(keys)]
        if kept_workflows:
            notes.append(_kept_workflows_message(Count(kept_workflows, more=kept_workflows >= MAX_COUNT)))
        return Result(
            _about(selection.share, DISCARDED(discarded)),
            changed=bool(discarded),
            notes=notes,
            document={
                "key": keys[0].label,  # Only the command prints this, and it takes one key.
                "kind": "concurrency",
                "discarded": discarded,
                "workflows_kept": kept_workflows,
            },
        )


def _describe_shares(selection: Selection) -> list[str]:
    """Return a sentence on whose jobs are discarded, if they have shares."""
    if selection.share:
        text = gettext("Only the jobs of share “%(share)s” are discarded, including those that are not due yet.")
        return [text % {"share": formatting.printable(selection.share.name)}]

    one_per_key = concurrency_stats.shares_of([key.key for key in selection.keys if key.has_shares], 1)
    number = sum((share.waiting_shares for share in one_per_key), Count(0))
    text = ngettext(
        "The parked jobs belong to %(number)s share.",
        "The parked jobs belong to %(number)s shares. To discard those of one share only, use its row on Locks.",
        number.number,
    )
    return [text % {"number": formatting.count(number)}] if number.number else []


def _about(share: ListedShare | None, text: str) -> str:
    """Return a message, preceded by the name of the share that it is about."""
    if share is None:
        return text
    return gettext("Share “%(share)s”: %(text)s") % {"share": formatting.printable(share.name), "text": text}


def _why_cancelled(selection: Selection) -> str:
    if selection.share:
        return gettext("Cancelled with the other parked jobs of its share.")
    return gettext("Cancelled with the other parked jobs of its key.")


def _halting_jobs(keys: list[KeyStats]) -> list[int]:
    return [key.halted_by for key in keys if key.halted_by]


def _stays_halted(dead_letter: int) -> str:
    return gettext("The key stays halted by dead letter %(job)s, so new jobs will wait too.") % {"job": dead_letter}


def _started_workflows(key: KeyStats, share: str | None) -> Count:
    return blocked_executions.count_with_steps("semaphore", key.key, share)


def _kept_workflows_message(kept: Count) -> str:
    return ngettext(
        "%(number)s workflow is kept, because it has already started its steps. To end it, cancel it under Parked jobs.",
        "%(number)s workflows are kept, because they have already started their steps. To end them, cancel them "
        "under Parked jobs.",
        kept.number,
    ) % {"number": formatting.count(kept)}


DISCARD_PARKED: Final = DiscardParked()
