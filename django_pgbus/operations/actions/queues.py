"""Pause, resume and purge a queue."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from django import forms
from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidQueue
from django_pgbus.limits.held_slots import held_slots
from django_pgbus.operations.actions.base import Action, Confirmation, Data, FutureField, Operator, RefusedError, Result
from django_pgbus.operations.actions.jobs import first_matches, losses
from django_pgbus.operations.reporting import formatting, inputs
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.jobs.operations import PurgedBatch, QueueContents
from django_pgbus.storage.queues import queue, stats
from django_pgbus.storage.queues.stats import Count, QueuePause
from django_pgbus.workflows.stats import parked_descendants

if TYPE_CHECKING:
    from django_pgbus.storage.queues.models import QueueState


class QueueAction(Action):
    """An action on the queue `name`. With `force`, the queue need not have been used yet."""

    permissions = ("pgbus.view_queuestate", "pgbus.pause_queue")
    corrects_case = True  # whether "Mail" may stand for the queue "mail"

    def find(self, query: Data) -> Any:
        """Return the queue's name. A misspelt name must fail, or the operator would believe that the real queue changed."""
        known_names = stats.names()
        name = query["name"]
        if name not in known_names:  # Drop spaces around the name, unless a queue really has them.
            name = name.strip()
        try:
            name = queue.check_name(name)
        except InvalidQueue as error:
            raise RefusedError(str(error), invalid=True) from error

        if name in known_names or query.get("force"):
            return name
        if len(known_names) >= stats.MAX_QUEUES:  # The list is cut off, so the queue may exist after all.
            return name
        if self.corrects_case:
            with suppress(ValueError):  # No queue matches, or several do.
                return inputs.resolve_name(name, known_names)
        text = gettext("There is no queue %(queue)s.") % {"queue": name}
        raise RefusedError(f"{text} {inputs.suggestion(name, known_names)}".strip())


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

    def form(self, queue_name: str, data: Data | None) -> PauseForm:
        """Let the operator enter a duration or a time at which the pause ends by itself."""
        return PauseForm(data)

    def ask(self, queue_name: str) -> Confirmation:
        """Return the confirmation, which mentions a pause that is in effect."""
        aside = ""
        if current_pause := stats.pauses().queues.get(queue_name):
            text = gettext(
                "The queue is already paused (%(pause)s). What you enter here replaces the end of that pause."
            )
            aside = text % {"pause": _describe_pause(current_pause)}
        return Confirmation(
            title=gettext("Pause queue %(queue)s?") % {"queue": queue_name},
            warning=_(
                "Workers will stop taking jobs from this queue within a second. Running jobs will finish. All other "
                "jobs will wait until the queue is resumed."
            ),
            situation=_describe_counts(operations.queue_contents(queue_name)),
            aside=aside,
            button=_("Pause queue"),
            context={"notes": _slot_notes(queue_name)},
        )

    def carry_out(self, queue_name: str, data: Data, log: Operator) -> Result:
        """Pause the queue. Nothing is logged if it was already paused with the same end."""
        with transaction.atomic(using=database()):
            try:
                old_pause, new_pause = operations.replace_pause(queue_name, log.by, data["until"])
            except ValueError:
                text = gettext("A pause with an end may last at most %(days)s days.")
                raise RefusedError(text % {"days": queue.MAX_TIMED_PAUSE.days}, invalid=True) from None
            if new_pause is None:
                raise RefusedError(gettext("Nothing was changed: the end must be in the future."), invalid=True)

            params = {"queue": queue_name, "time": formatting.timestamp(new_pause.until)}
            changed = old_pause is None or old_pause.until != new_pause.until
            if changed:
                log(_logged_as(queue_name), _pause_log_text(new_pause))

        if not changed:
            text = gettext("Nothing was changed: queue %(queue)s was already paused.")
        elif new_pause.until:
            text = gettext("Queue %(queue)s is paused until %(time)s. Running jobs will finish.")
        else:
            text = gettext("Queue %(queue)s is paused.")

        notes = []
        if old_pause and changed:
            notes.append(
                gettext("This replaces the earlier pause (%(pause)s).") % {"pause": _describe_pause(old_pause)}
            )
        notes += _slot_notes(queue_name)

        document = {
            "queue": queue_name,
            "paused": True,
            "was_paused": old_pause is not None,
            "paused_until": new_pause.until,
        }
        return Result(text % params, changed=changed, notes=notes, document=document, idempotent=True)


