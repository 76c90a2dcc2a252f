"""Pause, resume and purge a queue."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from django import forms
from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.actions.base import Action, Confirmation, Data, FutureField, Operator, RefusedError, Result
from django_pgbus.actions.jobs import first_matches, losses
from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidQueue
from django_pgbus.jobs import operations
from django_pgbus.jobs.operations import PurgedBatch, QueueContents
from django_pgbus.limits.held_slots import held_slots
from django_pgbus.queues import queue, stats
from django_pgbus.queues.stats import Count, QueuePause
from django_pgbus.reporting import formatting, inputs
from django_pgbus.reporting.filters import JobFilter
from django_pgbus.workflows.stats import parked_descendants


class QueueAction(Action):
    """An action on the queue `name`. With `force`, the queue need not have been used yet."""

    permissions = ("pgbus.view_queuestate", "pgbus.pause_queue")
    any_case = True

    def find(self, query: Data) -> Any:
        """Return the queue's name. A misspelt name must fail, or the operator would believe that the real queue changed."""
        known = stats.names()
        try:
            name = queue.check_name(query["name"] if query["name"] in known else query["name"].strip())
        except InvalidQueue as error:
            raise RefusedError(str(error), invalid=True) from error
        if name in known or query.get("force") or len(known) >= stats.MAX_QUEUES:
            return name
        if self.any_case:
            with suppress(ValueError):
                return inputs.resolve_name(name, known)
        text = gettext("There is no queue %(queue)s.") % {"queue": name}
        raise RefusedError(f"{text} {inputs.suggestion(name, known)}".strip())


class PauseForm(forms.Form):
    """The end of a pause."""

    until = FutureField(
        label=_("For or until"),
        required=False,
        help_text=_("A duration such as 10min, or a time. If you leave it empty, the pause lasts until you resume."),
    )


class Pause(QueueAction):
    """Pause a queue. Unlike `pause_queue()`, this replaces the end of a pause that is in effect, and says so."""

    name = "pause"
    label = _("Pause")

    def form(self, found: str, data: Data | None) -> PauseForm:
        """Return the form for the end of the pause."""
        return PauseForm(data)

    def ask(self, found: str) -> Confirmation:
        """Return the confirmation, which mentions a pause that is in effect."""
        before = stats.pauses().queues.get(found)
        text = gettext("The queue is already paused (%(pause)s). What you enter here replaces the end of that pause.")
        return Confirmation(
            title=gettext("Pause queue %(queue)s?") % {"queue": found},
            warning=_(
                "Workers will stop taking jobs from this queue within a second. Running jobs will finish. All other "
                "jobs will wait until the queue is resumed."
            ),
            stands=_counts(operations.queue_contents(found)),
            aside=text % {"pause": _described(before)} if before else "",
            button=_("Pause queue"),
            context={"notes": _slot_notes(found)},
        )

    def carry_out(self, found: str, data: Data, log: Operator) -> Result:
        """Pause the queue."""
        with transaction.atomic(using=database()):
            try:
                before, after = operations.replace_pause(found, log.by, data["until"])
            except ValueError:
                text = gettext("A pause with an end may last at most %(days)s days.")
                raise RefusedError(text % {"days": queue.MAX_TIMED_PAUSE.days}, invalid=True) from None
            if after is None:
                raise RefusedError(gettext("Nothing was changed: the end must be in the future."), invalid=True)
            named = {"queue": found, "time": formatting.timestamp(after.until)}
            if changed := before is None or before.until != after.until:
                end = {"time": formatting.dated_timestamp(after.until)}
                entry = gettext("Paused until %(time)s.") % end if after.until else gettext("Paused.")
                log(apps.get_model("pgbus", "QueueState")(queue=found), entry)
        if not changed:
            text = gettext("Nothing was changed: queue %(queue)s was already paused.")
        elif after.until:
            text = gettext("Queue %(queue)s is paused until %(time)s. Running jobs will finish.")
        else:
            text = gettext("Queue %(queue)s is paused.")
        replaced = gettext("This replaces the earlier pause (%(pause)s).")
        notes = [replaced % {"pause": _described(before)}] if before and changed else []
        notes += _slot_notes(found)
        document = {"queue": found, "paused": True, "was_paused": before is not None, "paused_until": after.until}
        return Result(text % named, changed, notes, document, idempotent=True)


def _slot_notes(name: str) -> list[str]:
    return [slots.explain_pause() for slots in held_slots([name]).values()]


def _described(pause: QueuePause) -> str:
    text = gettext("until %(time)s, by %(person)s") if pause.until else gettext("without an end, by %(person)s")
    person = formatting.printable(pause.by) or gettext("an unknown user")
    return text % {"time": formatting.timestamp(pause.until), "person": person}


def _counts(contents: QueueContents) -> str:
    return gettext("Now: %(ready)s ready, %(running)s running, %(delayed)s delayed.") % {
        name: formatting.count(getattr(contents, name)) for name in ("ready", "running", "delayed")
    }


