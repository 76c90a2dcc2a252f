"""The locks page: uniqueness, concurrency and rate keys, the jobs that hold or wait for them, and action buttons."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from django.contrib.admin.utils import quote
from django.core.exceptions import PermissionDenied
from django.db.models import Model
from django.http import HttpRequest, HttpResponse
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import with_statement_timeout
from django_pgbus.admin.common.object_pages import ObjectActionAdmin
from django_pgbus.admin.locks import rates
from django_pgbus.admin.locks.actions import (
    DISCARD_LOCK,
    DISCARD_PARKED,
    LOCK_ACTIONS,
    RELEASE,
)
from django_pgbus.batches.models import Batch
from django_pgbus.concurrency import stats as concurrency_stats
from django_pgbus.concurrency.models import BlockedExecution
from django_pgbus.concurrency.stats import ConcurrencyTotals, KeyStats
from django_pgbus.diagnostics.job_status import Text
from django_pgbus.observability import key_names
from django_pgbus.postgres.keys import key_problem, stored
from django_pgbus.queues.models import Delayed, Message
from django_pgbus.queues.stats import Count
from django_pgbus.tasks.redaction import secret_keys
from django_pgbus.uniqueness import stats as uniqueness_stats
from django_pgbus.uniqueness.models import UniquenessKey
from django_pgbus.uniqueness.stats import LockStats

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

    object_actions = LOCK_ACTIONS

    def has_view_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        """Return whether the user may view at least one of the sections."""
        return self.has_all(request, VIEW_LIMITED) or self.has_all(request, VIEW_UNIQUE)

    @with_statement_timeout
    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        """Render the locks page, restricted to the searched key if there is one."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        search = request.GET.get("q", "")
        context = {
            "title": _("Locks"),
            "search": formatting.printable(search),
            "all_url": self.url("changelist"),
            "unique": self._unique(request, search) if self.has_all(request, VIEW_UNIQUE) else None,
            "limited": self._limited(request, search) if self.has_all(request, VIEW_LIMITED) else None,
            "rates": self._rates(request, search) if self.has_all(request, VIEW_LIMITED) else None,
        }
        return self.page(request, "locks.html", {**context, **(extra_context or {})})

    # --- uniqueness ---------------------------------------------------------------------------------------

    def _unique(self, request: HttpRequest, search: str) -> dict[str, Any]:
        locks = key_names.masked_locks(uniqueness_stats.locks(secret_keys.resolve(search)), search)
        total = uniqueness_stats.total()
        waiting = concurrency_stats.waiting_for([lock.key for lock in locks])
        may_discard = self.may(request, DISCARD_LOCK)
        return {
            "total": formatting.count(total),
            "rows": [
                self._unique_row(request, lock, waiting.get(lock.key, Count(0)), may_discard=may_discard)
                for lock in locks
            ],
            "may_discard": may_discard,
            "most": formatting.number(len(locks)) if not search and total.number > len(locks) else "",
        }

    def _unique_row(
        self, request: HttpRequest, lock: LockStats, waiting: Count, *, may_discard: bool
    ) -> dict[str, Any]:
        model, place = HOLDER_STATES[lock.place]
        reference = secret_keys.reference(lock.key, lock.name)
        return {
            "key": formatting.shortened(lock.name or lock.key, MAX_KEY_CHARACTERS),
            "strategy": _label(lock.strategy),
            "queue": formatting.printable(lock.queue),
            "job": lock.message,
            "holder": (gettext("batch %(id)s") if lock.of_batch else gettext("job %(id)s")) % {"id": lock.message},
            "job_url": self.link(request, model, "change", quote(lock.message)) if model else "",
            "place": place,
            "age": formatting.age(lock.held_for),
            "since": formatting.timestamp(lock.created_at),
            "waiting": formatting.count(waiting) if waiting else "",
            "waiting_url": self._parked_url(request, "key", reference) if waiting else "",
            "discard_url": self.action_url(DISCARD_LOCK, key=reference, job=lock.message) if may_discard else "",
        }

    # --- concurrency --------------------------------------------------------------------------------------

    def _limited(self, request: HttpRequest, search: str) -> dict[str, Any]:
        totals = concurrency_stats.totals()
        if not search:
            keys = concurrency_stats.busiest()
        else:
            resolved = secret_keys.resolve(search)
            wanted = [] if key_problem(resolved) else sorted({resolved, stored(resolved)})
            keys = [key for key in concurrency_stats.describe_keys(wanted) if key.slots or key.parked]
        keys = key_names.masked_limits(keys, search)
        may_release, may_discard = self.may(request, RELEASE), self.may(request, DISCARD_PARKED)
        rows = [self._limited_row(request, key, release=may_release, discard=may_discard) for key in keys]
        most = concurrency_stats.MAX_KEYS
        return {
            "cards": list(self._cards(request, totals)),
            "rows": rows,
            "may_decide": may_release or may_discard,
            "most": formatting.number(most) if len(rows) >= most else "",
        }

    def _cards(self, request: HttpRequest, totals: ConcurrencyTotals) -> Iterator[dict[str, Any]]:
        oldest = totals.parked.oldest
        for_keys = totals.parked_for_keys.number
        note = ""
        if for_keys:
            note = gettext("and %(number)s waiting for a uniqueness key") % {"number": formatting.count(for_keys)}
        yield {
            "number": formatting.count(totals.parked.number),
            "label": ngettext("parked job", "parked jobs", totals.parked.number.number),
            "note": note,
            "url": self.link(request, BlockedExecution, waits_for="semaphore") if totals.parked.number else "",
        }
        yield {"number": "" if oldest is None else formatting.age(oldest), "label": _("oldest wait")}
        yield {
            "number": formatting.count(totals.slots),
            "label": ngettext("slot held", "slots held", totals.slots.number),
        }
        at_limit = ngettext("key at its limit", "keys at their limit", totals.at_limit.number)
        yield {"number": formatting.count(totals.at_limit), "label": at_limit}

    def _limited_row(self, request: HttpRequest, key: KeyStats, *, release: bool, discard: bool) -> dict[str, Any]:
        """Return the template row for a concurrency key. `release` and `discard` say which actions the user may run."""
        reference = secret_keys.reference(key.key, key.name)
        of_key = {"key": reference}
        more = key.slots.number - len(key.holders)
        return {
            "key": formatting.shortened(key.name or key.key, MAX_KEY_CHARACTERS),
            "slots": formatting.count(key.slots),
            "capacity": "?" if key.capacity is None else formatting.number(key.capacity),
            "at_limit": key.at_limit,
            "leases": list(_leases(key)),
            "holders": [
                {
                    "job": holder.message,
                    "url": self.link(request, Message if holder.in_line else Delayed, "change", quote(holder.message)),
                }
                for holder in key.holders
            ],
            "more": formatting.number(more) if more > 0 else "",
            "locked": _locked(key),
            "parked": formatting.count(key.parked),
            "parked_url": self._parked_url(request, "semaphore", reference) if key.parked else "",
            "not_due": formatting.number(key.not_due) if key.not_due else "",
            "oldest": "" if key.oldest is None else formatting.age(key.oldest),
            "release_url": self.action_url(RELEASE, **of_key) if release and key.slots else "",
            "discard_url": self.action_url(DISCARD_PARKED, **of_key) if discard and key.parked else "",
        }

    def _rates(self, request: HttpRequest, search: str) -> dict[str, Any]:
        return rates.section(search, lambda key: self._parked_url(request, "rate", key), MAX_KEY_CHARACTERS)

    def _parked_url(self, request: HttpRequest, waits_for: str, key: str) -> str:
        return self.link(request, BlockedExecution, waits_for=waits_for, key=key)


def _label(strategy: str) -> str:
    return str(dict(UniquenessKey.Strategy.choices).get(strategy, strategy))


def _leases(key: KeyStats) -> Iterator[dict[str, Any]]:
    """Yield a label and a colour for each state of the jobs that hold the key's slots: running, waiting or unresponsive."""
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
