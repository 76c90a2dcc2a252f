"""The locks page: uniqueness, concurrency and rate keys, the jobs that hold or wait for them, and action buttons."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from django import forms
from django.contrib import messages
from django.contrib.admin.utils import quote
from django.db import transaction
from django.db.models import Model
from django.http import HttpRequest, QueryDict
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus import concurrency
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.objects import AdminLog, ObjectAction, ObjectActionAdmin, UserMessage
from django_pgbus.admin.common.params import parse_timestamp
from django_pgbus.batches.models import Batch
from django_pgbus.conf import database
from django_pgbus.jobs import parked
from django_pgbus.limits import promoting
from django_pgbus.limits.concurrency import stats as concurrency_stats
from django_pgbus.limits.concurrency.models import Semaphore
from django_pgbus.limits.concurrency.stats import ConcurrencyTotals, KeyStats
from django_pgbus.limits.rate.policy import MAX_PER_SECONDS, MAX_TO, MIN_PER_SECONDS
from django_pgbus.limits.rate.stats import RateStats
from django_pgbus.limits.secret_keys import ListedKey
from django_pgbus.limits.stats import StoppedKey
from django_pgbus.limits.uniqueness import keys as unique_keys
from django_pgbus.limits.uniqueness import stats as uniqueness_stats
from django_pgbus.limits.uniqueness.models import UniquenessKey
from django_pgbus.limits.uniqueness.stats import LockStats
from django_pgbus.postgres.keys import StoredKey
from django_pgbus.queues.models import BlockedExecution, DeadLetter, Delayed, Message
from django_pgbus.queues.stats import MAX_COUNT, Count
from django_pgbus.reporting import keys as key_names
from django_pgbus.reporting.job_status import Text, stop_kind
from django_pgbus.tasks.results import parsed_id


class KeyAction(ObjectAction):
    """
    An action on one key.

    A key may contain any character, so it is passed in the confirmation page's query string instead of its path. Hidden
    form fields record what the operator saw, so that jobs that arrive later are not affected.
    """

    def key(self, found: Any) -> str:
        """Return the key's masked name."""
        return str(found.label)