class Resume(QueueAction):
    """Resume a queue."""

    name = "resume"
    label = _("Resume")

    def ask(self, found: str) -> Confirmation:
        """Return the confirmation."""
        return Confirmation(
            title=gettext("Resume queue %(queue)s?") % {"queue": found},
            warning=_("Workers will start taking jobs from this queue again immediately."),
            stands=_counts(operations.queue_contents(found)),
            button=_("Resume queue"),
        )

    def carry_out(self, found: str, data: Data, log: Operator) -> Result:
        """Resume the queue."""
        done = log.change(
            apps.get_model("pgbus", "QueueState")(queue=found),
            lambda: operations.resume_queue(found, log.by),
            gettext("Resumed."),
        )
        text = gettext("Queue %(queue)s was resumed.") if done else gettext("Queue %(queue)s was not paused.")
        document = {"queue": found, "paused": False, "was_paused": done, "paused_until": None}
        return Result(text % {"queue": found}, bool(done), document=document, idempotent=True)


class Purge(QueueAction):
    """
    Cancel the jobs that were ready or delayed when the operator was asked.

    That can take long, so the admin and the command line each go through `batches` and show the progress in their own way.
    """

    name = "purge"
    label = _("Purge")
    permissions = ("pgbus.view_queuestate", "pgbus.discard_job")
    any_case = False  # A guess must not decide which jobs are lost.

    def find(self, query: Data) -> QueueContents:
        """Return the queue's job counts."""
        return operations.queue_contents(super().find(query))

    def ask(self, found: QueueContents) -> Confirmation:
        """Return the confirmation, which names the unfinished work that would be lost."""
        total, named = found.purgeable, {"queue": found.queue}
        if not total:
            title = gettext("Queue %(queue)s has no ready or delayed jobs.") % named
            return Confirmation(title=title, aside=self.parked_note(found))
        ids, partial = first_matches(JobFilter(queue=found.queue, states=("ready", "delayed")))
        lost = losses(ids, partial=partial)
        if lost and found.parked:  # The parked children of a purged workflow do not remain.
            remaining = max(0, found.parked.number - parked_descendants(ids, found.queue).number)
            found = replace(found, parked=Count(remaining, found.parked.more))
        warning = gettext(
            "The ready and delayed jobs of this queue, including retries, will be cancelled and will never run. "
            "Running jobs, dead letters and jobs added from now on are not affected."
        )
        return Confirmation(
            title=gettext("Purge queue %(queue)s?") % named,
            warning=" ".join([warning, *lost]),
            stern=bool(lost),
            stands=_counts(found),
            aside=self.parked_note(found),
            button=ngettext("Purge %(number)s job", "Purge %(number)s jobs", total.number)
            % {"number": formatting.count(total)},
            destroys=True,
            type_number=total.shown,
        )

    def batches(self, found: QueueContents, seen_at: datetime, log: Operator, after: int = 0) -> Iterator[PurgedBatch]:
        """Cancel and log the jobs after the id `after`, and yield after each transaction."""

        def record(ids: Sequence[int]) -> None:
            text = ngettext(
                "Purged %(number)s job (IDs from %(first)s to %(last)s).",
                "Purged %(number)s jobs (IDs from %(first)s to %(last)s).",
                len(ids),
            ) % {"number": formatting.number(len(ids)), "first": ids[0], "last": ids[-1]}
            log(apps.get_model("pgbus", "QueueState")(queue=found.queue), text)

        return operations.purge_queue(found.queue, seen_at, after=after, record=record)

    def result(self, found: QueueContents, done: int) -> Result:
        """Return the result, with notes about the jobs that are still in the queue."""
        now = operations.queue_contents(found.queue)
        text = ngettext(
            "Purged queue %(queue)s: %(number)s job was cancelled.",
            "Purged queue %(queue)s: %(number)s jobs were cancelled.",
            done,
        )
        if not done:
            text = gettext("Nothing was changed: queue %(queue)s had no ready or delayed jobs.")
        left = ngettext(
            "%(number)s job is still in the queue. A purge leaves jobs that are new or have changed their state, "
            "such as a parked job that took over the slot or key of a purged one.",
            "%(number)s jobs are still in the queue. A purge leaves jobs that are new or have changed their state, "
            "such as a parked job that took over the slot or key of a purged one.",
            now.purgeable.number,
        )
        running = ngettext(
            "%(number)s running job was not purged.", "%(number)s running jobs were not purged.", now.running.number
        )
        counted = ((left, now.purgeable), (running, now.running))
        notes = [note % {"number": formatting.count(count)} for note, count in counted if count]
        return Result(
            text % {"queue": found.queue, "number": formatting.number(done)},
            bool(done),
            [*notes, *filter(None, [self.parked_note(now)])],
            self.document(now) | {"matched": found.purgeable, "discarded": done},
            idempotent=True,
        )

    def document(self, found: QueueContents) -> dict[str, Any]:
        """Return the document of a purge that has not cancelled anything."""
        counts = {"matched": found.purgeable, "discarded": 0, "running": found.running, "parked": found.parked}
        return {"queue": found.queue, "dry_run": False, **counts}

    def parked_note(self, found: QueueContents, *, counted: bool = True) -> str:
        """Return how many parked jobs a purge leaves, or "" if there are none."""
        command = f"pgbus cancel --queue {shlex.quote(found.queue)}"
        advice = gettext("To cancel all unfinished jobs of the queue, run “%(command)s”.") % {"command": command}
        if not counted or (found.parked.more and not found.parked.number):  # The number is hidden or unknown.
            return gettext("A purge leaves parked jobs.") + " " + advice
        text = ngettext(
            "%(number)s parked job remains in this queue and can still run.",
            "%(number)s parked jobs remain in this queue and can still run.",
            found.parked.number,
        )
        return text % {"number": formatting.count(found.parked)} + " " + advice if found.parked else ""


PAUSE: Final = Pause()
RESUME: Final = Resume()
