"""The warnings at the top of the overview. Each links to the page where the problem can be inspected or fixed."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final
from urllib.parse import urlencode

from django.db.models import Model
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.brokers import dropped_text
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.sections import LoadedSections
from django_pgbus.admin.errors.entry import Error
from django_pgbus.brokers.models import InboxState
from django_pgbus.brokers.stats import InboxHealth, InboxStats
from django_pgbus.events.models import Subscription
from django_pgbus.limits.concurrency.models import BlockedExecution
from django_pgbus.postgres.stats import TableStats
from django_pgbus.queues.models import DeadLetter, Message, QueueState
from django_pgbus.queues.stats import QueueStats
from django_pgbus.reporting import problems
from django_pgbus.schedules.models import Schedule
from django_pgbus.streams.models import StreamLog
from django_pgbus.streams.states import Alarms
from django_pgbus.worker.models import Worker
from django_pgbus.worker.stats import WorkerStats

Pages = Mapping[type[Model], str]
Alert = dict[str, str]

MAX_WARNINGS_PER_KIND: Final = 4  # The most warnings about one kind of problem. The linked pages show the rest.
DATABASE_ANCHOR: Final = "#pgbus-database"


def warnings(pages: Pages, found: LoadedSections) -> Iterator[Alert]:
    """Yield the current warnings, limited to the pages that the user may view."""
    situation = found.get("situation")
    workers: Sequence[WorkerStats] | None = None if situation is None else situation.workers
    if workers is not None:
        yield from _no_worker_alerts(pages, workers)
        yield from _limited(_unserved_queue_alerts(pages, found.get("queues") or (), workers))
        yield from _worker_alerts(pages, workers)
        yield from _subscription_alerts(pages, found.get("subscriptions") or (), workers)
    yield from _limited(_paused_queue_alerts(pages, found.get("queues") or ()))
    if died := found.get("died"):
        text = ngettext(
            "%(number)s job became a dead letter in the last hour.",
            "%(number)s jobs became dead letters in the last hour.",
            died.number,
        )
        url = f"{pages[Error]}?since=1h" if Error in pages else pages[DeadLetter]
        yield _error(url, text % {"number": formatting.count(died)})
    yield from _limited(_unknown_task_alerts(pages, found.get("unknown") or ()))
    if (parked := found.get("parked")) and (waiting := parked.feature.number):
        text = ngettext(
            "%(number)s job requires a feature that a worker lacks, and is waiting for a newer worker.",
            "%(number)s jobs require a feature that a worker lacks, and are waiting for a newer worker.",
            waiting.number,
        )
        yield _warning(f"{pages[BlockedExecution]}?waits_for=feature", text % {"number": formatting.count(waiting)})
    yield from _schedule_alerts(pages, found.get("schedules") or {})
    yield from _stream_alerts(pages, found.get("alarms"))
    yield from _limited(_inbox_alerts(pages, found.get("inboxes") or ()))
    yield from _limited(_transaction_alerts(found))
    yield from _dead_row_alerts(found.get("tables") or ())


def _error(url: str, text: str) -> Alert:
    return {"url": url, "text": text, "kind": "lost"}


def _warning(url: str, text: str) -> Alert:
    return {"url": url, "text": text, "kind": "waiting"}


def _limited(alerts: Iterable[Alert]) -> list[Alert]:
    return list(alerts)[:MAX_WARNINGS_PER_KIND]


# --- workers and the queues they serve ----------------------------------------------------------------------


def _no_worker_alerts(pages: Pages, workers: Sequence[WorkerStats]) -> Iterator[Alert]:
    url = pages.get(Worker) or pages.get(QueueState)
    if not url or not problems.no_queue_workers(workers):
        return
    if any(worker.takes_jobs for worker in workers):
        yield _error(url, gettext("No running worker serves any queue. Enqueued jobs will not run."))
        return
    text = gettext("No worker is running. Enqueued jobs will not run.")
    if last := _last_inactive_worker(workers, lambda _: True):
        last_seen = gettext("Last heartbeat: %(time)s.") % {"time": formatting.clock(last.beat_at)}
        text = f"{text} {last_seen}"
    yield _error(url, text)


def _unserved_queue_alerts(
    pages: Pages, queues: Sequence[QueueStats], workers: Sequence[WorkerStats]
) -> Iterator[Alert]:
    if QueueState not in pages:
        return
    for queue in problems.unserved_queues(queues, workers):
        text = gettext(
            "No running worker serves queue %(queue)s. Ready jobs: %(number)s; the oldest has waited %(age)s."
        ) % {
            "queue": formatting.printable(queue.name),
            "number": formatting.count(queue.ready),
            "age": formatting.age(queue.oldest_ready or 0.0),
        }
        last = _last_inactive_worker(workers, lambda worker, name=queue.name: worker.serves(name))  # type: ignore[misc]
        if last is not None and Worker in pages:
            params = {"worker": formatting.printable(last.name), "time": formatting.clock(last.beat_at)}
            last_seen = gettext("It was last served by %(worker)s (last heartbeat: %(time)s).")
            text = f"{text} {last_seen % params}"
        yield _error(pages.get(Worker) or pages[QueueState], text)


def _last_inactive_worker(workers: Sequence[WorkerStats], matches: Callable[[WorkerStats], bool]) -> WorkerStats | None:
    """Among the matching workers that are stopped, shutting down or unresponsive, return the one seen last."""
    inactive = [worker for worker in workers if not worker.takes_jobs and matches(worker)]
    return max(inactive, key=lambda worker: worker.beat_at, default=None)


def _worker_alerts(pages: Pages, workers: Sequence[WorkerStats]) -> Iterator[Alert]:
    url = pages.get(Worker)
    if not url:
        return
    if silent := len(problems.unresponsive_workers(workers)):
        text = ngettext("%(number)s worker is unresponsive.", "%(number)s workers are unresponsive.", silent)
        yield _error(url, text % {"number": formatting.number(silent)})
    if deaf := len(problems.polling_only_workers(workers)):
        text = ngettext(
            "%(number)s worker is not receiving notifications and is polling only.",
            "%(number)s workers are not receiving notifications and are polling only.",
            deaf,
        )
        yield _warning(url, text % {"number": formatting.number(deaf)})


def _subscription_alerts(pages: Pages, subscriptions: Sequence[Any], workers: Sequence[WorkerStats]) -> Iterator[Alert]:
    if unserved := problems.unserved_subscription_queues((one.queue for one in subscriptions), workers):
        text = ngettext(
            "Handlers are subscribed to a queue that no running worker serves: %(names)s.",
            "Handlers are subscribed to queues that no running worker serves: %(names)s.",
            len(unserved),
        )
        yield _warning(pages[Subscription], text % {"names": _names(unserved)})


def _paused_queue_alerts(pages: Pages, queues: Sequence[QueueStats]) -> Iterator[Alert]:
    if not (url := pages.get(QueueState)):
        return
    for queue in problems.paused_queues_with_jobs(queues):
        number = queue.ready or queue.delayed
        text = ngettext(
            "Queue %(queue)s has been paused since %(time)s, and %(number)s job is waiting in it.",
            "Queue %(queue)s has been paused since %(time)s, and %(number)s jobs are waiting in it.",
            number.number,
        )
        params = {"queue": formatting.printable(queue.name), "number": formatting.count(number)}
        yield _warning(url, text % {**params, "time": formatting.clock(queue.paused_at)})


# --- jobs and streams ---------------------------------------------------------------------------------------


def _unknown_task_alerts(pages: Pages, paths: Sequence[str]) -> Iterator[Alert]:
    for path in paths:
        text = gettext("%(task)s has waiting jobs, but cannot be imported on this server.")
        url = f"{pages[Message]}?{urlencode({'q': path.encode('utf-8', 'replace')})}"
        yield _warning(url, text % {"task": formatting.shortened(path, 200)})


def _schedule_alerts(pages: Pages, counts: Mapping[str, int]) -> Iterator[Alert]:
    if failing := counts.get("failing"):
        text = ngettext("%(number)s schedule is failing.", "%(number)s schedules are failing.", failing)
        yield _error(f"{pages[Schedule]}?state=failing", text % {"number": formatting.number(failing)})
    if late := counts.get("late"):
        text = ngettext("%(number)s schedule is late.", "%(number)s schedules are late.", late)
        yield _error(f"{pages[Schedule]}?state=late", text % {"number": formatting.number(late)})


def _stream_alerts(pages: Pages, alarms: Alarms | None) -> Iterator[Alert]:
    """Yield alerts for halted, paused and backing-off consumer groups, and for dead letters in streams."""
    if alarms is None:
        return
    url = pages[StreamLog]
    if refusing := alarms.refusing:
        text = ngettext(
            "A consumer group is halted because its saved position does not match the stream: %(names)s.",
            "Consumer groups are halted because their saved positions do not match the stream: %(names)s.",
            len(refusing),
        )
        yield _error(url, text % {"names": _names(refusing)})
    if paused := alarms.paused:
        text = ngettext("Paused consumer group: %(names)s.", "Paused consumer groups: %(names)s.", len(paused))
        yield _warning(url, text % {"names": _names(paused)})
    if backing_off := alarms.backing_off:
        text = ngettext(
            "A consumer group is backing off: %(names)s.",
            "Consumer groups are backing off: %(names)s.",
            len(backing_off),
        )
        yield _warning(url, text % {"names": _names(backing_off)})
    if dead := alarms.dead:
        text = ngettext(
            "%(number)s dead letter in a stream needs attention.",
            "%(number)s dead letters in streams need attention.",
            dead.number,
        )
        yield _warning(url, text % {"number": formatting.count(dead)})


def _inbox_alerts(pages: Pages, inboxes: Sequence[InboxStats]) -> Iterator[Alert]:
    for inbox in inboxes:
        url, params = f"{pages[InboxState]}#inboxes", {"name": inbox.name}
        if inbox.health is InboxHealth.NO_WORKER:
            yield _error(url, gettext("No running worker reads inbox %(name)s.") % params)
        elif inbox.health is InboxHealth.FAILING:
            yield _error(url, gettext("Inbox %(name)s cannot use its broker.") % params)
        if inbox.dropped or inbox.lost:
            yield _error(url, dropped_text(inbox))


def _names(names: Sequence[str]) -> str:
    named = ", ".join(map(formatting.printable, names[: problems.MAX_LISTED_NAMES]))
    if len(names) <= problems.MAX_LISTED_NAMES:
        return named
    return gettext("%(names)s and %(number)s more") % {
        "names": named,
        "number": formatting.number(len(names) - problems.MAX_LISTED_NAMES),
    }


# --- the database -------------------------------------------------------------------------------------------


def _transaction_alerts(found: LoadedSections) -> Iterator[Alert]:
    for one in found.get("held") or ():
        text = gettext("A transaction has been open for %(age)s in database process %(name)s (%(about)s).")
        if one.prepared:
            text = gettext("A prepared transaction has been open for %(age)s: %(name)s (%(about)s).")
        params = {
            "age": formatting.age(one.seconds),
            "name": formatting.printable(one.name),
            "about": formatting.printable(one.about),
        }
        yield _warning(DATABASE_ANCHOR, text % params)


def _dead_row_alerts(tables: Sequence[TableStats]) -> Iterator[Alert]:
    for table in filter(problems.has_many_dead_rows, tables):
        params = {"table": table.name, "dead": formatting.number(table.dead), "live": formatting.number(table.live)}
        text = gettext("%(table)s has %(dead)s dead rows and %(live)s live rows. Autovacuum is not keeping up.")
        yield _warning(DATABASE_ANCHOR, text % params)
