"""
Release the slots of a concurrency key, so that its parked jobs can start.

The confirmation posts back what the operator saw. `seen_at` is the database's time. `running` lists the runs that held
a slot and a valid lease (`KeyStats.leased`), as in "41:1,57:3": each is a job's id and its delivery number.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Final

from django.utils.translation import gettext, ngettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.concurrency import operations as slot_operations
from django_pgbus.limits.concurrency_stats import KeyStats
from django_pgbus.limits.stats import describe_halt
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.keys.base import VIEW_LIMITED, logged_as, parse_seen_at
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting import keys as key_names
from django_pgbus.storage.postgres.keys import StoredKey
from django_pgbus.tasks.results import parsed_id

RELEASED: Final = formatting.counted(
    ngettext_lazy("%(number)s slot was released.", "%(number)s slots were released.", "count")
)


class Release(Action):
    """
    Release the slots of a concurrency key, except those that were taken after the confirmation.

    A running job loses its slot only if the confirmation showed that same run of the job to the operator.
    """

    name = "release"
    permissions = (VIEW_LIMITED, "pgbus.release_slot")
    label = _("Release")
    not_found_message = _("Nothing was changed: no job holds a concurrency slot of this key any more.")
    refusal = _(
        "An ordered job keeps its slot until it ends, so that no later job overtakes it. To let the next job start, "
        "cancel the job that holds the slot or, if it is a dead letter, retry it."
    )

    def find(self, query: Data) -> KeyStats | None:
        """Return the key's statistics if any of its slots is held."""
        key_stats = key_names.concurrency_key(query.get("key", ""))
        return key_stats if key_stats and key_stats.slots else None

    def ask(self, key_stats: KeyStats) -> Confirmation:
        """Return the confirmation, with a stronger warning if a job that holds a slot is running."""
        holder_ids = [holder.message for holder in key_stats.holders]
        if key_stats.ordered:
            title = gettext("This slot cannot be released")
            refusal = partial(Confirmation, title=title, warning=self.refusal, key=key_stats.label)
            if key_stats.halted_by:
                return refusal(halted_by=[key_stats.halted_by])
            return refusal(cancel_instead=holder_ids)

        slots = key_stats.slots.number
        params = {"number": formatting.count(key_stats.slots)}
        running = len(key_stats.leased)
        if running:
            title = ngettext(
                "Release %(number)s slot although a job is running?",
                "Release %(number)s slots although jobs are running?",
                slots,
            )
        else:
            title = ngettext("Release %(number)s slot?", "Release %(number)s slots?", slots)
        return Confirmation(
            title=title % params,
            warning=_release_warning(running),
            key=key_stats.label,
            situation=gettext(
                "The jobs that are parked now run first. A job that loses its slot runs again after them, and may hold "
                "up the key again. If it should not run again, cancel it instead."
            ),
            cancel_instead=holder_ids,
            highlights_warning=bool(running),
            destroys=bool(running),
            button=ngettext("Release %(number)s slot", "Release %(number)s slots", slots) % params,
            hidden=[("running", ",".join(sorted(key_stats.leased))), ("seen_at", key_stats.seen_at)],
        )

    def carry_out(self, key_stats: KeyStats, data: Data, log: Operator) -> Result:
        """Release the slots. Runs that the confirmation did not show keep theirs."""
        if key_stats.halted_by:
            raise RefusedError(f"{self.refusal} {describe_halt(key_stats.halted_by)}")
        if key_stats.ordered:
            raise RefusedError(self.refusal)

        shown_runs = _parse_runs(data.get("running", "").split(","))
        unseen_runs = _parse_runs(key_stats.leased) - shown_runs
        # A running job loses its slot only if its run was shown. A slot that was taken after `seen_at` is never released.
        release = partial(
            slot_operations.release,
            StoredKey(key_stats.key),
            even_running=bool(shown_runs),
            only=shown_runs,
            seen_at=parse_seen_at(data),
        )
        released = log.change(logged_as(key_stats), release, RELEASED)

        notes = [_unseen_runs_note(len(unseen_runs))] if unseen_runs else []
        if not released:
            if unseen_runs:
                raise RefusedError(notes[0])
            raise RefusedError(
                _("Nothing was changed: the slots have passed to other jobs, or their jobs are being updated.")
            )
        document = {"key": key_stats.label, "kind": "concurrency", "released": released}
        return Result(RELEASED(released), notes=notes, document=document)


def _release_warning(running: int) -> str:
    """Return what a release does when this many of the holders are running."""
    if not running:
        return gettext(
            "None of the jobs that hold a slot of this key is running. The slots will be released, and parked "
            "jobs will take them, up to the limit. A job that loses its slot must acquire a new one before it "
            "runs again, and is parked if none is free."
        )
    return ngettext(
        "%(number)s job that holds a slot of this key is probably still running: its lease has not expired. "
        "If you release the slot, another job will start alongside it. The running job will be asked to stop "
        "and its result will be ignored, but it may keep working until notified. It will be requeued and run "
        "again from the start.",
        "%(number)s jobs that hold slots of this key are probably still running: their leases have not "
        "expired. If you release the slots, other jobs will start alongside them. The running jobs will be "
        "asked to stop and their results will be ignored, but they may keep working until notified. They will"
        " be requeued and run again from the start.",
        running,
    ) % {"number": formatting.number(running)}


def _unseen_runs_note(number: int) -> str:
    return ngettext(
        "%(number)s running job was not listed when you confirmed and keeps its slot.",
        "%(number)s running jobs were not listed when you confirmed and keep their slots.",
        number,
    ) % {"number": formatting.number(number)}


def _parse_runs(texts: Iterable[str]) -> frozenset[tuple[int, int]]:
    """Return a pair (job id, delivery number) for each text such as "41:1". Invalid texts are skipped."""
    runs = set()
    for text in texts:
        id, _colon, delivery = text.partition(":")
        if parsed_id(id) and parsed_id(delivery):
            runs.add((int(id), int(delivery)))
    return frozenset(runs)


RELEASE: Final = Release()