class Release(KeyAction):
    """
    Release the slots of a concurrency key.

    A running job loses its slot only if the confirmation page showed that same run of the job to the operator.
    """

    name = "release"
    permissions = ("pgbus.view_semaphore", "pgbus.release_slot")
    label = _("Release")
    gone = _("Nothing was changed: no job holds a concurrency slot of this key any more.")
    refusal = _(
        "An ordered job keeps its slot until it ends, so that no later job overtakes it. To let the next job start, "
        "discard the job that holds the slot or, if it is a dead letter, redrive it."
    )

    def find(self, query: QueryDict) -> KeyStats | None:
        """Return the key's statistics if any of its slots is held."""
        found = key_names.concurrency_key(query.get("key", ""))
        return found if found and found.slots else None

    def ask(self, found: KeyStats) -> dict[str, Any]:
        """Return the confirmation texts, with a stronger warning if a job that holds a slot is running."""
        if found.ordered:
            return {"title": _("This slot cannot be released"), "warning": self.refusal}
        slots, running = found.slots.number, len(found.leased)
        number = {"number": formatting.count(found.slots)}
        button = ngettext("Release %(number)s slot", "Release %(number)s slots", slots) % number
        if not running:
            return {
                "title": ngettext("Release %(number)s slot?", "Release %(number)s slots?", slots) % number,
                "warning": _(
                    "None of the jobs that hold a slot of this key is running. The slots will be released, and parked "
                    "jobs will take them, up to the limit. A job that loses its slot must acquire a new one before it "
                    "runs again, and is parked if none is free."
                ),
                "button": button,
            }
        return {
            "title": ngettext(
                "Release %(number)s slot although a job is running?",
                "Release %(number)s slots although jobs are running?",
                slots,
            )
            % number,
            "warning": ngettext(
                "%(number)s job that holds a slot of this key is probably still running: its lease has not expired. "
                "If you release the slot, another job will start alongside it. The running job will be asked to stop "
                "and its result will be ignored, but it may keep working until notified. It will be requeued and run "
                "again from the start.",
                "%(number)s jobs that hold slots of this key are probably still running: their leases have not "
                "expired. If you release the slots, other jobs will start alongside them. The running jobs will be "
                "asked to stop and their results will be ignored, but they may keep working until notified. They will"
                " be requeued and run again from the start.",
                running,
            )
            % {"number": formatting.number(running)},
            "stern": True,
            "destroys": True,
            "button": button,
            "hidden": [("running", ",".join(sorted(found.leased)))],
        }

    def carry_out(self, found: KeyStats, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Release the slots and report the count. Runs that the confirmation page did not show keep their slots."""
        if found.ordered:
            yield str(self.refusal), messages.WARNING
            return
        shown = _parse_deliveries(form.get("running", ""))
        kept = [run for run in _parse_deliveries(",".join(found.leased)) if run not in shown]
        freed = log.change(
            Semaphore(key=found.reference, name=found.name),
            lambda: concurrency.release(StoredKey(found.key), even_running=bool(shown), only=shown),
            _released_message,
        )
        if freed or not kept:
            yield _released_message(freed), messages.SUCCESS if freed else messages.WARNING
        if kept:
            text = ngettext(
                "%(number)s running job was not listed when you confirmed and keeps its slot.",
                "%(number)s running jobs were not listed when you confirmed and keep their slots.",
                len(kept),
            )
            yield text % {"number": formatting.number(len(kept))}, messages.WARNING


class DiscardParked(KeyAction):
    """Discard the jobs that wait for a slot of a concurrency key, except those newer than the confirmation page."""

    name = "discard_parked"
    permissions = ("pgbus.view_semaphore", "pgbus.discard_parked")
    label = _("Discard parked")
    gone = _("Nothing was changed: no job is parked for this key any more.")

    def find(self, query: QueryDict) -> KeyStats | None:
        """Return the key's statistics if any job is waiting for one of its slots."""
        found = key_names.concurrency_key(query.get("key", ""))
        return found if found and found.parked else None

    def ask(self, found: KeyStats) -> dict[str, Any]:
        """Return the confirmation texts, which include the number of waiting jobs."""
        kept = parked.started_workflows("semaphore", found.key)
        many = max(0, found.parked.number - kept.number)
        number = {"number": formatting.count(Count(many, found.parked.more))}
        return {
            "title": ngettext("Discard %(number)s parked job?", "Discard %(number)s parked jobs?", many) % number,
            "warning": ngettext(
                "%(number)s job parked for this key will be discarded and moved to the finished jobs without running."
                " Jobs that hold a slot, and jobs enqueued after this page was opened, are not affected.",
                "%(number)s jobs parked for this key will be discarded and moved to the finished jobs without "
                "running. Jobs that hold a slot, and jobs enqueued after this page was opened, are not affected.",
                many,
            )
            % number
            + (f" {_kept_workflows_message(kept)}" if kept else ""),
            "button": ngettext("Discard %(number)s parked job", "Discard %(number)s parked jobs", many) % number,
            "destroys": True,
            "hidden": [("up_to", found.highest), ("seen_at", found.seen_at)],
        }

    def confirmed(self, form: QueryDict) -> bool:
        """Also require the form's `up_to` field to be valid. It holds the id of the newest job to discard."""
        return super().confirmed(form) and parsed_id(form.get("up_to", "")) is not None

    def carry_out(self, found: KeyStats, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Discard the jobs. That takes several transactions, so write one admin log entry before and one after."""
        up_to, seen_at = parsed_id(form.get("up_to", "")), parse_timestamp(form.get("seen_at", ""))
        about = Semaphore(key=found.reference, name=found.name)
        log(about, gettext("Started discarding the parked jobs up to job %(id)s.") % {"id": up_to})
        done = concurrency.discard_parked(
            StoredKey(found.key), up_to=up_to, seen_at=seen_at.isoformat() if seen_at else None
        )
        text = ngettext("%(number)s parked job was discarded.", "%(number)s parked jobs were discarded.", done)
        text %= {"number": formatting.number(done)}
        log(about, text)
        yield text, messages.SUCCESS if done else messages.WARNING
        if done.workflows_left:
            yield (
                _kept_workflows_message(Count(done.workflows_left, done.workflows_left >= MAX_COUNT)),
                messages.WARNING,
            )


def _kept_workflows_message(kept: Count) -> str:
    return ngettext(
        "%(number)s workflow is kept, because it has already started its steps. To end it, discard it under Parked jobs.",
        "%(number)s workflows are kept, because they have already started their steps. To end them, discard them "
        "under Parked jobs.",
        kept.number,
    ) % {"number": formatting.count(kept)}


class DiscardLock(KeyAction):
    """Release a uniqueness key if the job or batch shown to the operator still holds it. The job or batch is unchanged."""

    name = "discard_lock"
    permissions = ("pgbus.view_uniquenesskey", "pgbus.discard_lock")
    label = _("Discard lock")
    gone = _("Nothing was changed: the job or batch does not hold this lock any more.")

    def find(self, query: QueryDict) -> LockStats | None:
        """Return the lock if the job or batch named in the query string still holds it."""
        found = key_names.unique_key(query.get("key", ""))
        return found if found and str(found.message) == query.get("job") else None

    def ask(self, found: LockStats) -> dict[str, Any]:
        """Return the confirmation texts, which warn that the work may be done twice."""
        job = {"id": found.message}
        title = gettext("Discard the lock of job %(id)s?")
        if found.of_batch:
            title = gettext("Discard the lock of batch %(id)s?")
            warning = gettext(
                "Batch %(id)s will continue unchanged. Once its uniqueness key is free, another batch with this key can"
                " run at the same time, so the same work may be done twice. This cannot be undone."
            )
        elif found.strategy == UniquenessKey.Strategy.WHILE_EXECUTING:
            warning = gettext(
                "Job %(id)s will continue unchanged. Once its uniqueness key is free, another job with this key can run"
                " at the same time, so the same work may be done twice. This cannot be undone."
            )
        else:
            warning = gettext(
                "Job %(id)s will continue unchanged. Once its uniqueness key is free, the same job can be enqueued "
                "again, so it may exist twice. This cannot be undone."
            )
        return {
            "title": title % job,
            "warning": warning % job,
            "button": _("Discard lock"),
            "destroys": True,
        }

    def carry_out(self, found: LockStats, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Release the key. After the commit, jobs that were waiting for it can move to their queue."""
        job = {"id": found.message}
        log_text = gettext("The lock that job %(id)s held was discarded.")
        done = gettext("The lock of job %(id)s was discarded.")
        gone = gettext("Job %(id)s did not hold the lock any more.")
        if found.of_batch:
            log_text = gettext("The lock that batch %(id)s held was discarded.")
            done = gettext("The lock of batch %(id)s was discarded.")
            gone = gettext("Batch %(id)s did not hold the lock any more.")

        def discard() -> bool:
            if held := unique_keys.discard_lock(StoredKey(found.key), found.message):
                transaction.on_commit(partial(promoting.promote_parked, (), [found.key]), using=database(), robust=True)
            return held

        if log.change(UniquenessKey(key=found.reference, name=found.name), discard, log_text % job):
            yield done % job, messages.SUCCESS
        else:
            yield gone % job, messages.WARNING


class Resume(KeyAction):
    """Let the jobs of a stopped key start again."""

    name = "resume"
    permissions = ("pgbus.view_semaphore", "pgbus.override_limit")
    label = _("Resume")
    gone = _("Nothing was changed: this key is not stopped any more.")

    def find(self, query: QueryDict) -> StoppedKey | None:
        """Return the key if it is stopped in a way that an operator can end."""
        text, waits_for = query.get("key", ""), query.get("waits_for")
        found = key_names.stopped_keys(text) if text else []
        return next((key for key, _ in found if key.resume and key.waits_for == waits_for), None)

    def ask(self, found: StoppedKey) -> dict[str, Any]:
        """Return the confirmation texts."""
        return {
            "title": _("Resume this key?"),
            "warning": found.explain(),
            "stands": _("If you resume the key, its jobs start again. A paused key returns to its declared limit."),
            "button": self.label,
        }

    def carry_out(self, found: StoppedKey, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Resume the key."""
        text = gettext("The key was resumed.")
        if found.resume and log.change(Semaphore(key=found.reference, name=found.name), found.resume, text):
            yield text, messages.SUCCESS
        else:
            yield str(self.gone), messages.WARNING


class LimitForm(forms.Form):
    """The new limit of a key. `per` is removed for a concurrency key."""

    to = forms.IntegerField(label=_("Limit"), min_value=0, max_value=MAX_TO)
    per = forms.FloatField(label=_("Period in seconds"), min_value=MIN_PER_SECONDS, max_value=MAX_PER_SECONDS)


class SetLimit(KeyAction):
    """Override, pause or restore the limit of a concurrency or rate key."""

    name = "set_limit"
    permissions = ("pgbus.view_semaphore", "pgbus.override_limit")
    label = _("Set limit")
    gone = _("Nothing was changed: this key is not in use any more.")

    def find(self, query: QueryDict) -> KeyStats | RateStats | None:
        """Return the key if it is in use or has an override."""
        return key_names.limited_key(query.get("kind", ""), query.get("key", ""))

    def ask(self, found: KeyStats | RateStats) -> dict[str, Any]:
        """Return the form, with a button for each change that is possible."""
        limit, note = _limit_texts(found)
        choices = [("pause", _("Pause"))] if self._form(found).initial["to"] != 0 else []
        if found.override is not None:
            choices.append(("restore", _("Restore the declared limit")))
        return {
            "title": _("Set the rate limit") if isinstance(found, RateStats) else _("Set the concurrency limit"),
            "warning": _(
                "The new limit replaces the declared limit of this key until it is restored, also after a deploy. "
                "A limit of 0 pauses the key. Running jobs are not interrupted."
            ),
            "criteria": [(_("Limit"), f"{limit} ({note})" if note else limit)],
            "form": self._form(found),
            "button": self.label,
            "choices": choices,
        }

    def carry_out(self, found: KeyStats | RateStats, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Change the limit, unless the values are invalid."""
        choice, given, fixed = form.get("choice", ""), self._form(found, form), {"pause": 0, "restore": None}
        if choice not in fixed and not given.is_valid():
            for field in given:
                yield from ((f"{field.label}: {error}", messages.ERROR) for error in field.errors)
            return
        to, per = (
            (fixed[choice], None) if choice in fixed else (given.cleaned_data["to"], given.cleaned_data.get("per"))
        )
        if to:
            text = gettext("The limit of the key was set to %(limit)s.") % {"limit": _terms(to, per)}
        else:
            text = gettext("The key was paused.") if to == 0 else gettext("The declared limit was restored.")

        def change() -> bool:
            key_names.set_limit("rate" if isinstance(found, RateStats) else "semaphore", found.reference, to, per)
            return True

        try:
            log.change(Semaphore(key=found.reference, name=found.name), change, text)
        except ValueError as error:
            yield str(error), messages.ERROR
        else:
            yield text, messages.SUCCESS

    def _form(self, found: KeyStats | RateStats, data: QueryDict | None = None) -> LimitForm:
        if isinstance(found, KeyStats):
            form = LimitForm(data, initial={"to": found.limit})
            del form.fields["per"]
            return form
        terms, declared = found.override or found.rate, found.rate.seconds if found.rate else 1
        return LimitForm(data, initial={"to": terms and terms.to, "per": (terms and terms.per) or declared})


def _terms(to: int, per: float | None) -> str:
    if per is None:
        return formatting.number(to)
    return gettext("%(number)s per %(period)s") % {"number": formatting.number(to), "period": formatting.period(per)}


def _limit_texts(key: KeyStats | RateStats) -> tuple[str, str]:
    """Return the limit that applies to a key and, if that is an override, a note with the declared limit."""
    if isinstance(key, KeyStats):
        declared = "" if key.capacity is None else formatting.number(key.capacity)
        override = "" if key.override is None else formatting.number(key.override)
    else:
        declared = key.rate.bind(key.key, key.name).describe(formatting) if key.rate else ""
        override = _terms(key.override.to, key.override.per) if key.override else ""
    if not override:
        return declared, ""
    return override, gettext("declared: %(limit)s") % {"limit": declared} if declared else gettext("overridden")


SET_LIMIT: Final = SetLimit()
RESUME: Final = Resume()
RELEASE: Final = Release()
DISCARD_PARKED: Final = DiscardParked()
DISCARD_LOCK: Final = DiscardLock()


def _parse_deliveries(text: str) -> frozenset[tuple[int, int]]:
    """Parse "id:delivery,..." into pairs, skipping invalid items. The delivery number identifies one run of the job."""
    pairs = (part.partition(":") for part in text.split(","))
    return frozenset((int(id), int(delivery)) for id, _, delivery in pairs if parsed_id(id) and parsed_id(delivery))


def _released_message(number: int) -> str:
    text = ngettext("%(number)s slot was released.", "%(number)s slots were released.", number)
    return text % {"number": formatting.number(number)}


MAX_KEY_CHARACTERS: Final = 120  # The tables truncate longer keys. Confirmation pages show the whole key.
VIEW_LIMITED: Final = "pgbus.view_semaphore"
VIEW_UNIQUE: Final = "pgbus.view_uniquenesskey"
HOLDER_STATES: Final[dict[str, tuple[type[Model] | None, Text]]] = {
    "running": (Message, _("running")),
    "line": (Message, _("ready")),
    "delayed": (Delayed, _("delayed")),
    "parked": (BlockedExecution, _("parked")),
    "batch": (Batch, _("not finished")),
    "": (None, _("no longer exists: its uniqueness key will be released within a minute")),
}


class LocksAdmin(ObjectActionAdmin):
    """A single page for uniqueness keys and limits. Each of the two sections requires its own view permission."""

    page_template = "locks.html"
    object_actions = (RELEASE, DISCARD_PARKED, DISCARD_LOCK, RESUME, SET_LIMIT)

    def has_view_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        """Return whether the user may view at least one of the sections."""
        return self.has_all(request, VIEW_LIMITED) or self.has_all(request, VIEW_UNIQUE)

    def page_context(self, request: HttpRequest) -> dict[str, Any]:
        """Return the context for the locks page, restricted to the searched key if there is one."""
        search = request.GET.get("q", "")
        return {
            "title": _("Locks"),
            "search": formatting.printable(search),
            "all_url": self.url("changelist"),
            "stopped": self._stopped(request, search) if self.has_all(request, VIEW_LIMITED) else None,
            "unique": self._unique(request, search) if self.has_all(request, VIEW_UNIQUE) else None,
            "limited": self._limited(request, search) if self.has_all(request, VIEW_LIMITED) else None,
            "rates": self._rates(request, search) if self.has_all(request, VIEW_LIMITED) else None,
        }

    def _stopped(self, request: HttpRequest, search: str) -> dict[str, Any]:
        rows = [
            {
                "key": formatting.shortened(key.label, MAX_KEY_CHARACTERS),
                "kind": stop_kind(key).value,
                "state": key.state,
                "reason": key.explain(),
                "job": key.job,
                "job_url": self.link(request, DeadLetter, "change", quote(key.job)) if key.job else "",
                "parked": formatting.count(waiting),
                "parked_url": self._parked_url(request, key.waits_for, key) if waiting else "",
                "resume_url": self._action_url(request, RESUME, key, waits_for=key.waits_for) if key.resume else "",
            }
            for key, waiting in key_names.stopped_keys(search)
        ]
        return formatting.table(rows, key_names.MAX_KEYS)

    def _unique(self, request: HttpRequest, search: str) -> dict[str, Any]:
        rows = [self._unique_row(request, lock, waiting) for lock, waiting in key_names.unique_keys(search)]
        total = uniqueness_stats.total()
        return {
            "total": formatting.count(total),
            "rows": rows,
            "may_discard": self.may(request, DISCARD_LOCK),
            "most": formatting.number(len(rows)) if not search and total.number > len(rows) else "",
        }

    def _unique_row(self, request: HttpRequest, lock: LockStats, waiting: Count) -> dict[str, Any]:
        model, place = HOLDER_STATES[lock.place]
        return {
            "key": formatting.shortened(lock.label, MAX_KEY_CHARACTERS),
            "strategy": str(dict(UniquenessKey.Strategy.choices).get(lock.strategy, lock.strategy)),
            "queue": formatting.printable(lock.queue),
            "job": lock.message,
            "holder": (gettext("batch %(id)s") if lock.of_batch else gettext("job %(id)s")) % {"id": lock.message},
            "job_url": self.link(request, model, "change", quote(lock.message)) if model else "",
            "place": place,
            "age": formatting.age(lock.held_for),
            "since": formatting.timestamp(lock.created_at),
            "waiting": formatting.count(waiting) if waiting else "",
            "waiting_url": self._parked_url(request, "key", lock) if waiting else "",
            "discard_url": self._action_url(request, DISCARD_LOCK, lock, job=lock.message),
        }

    def _limited(self, request: HttpRequest, search: str) -> dict[str, Any]:
        rows = [self._limited_row(request, key) for key in key_names.concurrency_keys(search)]
        return {
            "cards": self._cards(request, concurrency_stats.totals()),
            "may_decide": any(self.may(request, action) for action in (RELEASE, DISCARD_PARKED, SET_LIMIT)),
            **formatting.table(rows, key_names.MAX_KEYS),
        }

    def _cards(self, request: HttpRequest, totals: ConcurrencyTotals) -> list[dict[str, Any]]:
        parked, oldest, for_keys = totals.parked.number, totals.parked.oldest, totals.parked_for_keys.number
        note = gettext("and %(number)s waiting for a uniqueness key") % {"number": formatting.count(for_keys)}
        return [
            {
                "number": formatting.count(parked),
                "label": ngettext("parked job", "parked jobs", parked.number),
                "note": note if for_keys else "",
                "url": self.link(request, BlockedExecution, waits_for="semaphore") if parked else "",
            },
            {"number": "" if oldest is None else formatting.age(oldest), "label": _("oldest wait")},
            {
                "number": formatting.count(totals.slots),
                "label": ngettext("slot held", "slots held", totals.slots.number),
            },
            {
                "number": formatting.count(totals.at_limit),
                "label": ngettext("key at its limit", "keys at their limit", totals.at_limit.number),
            },
        ]

    def _limited_row(self, request: HttpRequest, key: KeyStats) -> dict[str, Any]:
        """Return the template row for a concurrency key."""
        more = key.slots.number - len(key.holders)
        limit, note = _limit_texts(key)
        return {
            "key": formatting.shortened(key.label, MAX_KEY_CHARACTERS),
            "slots": formatting.count(key.slots),
            "capacity": limit or "?",
            "declared": note,
            "limit_url": self._action_url(request, SET_LIMIT, key, kind="semaphore"),
            "at_limit": key.at_limit,
            "leases": list(_leases(key)),
            "holders": [
                {
                    "job": holder.message,
                    "url": self.link(
                        request,
                        DeadLetter if key.halted_by else Message if holder.in_line else Delayed,
                        "change",
                        quote(holder.message),
                    ),
                }
                for holder in key.holders
            ],
            "more": formatting.number(more) if more > 0 else "",
            "locked": _locked(key),
            "parked": formatting.count(key.parked),
            "parked_url": self._parked_url(request, "semaphore", key) if key.parked else "",
            "not_due": formatting.number(key.not_due) if key.not_due else "",
            "oldest": "" if key.oldest is None else formatting.age(key.oldest),
            "release_url": self._action_url(request, RELEASE, key) if key.slots and not key.ordered else "",
            "discard_url": self._action_url(request, DISCARD_PARKED, key) if key.parked else "",
        }

    def _rates(self, request: HttpRequest, search: str) -> dict[str, Any]:
        rows = [
            {
                "key": formatting.shortened(key.label, MAX_KEY_CHARACTERS),
                **dict(zip(("limit", "declared"), _limit_texts(key), strict=True)),
                "limit_url": self._action_url(request, SET_LIMIT, key, kind="rate"),
                "next": gettext("key paused")
                if key.override and not key.override.to
                else gettext("within a second")
                if key.next_in < 1
                else gettext("in %(age)s") % {"age": formatting.age(key.next_in)},
                "waiting": formatting.count(key.waiting),
                "waiting_url": self._parked_url(request, "rate", key) if key.waiting else "",
            }
            for key in key_names.rate_keys(search)
        ]
        return {**formatting.table(rows, key_names.MAX_KEYS), "may_decide": self.may(request, SET_LIMIT)}

    def _parked_url(self, request: HttpRequest, waits_for: str, key: ListedKey) -> str:
        return self.link(request, BlockedExecution, waits_for=waits_for, key=key.reference)

    def _action_url(self, request: HttpRequest, action: KeyAction, key: ListedKey, **query: Any) -> str:
        return self.action_url(action, key=key.reference, **query) if self.may(request, action) else ""


def _leases(key: KeyStats) -> Iterator[dict[str, Any]]:
    """Yield a label and a colour for each state of the jobs that hold the key's slots: running, waiting or unresponsive."""
    if key.halted_by:
        yield {"kind": "lost", "text": gettext("key halted")}
        return
    number = {"number": formatting.number(key.beating), "time": formatting.clock(key.beating_until)}
    if key.beating == 1:
        yield {"kind": "running", "text": gettext("running, leased until %(time)s") % number}
    elif key.beating:
        yield {"kind": "running", "text": gettext("%(number)s running, leased until %(time)s") % number}
    if key.waiting:
        text = ngettext("waiting", "%(number)s waiting", key.waiting)
        yield {"kind": "waiting", "text": text % {"number": formatting.number(key.waiting)}}
    if key.silent:
        number = {"number": formatting.number(key.silent), "time": formatting.clock(key.silent_since)}
        if key.silent_since is None:
            text = ngettext("unresponsive", "%(number)s unresponsive", key.silent)
        else:
            text = ngettext("unresponsive since %(time)s", "%(number)s unresponsive since %(time)s", key.silent)
        yield {"kind": "lost", "text": text % number}
    if not key.slots:
        yield {"kind": "quiet", "text": gettext("no holder")}


def _locked(key: KeyStats) -> str:
    """Return a notice about the database session whose open transaction locks the key, or "" if there is none."""
    if (backend := key.backend) is None:
        return ""
    named = {
        "pid": backend.pid,
        "application": formatting.printable(backend.application),
        "time": formatting.clock(backend.since),
    }
    if not backend.since:
        text = gettext(
            "Locked by database session %(pid)s (%(application)s). No job can take a concurrency slot until that "
            "session's transaction ends."
        )
    else:
        text = gettext(
            "Locked by database session %(pid)s (%(application)s) since %(time)s. No job can take a concurrency "
            "slot until that session's transaction ends."
        )
    return text % named
