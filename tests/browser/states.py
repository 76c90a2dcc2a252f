"""The addresses of the admin's pages in their notable states, grouped by the data that they show."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.urls import reverse

from django_pgbus.operations.reporting.errors import error_groups
from django_pgbus.operations.reporting.search import JobFilter
from django_pgbus.storage.postgres.keys import stored
from tests.browser.batched import Batches
from tests.browser.incident import Incident
from tests.browser.locked import LONG, ODD, LockedShop
from tests.browser.published import Published
from tests.browser.shop import Shop
from tests.browser.streamed import Streamed


def listed(name: str, query: str = "") -> Callable[[Shop], str]:
    return lambda shop: reverse(f"admin:pgbus_{name}_changelist") + query


def shown(which: str, page: str = "change") -> Callable[[Shop], str]:
    def path(shop: Shop) -> str:
        obj = getattr(shop, which)
        return reverse(f"admin:pgbus_{obj._meta.model_name}_{page}", args=[obj.pk])

    return path


OF_JOBS: dict[str, Callable[[Shop], str]] = {
    "index": lambda shop: reverse("admin:app_list", args=["pgbus"]),
    "jobs": listed("message"),
    "jobs-found": listed("message", "?q=charge"),
    "jobs-none": listed("message", "?q=nothing"),
    "jobs-ready": listed("message", "?state=ready"),
    "jobs-running": listed("message", "?state=running"),
    "job-ready": shown("ready"),
    "job-running": shown("running"),
    "job-paused": shown("paused"),
    "delayed": listed("delayed"),
    "job-retrying": shown("retrying"),
    "finished": listed("archived"),
    "job-finished": shown("done"),
    "dead-letters": listed("deadletter"),
    "dead-letter": shown("dead"),
    "dead-letter-gone": shown("gone"),
    "confirm-redrive": shown("dead", "redrive"),
    "confirm-discard": shown("running", "discard"),
    "confirm-hand-back": shown("running", "hand_back"),
    "confirm-run-now": shown("retrying", "run_now"),
    "queues": listed("queuestate"),
    "confirm-pause": lambda shop: reverse("admin:pgbus_queuestate_pause", args=["imports"]),
    "workers": listed("worker"),
    "insights-none": listed("runcount"),
}


OF_BATCHES: dict[str, Callable[[Batches], str]] = {
    "batches": lambda batches: reverse("admin:pgbus_batch_changelist"),
    "batches-finished": lambda batches: reverse("admin:pgbus_batch_changelist", query={"state": "finished"}),
    "batch": lambda batches: reverse("admin:pgbus_batch_change", args=[batches.open.pk]),
    "batch-failed": lambda batches: reverse("admin:pgbus_batch_change", args=[batches.failed.pk]),
    "batch-done": lambda batches: reverse("admin:pgbus_batch_change", args=[batches.done.pk]),
    "batch-members": lambda batches: reverse("admin:pgbus_message_changelist", query={"batch": batches.open.pk}),
    "job-of-batch": lambda batches: reverse("admin:pgbus_message_change", args=[batches.member.pk]),
    "confirm-redrive-member": lambda batches: reverse("admin:pgbus_deadletter_redrive", args=[batches.letter.pk]),
    "locks-batch": lambda batches: reverse("admin:pgbus_semaphore_changelist", query={"q": batches.lock.key}),
    "confirm-discard-lock-batch": lambda batches: reverse(
        "admin:pgbus_semaphore_discard_lock", query={"key": batches.lock.key, "job": batches.open.pk}
    ),
}

OF_EVENTS: dict[str, Callable[[Published], str]] = {
    "events": lambda events: reverse("admin:pgbus_subscription_changelist"),
    "events-found": lambda events: reverse("admin:pgbus_subscription_changelist", query={"q": "orders.paid"}),
    "event": lambda events: reverse("admin:pgbus_subscription_changelist", query={"q": events.masked.event_id}),
    "confirm-unbind": lambda events: reverse(
        "admin:pgbus_subscription_unbind",
        query={"handler": events.subscription.handler, "pattern": events.subscription.pattern},
    ),
    "jobs-of-events": lambda events: reverse("admin:pgbus_message_changelist", query={"kind": "events"}),
    "finished-of-events": lambda events: reverse("admin:pgbus_archived_changelist", query={"kind": "events"}),
    "copy": lambda events: reverse("admin:pgbus_message_change", args=[events.ready.pk]),
    "copy-masked": lambda events: reverse("admin:pgbus_message_change", args=[events.masked.pk]),
    "copy-owned": lambda events: reverse("admin:pgbus_delayed_change", args=[events.owned.pk]),
    "copy-skipped": lambda events: reverse("admin:pgbus_archived_change", args=[events.done.pk]),
    "copy-dead": lambda events: reverse("admin:pgbus_deadletter_change", args=[events.dead.pk]),
    "copy-gone": lambda events: reverse("admin:pgbus_deadletter_change", args=[events.gone.pk]),
}


def of_ledger(page: str, **query: Any) -> Callable[[Streamed], str]:
    return lambda streams: reverse(f"admin:pgbus_streamlog_{page}", query={"stream": streams.ledger.pk, **query})


def failed(which: str) -> Callable[[Streamed], str]:
    def path(streams: Streamed) -> str:
        entry = getattr(streams, which)
        return reverse("admin:pgbus_streamlog_entry", args=[entry.group.stream_id, entry.pk])

    return path


OF_STREAMS: dict[str, Callable[[Streamed], str]] = {
    "index-streams": lambda streams: reverse("admin:app_list", args=["pgbus"]),
    "streams": lambda streams: reverse("admin:pgbus_streamlog_changelist"),
    "streams-nothing": lambda streams: reverse("admin:pgbus_streamlog_changelist", query={"q": "no such stream"}),
    "stream": lambda streams: reverse("admin:pgbus_streamlog_change", args=[streams.ledger.pk]),
    "stream-of-a-group": lambda streams: reverse(
        "admin:pgbus_streamlog_change", args=[streams.ledger.pk], query={"group": "mail"}
    ),
    "stream-calm": lambda streams: reverse("admin:pgbus_streamlog_change", args=[streams.calm.pk]),
    "stream-empty": lambda streams: reverse("admin:pgbus_streamlog_change", args=[streams.empty.pk]),
    "entries": lambda streams: reverse("admin:pgbus_streamlog_entries", args=[streams.ledger.pk], query={"from": "1d"}),
    "entries-one": lambda streams: reverse("admin:pgbus_streamlog_position", args=[streams.ledger.pk, 100]),
    "entry-masked": failed("masked"),
    "entry-gone": failed("gone"),
    "entry-retried": failed("retried"),
    "entry-waits": failed("waits"),
    "confirm-pause-group": of_ledger("pause", group="totals"),
    "rewind": of_ledger("rewind", group="totals"),
    "rewind-refused": of_ledger("rewind", group="totals", to="position", position="99999999"),
    "confirm-rewind": of_ledger("rewind", group="totals", to="position", position="55000"),
    "confirm-rewind-time": of_ledger("rewind", group="totals", to="time", time="1d"),
    "confirm-rewind-all": of_ledger("rewind", group="totals", to="beginning"),
    "confirm-override": of_ledger("override"),
    "confirm-discard-dead": of_ledger("discard_dead", group="search-index"),
    "confirm-redrive-entry": lambda streams: of_ledger("redrive", entry=streams.masked.pk)(streams),
}


def locks(page: str = "changelist", **query: Any) -> str:
    return reverse(f"admin:pgbus_semaphore_{page}", query=query)


def parked(**query: Any) -> str:
    return reverse("admin:pgbus_blockedexecution_changelist", query=query)


OF_LOCKS: dict[str, Callable[[LockedShop], str]] = {
    "index-locked": lambda shop: reverse("admin:app_list", args=["pgbus"]),
    "locks": lambda shop: locks(),
    "locks-found": lambda shop: locks(q=ODD),
    "locks-nothing": lambda shop: locks(q="no such key"),
    "parked": lambda shop: parked(),
    "parked-for-key": lambda shop: parked(waits_for="semaphore", key=shop.running),
    "job-parked": lambda shop: reverse("admin:pgbus_blockedexecution_change", args=[shop.parked.pk]),
    "confirm-release": lambda shop: locks("release", key=shop.waiting),
    "confirm-release-running": lambda shop: locks("release", key=shop.running),
    "confirm-discard-parked": lambda shop: locks("discard_parked", key=ODD),
    "confirm-discard-lock": lambda shop: locks("discard_lock", key=shop.unique.key, job=shop.unique.message_id),
    "confirm-release-long": lambda shop: locks("release", key=stored(LONG)),
}


def overview() -> str:
    return reverse("admin:app_list", args=["pgbus"])


def insights(**query: str) -> str:
    return reverse("admin:pgbus_runcount_changelist", query=query)


def on_largest_group(action: str) -> Callable[[Incident], str]:
    return lambda _: reverse(f"admin:pgbus_error_{action}", query={"group": error_groups(JobFilter()).groups[0].id})


OF_INCIDENT: dict[str, Callable[[Any], str]] = {
    "incident-overview": lambda _: overview(),
    "incident-jobs": listed("message"),
    "jobs-filtered": listed("message", "?queue=mail&exception=SMTPServerDisconnected&since=1h"),
    "jobs-invalid-filter": listed("message", "?since=yesterday"),
    "incident-running": listed("message", "?state=running"),
    "incident-delayed": listed("delayed"),
    "incident-dead-letters": listed("deadletter"),
    "incident-job": shown("stuck"),
    "errors": listed("error"),
    "confirm-retry-group": on_largest_group("retry"),
    "incident-workers": listed("worker"),
    "incident-queues": listed("queuestate"),
    "confirm-purge": lambda _: reverse("admin:pgbus_queuestate_purge", args=["newsletters"]),
}


OF_RUNS: dict[str, Callable[[None], str]] = {
    "overview": lambda _: overview(),
    "insights": lambda _: insights(),
    "insights-day": lambda _: insights(window="24h", order="slowest"),
    "insights-week": lambda _: insights(window="7d"),
    "insights-task": lambda _: insights(task="shop.tasks.payments.charge"),
    "insights-nothing": lambda _: insights(task="shop.tasks.none"),
}


OF_NOTHING: dict[str, Callable[[None], str]] = {
    "overview-empty": lambda _: overview(),
    "errors-empty": listed("error"),
    "insights-empty": lambda _: insights(),
}
