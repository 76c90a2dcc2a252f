"""
Admin actions on one key: release its concurrency slots, discard the jobs waiting for them, or free a uniqueness key.

A key may contain any character, so it is passed in the confirmation page's query string instead of its path. Hidden
form fields record what the operator saw, so that jobs that arrive later are not affected.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from django.contrib import messages
from django.db import transaction
from django.http import QueryDict
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus import concurrency
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.object_actions import AdminLog, ObjectAction, UserMessage
from django_pgbus.admin.common.params import parse_timestamp
from django_pgbus.concurrency import stats as concurrency_stats
from django_pgbus.concurrency.models import Semaphore
from django_pgbus.concurrency.stats import KeyStats
from django_pgbus.conf import database
from django_pgbus.observability import key_names
from django_pgbus.postgres import retrying
from django_pgbus.postgres.keys import StoredKey, key_problem
from django_pgbus.tasks import lifecycle
from django_pgbus.tasks.redaction import secret_keys
from django_pgbus.tasks.results import parsed_id
from django_pgbus.uniqueness import keys as unique_keys
from django_pgbus.uniqueness import stats as uniqueness_stats
from django_pgbus.uniqueness.models import UniquenessKey
from django_pgbus.uniqueness.stats import LockStats


class Release(ObjectAction):
    """
    Release the slots of a concurrency key.

    A running job loses its slot only if the confirmation page showed that same run of the job to the operator.
    """

    name = "release"
    permissions = ("pgbus.view_semaphore", "pgbus.release_slot")
    label = _("Release")
    gone = _("Nothing was changed: no job holds a concurrency slot of this key any more.")

    def find(self, query: QueryDict) -> KeyStats | None:
        """Return the key's statistics if any of its slots is held."""
        found = _concurrency_key(query)
        return found if found and found.slots else None

    def ask(self, found: KeyStats) -> dict[str, Any]:
        """Return the confirmation texts, with a stronger warning if a job that holds a slot is running."""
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
        shown = _parse_deliveries(form.get("running", ""))
        kept = [run for run in _parse_deliveries(",".join(found.leased)) if run not in shown]

        def transition() -> int:
            with transaction.atomic(using=database()):
                freed: int = concurrency.release(StoredKey(found.key), even_running=bool(shown), only=shown)
                if freed:
                    log(
                        Semaphore(key=secret_keys.reference(found.key, found.name), name=found.name),
                        _released_message(freed),
                    )
                return freed

        freed = retrying(transition)
        if freed or not kept:
            yield _released_message(freed), messages.SUCCESS if freed else messages.WARNING
        if kept:
            text = ngettext(
                "%(number)s running job was not listed when you confirmed and keeps its slot.",
                "%(number)s running jobs were not listed when you confirmed and keep their slots.",
                len(kept),
            )
            yield text % {"number": formatting.number(len(kept))}, messages.WARNING