def _logged_as(queue_name: str) -> QueueState:
    """Return the object whose history in the admin log lists the changes to a queue."""
    return apps.get_model("pgbus", "QueueState")(queue=queue_name)


def _pause_log_text(pause: QueuePause) -> str:
    if pause.until:
        return gettext("Paused until %(time)s.") % {"time": formatting.dated_timestamp(pause.until)}
    return gettext("Paused.")


def _slot_notes(queue_name: str) -> list[str]:
    """Return warnings about the concurrency slots that the queue's jobs keep during a pause."""
    return [slots.explain_pause() for slots in held_slots([queue_name]).values()]


def _describe_pause(pause: QueuePause) -> str:
    text = gettext("until %(time)s, by %(person)s") if pause.until else gettext("without an end, by %(person)s")
    person = formatting.printable(pause.by) or gettext("an unknown user")
    return text % {"time": formatting.timestamp(pause.until), "person": person}


def _describe_counts(contents: QueueContents) -> str:
    return gettext("Now: %(ready)s ready, %(running)s running, %(delayed)s delayed.") % {
        "ready": formatting.count(contents.ready),
        "running": formatting.count(contents.running),
        "delayed": formatting.count(contents.delayed),
    }


class Resume(QueueAction):
    """End a queue's pause, whether or not it would end by itself."""

    name = "resume"
    label = _("Resume")

    def ask(self, queue_name: str) -> Confirmation:
        """Show how many jobs the workers will find."""
        return Confirmation(
            title=gettext("Resume queue %(queue)s?") % {"queue": queue_name},
            warning=_("Workers will start taking jobs from this queue again immediately."),
            situation=_describe_counts(operations.queue_contents(queue_name)),
            button=_("Resume queue"),
        )

    def carry_out(self, queue_name: str, data: Data, log: Operator) -> Result:
        """Resume the queue. If it was not paused, nothing is logged and the command still succeeds."""
        resume = partial(operations.resume_queue, queue_name, log.by)
        was_paused = log.change(_logged_as(queue_name), resume, gettext("Resumed."))
        text = gettext("Queue %(queue)s was resumed.") if was_paused else gettext("Queue %(queue)s was not paused.")
        document = {"queue": queue_name, "paused": False, "was_paused": was_paused, "paused_until": None}
        return Result(text % {"queue": queue_name}, changed=bool(was_paused), document=document, idempotent=True)


class Purge(QueueAction):
    """
    Cancel the jobs that were ready or delayed when the operator was asked.

    That can take long, so the admin and the command line each go through `batches` and show the progress in their own way.
    """

    name = "purge"
    label = _("Purge")
    permissions = ("pgbus.view_queuestate", "pgbus.discard_job")
    corrects_case = False  # A guess must not decide which jobs are lost.

    def find(self, query: Data) -> QueueContents:
        """Return the queue's job counts, which both the question and the result quote."""
        return operations.queue_contents(super().find(query))

    def ask(self, contents: QueueContents) -> Confirmation:
        """Return the confirmation, which names the unfinished work that would be lost."""
        total = contents.purgeable
        params = {"queue": contents.queue}
        if not total:
            title = gettext("Queue %(queue)s has no ready or delayed jobs.") % params
            return Confirmation(title=title, aside=self.parked_note(contents))

        ids, has_more = first_matches(JobFilter(queue=contents.queue, states=("ready", "delayed")))
        loss_warnings = losses(ids, partial=has_more)
        if loss_warnings and contents.parked:
            # The page says how many parked jobs remain. The parked children of a purged workflow are cancelled with it, so
            # subtract them. Without a loss warning, no workflow is purged and this query is not needed.
            parked_children = parked_descendants(ids, contents.queue)
            remaining = max(0, contents.parked.number - parked_children.number)
            contents = replace(contents, parked=Count(remaining, contents.parked.more))

        warning = gettext(
            "The ready and delayed jobs of this queue, including retries, will be cancelled and will never run. "
            "Running jobs, dead letters and jobs added from now on are not affected."
        )
        return Confirmation(
            title=gettext("Purge queue %(queue)s?") % params,
            warning=" ".join([warning, *loss_warnings]),
            highlights_warning=bool(loss_warnings),
            situation=_describe_counts(contents),
            aside=self.parked_note(contents),
            button=ngettext("Purge %(number)s job", "Purge %(number)s jobs", total.number)
            % {"number": formatting.count(total)},
            destroys=True,
            number_to_type=total.shown,
        )

    def batches(
        self, contents: QueueContents, seen_at: datetime, log: Operator, after: int = 0
    ) -> Iterator[PurgedBatch]:
        """
        Cancel and log the queue's jobs, and yield after each transaction.

        `seen_at` is when the operator was asked, and later jobs are spared. To continue a purge, pass as `after` the id at
        which it stopped.
        """

        def record(ids: Sequence[int]) -> None:
            text = ngettext(
                "Purged %(number)s job (IDs from %(first)s to %(last)s).",
                "Purged %(number)s jobs (IDs from %(first)s to %(last)s).",
                len(ids),
            ) % {"number": formatting.number(len(ids)), "first": ids[0], "last": ids[-1]}
            log(_logged_as(contents.queue), text)

        return operations.purge_queue(contents.queue, seen_at, after=after, record=record)

    def result(self, contents: QueueContents, done: int) -> Result:
        """Return the result of a purge that has cancelled `done` jobs. `contents` is the queue before the purge."""
        remainder = operations.queue_contents(contents.queue)
        if done:
            text = ngettext(
                "Purged queue %(queue)s: %(number)s job was cancelled.",
                "Purged queue %(queue)s: %(number)s jobs were cancelled.",
                done,
            )
        else:
            text = gettext("Nothing was changed: queue %(queue)s had no ready or delayed jobs.")
        return Result(
            text % {"queue": contents.queue, "number": formatting.number(done)},
            changed=bool(done),
            notes=self._remainder_notes(remainder),
            document=self.document(remainder) | {"matched": contents.purgeable, "discarded": done},
            idempotent=True,
        )

    def _remainder_notes(self, remainder: QueueContents) -> list[str]:
        """Return a sentence for each kind of job that is still in the queue after a purge."""
        notes = []
        if remainder.purgeable:
            text = ngettext(
                "%(number)s job is still in the queue. A purge leaves jobs that are new or have changed their state, "
                "such as a parked job that took over the slot or key of a purged one.",
                "%(number)s jobs are still in the queue. A purge leaves jobs that are new or have changed their state, "
                "such as a parked job that took over the slot or key of a purged one.",
                remainder.purgeable.number,
            )
            notes.append(text % {"number": formatting.count(remainder.purgeable)})
        if remainder.running:
            text = ngettext(
                "%(number)s running job was not purged.",
                "%(number)s running jobs were not purged.",
                remainder.running.number,
            )
            notes.append(text % {"number": formatting.count(remainder.running)})
        if parked_note := self.parked_note(remainder):
            notes.append(parked_note)
        return notes

    def document(self, contents: QueueContents) -> dict[str, Any]:
        """Return what `--json` prints about a purge that has not cancelled anything."""
        return {
            "queue": contents.queue,
            "dry_run": False,
            "matched": contents.purgeable,
            "discarded": 0,
            "running": contents.running,
            "parked": contents.parked,
        }

    def parked_note(self, contents: QueueContents, *, counted: bool = True) -> str:
        """
        Return a note on how many parked jobs a purge leaves, or "" if there are none.

        The admin passes `counted=False` for a user who may not view parked jobs. The result is then a general note,
        which does not tell whether there are any.
        """
        command = f"pgbus cancel --queue {shlex.quote(contents.queue)}"
        advice = gettext("To cancel all unfinished jobs of the queue, run “%(command)s”.") % {"command": command}
        is_number_unknown = contents.parked.more and not contents.parked.number  # Counting stopped before it found any.
        if not counted or is_number_unknown:
            return gettext("A purge leaves parked jobs.") + " " + advice
        if not contents.parked:
            return ""
        text = ngettext(
            "%(number)s parked job remains in this queue and can still run.",
            "%(number)s parked jobs remain in this queue and can still run.",
            contents.parked.number,
        )
        return text % {"number": formatting.count(contents.parked)} + " " + advice


PAUSE: Final = Pause()
RESUME: Final = Resume()