class DiscardParked(ObjectAction):
    """Discard the jobs that wait for a slot of a concurrency key, except those newer than the confirmation page."""

    name = "discard_parked"
    permissions = ("pgbus.view_semaphore", "pgbus.discard_parked")
    label = _("Discard parked")
    gone = _("Nothing was changed: no job is parked for this key any more.")

    def find(self, query: QueryDict) -> KeyStats | None:
        """Return the key's statistics if any job is waiting for one of its slots."""
        found = _concurrency_key(query)
        return found if found and found.parked else None

    def ask(self, found: KeyStats) -> dict[str, Any]:
        """Return the confirmation texts, which include the number of waiting jobs."""
        number = {"number": formatting.count(found.parked)}
        many = found.parked.number
        return {
            "title": ngettext("Discard %(number)s parked job?", "Discard %(number)s parked jobs?", many) % number,
            "warning": ngettext(
                "%(number)s job parked for this key will be discarded and moved to the finished jobs without running."
                " Jobs that hold a slot, and jobs enqueued after this page was opened, are not affected.",
                "%(number)s jobs parked for this key will be discarded and moved to the finished jobs without "
                "running. Jobs that hold a slot, and jobs enqueued after this page was opened, are not affected.",
                many,
            )
            % number,
            "button": ngettext("Discard %(number)s parked job", "Discard %(number)s parked jobs", many) % number,
            "destroys": True,
            "hidden": [("up_to", found.highest), ("seen_at", found.seen_at)],
        }

    def confirmed(self, form: QueryDict) -> bool:
        """Also require the form's `up_to` field to be valid. It holds the id of the newest job to discard."""
        return super().confirmed(form) and parsed_id(form.get("up_to", "")) is not None

    def carry_out(self, found: KeyStats, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Discard the jobs. That takes several transactions, so write one admin log entry before and one after."""
        up_to, seen_at = parsed_id(form.get("up_to", "")), _time(form.get("seen_at", ""))
        about = Semaphore(key=secret_keys.reference(found.key, found.name), name=found.name)
        log(about, gettext("Started discarding the parked jobs up to job %(id)s.") % {"id": up_to})
        done = concurrency.discard_parked(StoredKey(found.key), up_to=up_to, seen_at=seen_at)
        text = ngettext("%(number)s parked job was discarded.", "%(number)s parked jobs were discarded.", done)
        text %= {"number": formatting.number(done)}
        log(about, text)
        yield text, messages.SUCCESS if done else messages.WARNING


class DiscardLock(ObjectAction):
    """Release a uniqueness key if the job or batch shown to the operator still holds it. The job or batch is unchanged."""

    name = "discard_lock"
    permissions = ("pgbus.view_uniquenesskey", "pgbus.discard_lock")
    label = _("Discard lock")
    gone = _("Nothing was changed: the job or batch does not hold this lock any more.")

    def find(self, query: QueryDict) -> LockStats | None:
        """Return the lock if the job or batch named in the query string still holds it."""
        key = secret_keys.resolve(query.get("key", ""))
        found = None if key_problem(key) else uniqueness_stats.lock(key)
        held = [found] if found and str(found.message) == query.get("job") else []
        return next(iter(key_names.masked_locks(held, query.get("key", ""))), None)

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

        def transition() -> bool:
            with transaction.atomic(using=database()):
                held = unique_keys.discard_lock(StoredKey(found.key), found.message)
                if held:
                    log(
                        UniquenessKey(key=secret_keys.reference(found.key, found.name), name=found.name), log_text % job
                    )
                    let_in = partial(lifecycle.let_in, (), [found.key])
                    transaction.on_commit(let_in, using=database(), robust=True)
                return held

        if retrying(transition):
            yield done % job, messages.SUCCESS
        else:
            yield gone % job, messages.WARNING


RELEASE: Final = Release()
DISCARD_PARKED: Final = DiscardParked()
DISCARD_LOCK: Final = DiscardLock()
LOCK_ACTIONS: Final[tuple[ObjectAction, ...]] = (RELEASE, DISCARD_PARKED, DISCARD_LOCK)


def _concurrency_key(query: QueryDict) -> KeyStats | None:
    key = secret_keys.resolve(query.get("key", ""))
    found = None if key_problem(key) else concurrency_stats.key(key)
    return next(iter(key_names.masked_limits([found] if found else [], query.get("key", ""))), None)


def _parse_deliveries(text: str) -> frozenset[tuple[int, int]]:
    """Parse "id:delivery,..." into pairs, skipping invalid items. The delivery number identifies one run of the job."""
    pairs = (part.partition(":") for part in text.split(","))
    return frozenset((int(id), int(delivery)) for id, _, delivery in pairs if parsed_id(id) and parsed_id(delivery))


def _time(text: str) -> str | None:
    """Normalize a timestamp string for PostgreSQL, or return None if it is invalid."""
    found = parse_timestamp(text)
    return None if found is None else found.isoformat()


def _released_message(number: int) -> str:
    text = ngettext("%(number)s slot was released.", "%(number)s slots were released.", number)
    return text % {"number": formatting.number(number)}
