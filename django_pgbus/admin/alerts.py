"""
The warnings at the top of the overview, in the user's language. `reporting/health.py` decides what is a problem.

Each warning links to the page where the problem can be inspected or fixed, and is shown only if the user may view it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final
from urllib.parse import urlencode

from django.db.models import Model
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.brokers import dropped_text
from django_pgbus.admin.common import formatting
from django_pgbus.admin.errors.entry import Error
from django_pgbus.brokers.models import InboxState
from django_pgbus.events.models import Subscription
from django_pgbus.limits.concurrency.models import Semaphore
from django_pgbus.queues.models import BlockedExecution, DeadLetter, Message, QueueState
from django_pgbus.queues.stats import QueueStats
from django_pgbus.reporting import health
from django_pgbus.reporting.health import MAX_LISTED_NAMES, Problem
from django_pgbus.schedules.models import Schedule
from django_pgbus.streams.models import StreamLog
from django_pgbus.worker.models import Worker
from django_pgbus.worker.stats import WorkerStats

Pages = Mapping[type[Model], str]  # The URL of each page that the user may view.
Alert = dict[str, str]

MAX_WARNINGS_PER_CODE: Final = 4  # The linked pages show the rest.
DATABASE_ANCHOR: Final = "#pgbus-database"
# The codes that are shown in red, before the others.
ERRORS: Final = health.STALLING | {
    "no_workers",
    "unserved_queue",
    "unresponsive_workers",
    "recent_dead_letters",
    "failing_schedules",
    "late_schedules",
    "halted_keys",
    "halted_groups",
    "unserved_inbox",
    "failing_inbox",
    "lost_messages",
    "dropped_messages",
}


def warnings(pages: Pages, found: Mapping[str, Any]) -> list[Alert]:
    """Return the warnings for the parts of the overview that were read, errors first."""
    workers = situation.workers if (situation := found.get("situation")) else None
    problems = health.find_problems(
        workers=workers,
        queues=found.get("queues") or (),
        parked=found.get("parked"),
        stopped=found.get("stopped"),
        alarms=found.get("alarms"),
        subscriptions=found.get("subscriptions") or (),
        inboxes=found.get("inboxes") or (),
    )
    worded = [(one.code, *_link_and_text(one, pages, workers or ())) for one in problems]
    shown: dict[str, list[Alert]] = {}
    for code, url, text in (*worded, *_overview_warnings(pages, found)):
        if url and len(shown.setdefault(code, [])) < MAX_WARNINGS_PER_CODE:
            shown[code].append(
                {"code": code, "url": url, "text": text, "kind": "lost" if code in ERRORS else "waiting"}
            )
    return [alert for code in sorted(shown, key=lambda code: code not in ERRORS) for alert in shown[code]]


def _link_and_text(problem: Problem, pages: Pages, workers: Sequence[WorkerStats]) -> tuple[str, str]:
    """Return a problem's URL and sentence. The URL is empty if the overview does not show the problem to this user."""
    subject = problem.subject
    workers_url, queues_url = pages.get(Worker, ""), pages.get(QueueState, "")
    match problem.code:
        case "no_workers" | "jobs_without_workers":
            return workers_url or queues_url, _no_workers(workers)
        case "unserved_queue":
            return queues_url and (workers_url or queues_url), _unserved(subject, workers if workers_url else ())
        case "overdue_jobs":
            return queues_url, gettext(
                "Delayed jobs in queue %(queue)s are overdue by %(age)s, and no worker is making them ready."
            ) % {"queue": formatting.printable(subject.name), "age": formatting.age(-subject.next_due)}
        case "idle_workers":
            return queues_url, gettext(
                "A job has waited %(age)s in queue %(queue)s, although the queue's workers are idle."
            ) % {"queue": formatting.printable(subject.name), "age": formatting.age(subject.oldest_ready)}
        case "paused_queue":
            jobs = subject.ready or subject.delayed
            return queues_url, ngettext(
                "Queue %(queue)s has been paused since %(time)s, and %(number)s job is waiting in it.",
                "Queue %(queue)s has been paused since %(time)s, and %(number)s jobs are waiting in it.",
                jobs.number,
            ) % {
                "queue": formatting.printable(subject.name),
                "number": formatting.count(jobs),
                "time": formatting.clock(subject.paused_at),
            }
        case "unresponsive_workers":
            return workers_url, ngettext(
                "%(number)s worker is unresponsive.", "%(number)s workers are unresponsive.", len(subject)
            ) % {"number": formatting.number(len(subject))}
        case "polling_workers":
            return workers_url, ngettext(
                "%(number)s worker is not receiving notifications and is polling only.",
                "%(number)s workers are not receiving notifications and are polling only.",
                len(subject),
            ) % {"number": formatting.number(len(subject))}
        case "unserved_subscriptions":
            return pages[Subscription], ngettext(
                "Handlers are subscribed to a queue that no running worker serves: %(names)s.",
                "Handlers are subscribed to queues that no running worker serves: %(names)s.",
                len(subject),
            ) % {"names": _names(subject)}
        case "missing_feature":
            return f"{pages[BlockedExecution]}?waits_for=feature", ngettext(
                "%(number)s job requires a feature that a worker lacks, and is waiting for a newer worker.",
                "%(number)s jobs require a feature that a worker lacks, and are waiting for a newer worker.",
                subject.number,
            ) % {"number": formatting.count(subject)}
        case "halted_keys":
            return f"{pages[Semaphore]}#stopped", ngettext(
                "%(number)s key is halted by a dead letter. Its jobs wait until that job is redriven or discarded.",
                "%(number)s keys are halted by dead letters. Their jobs wait until those are redriven or discarded.",
                subject.number,
            ) % {"number": formatting.count(subject)}
        case "halted_groups":
            return pages[StreamLog], ngettext(
                "A consumer group is halted because its saved position does not match the stream: %(names)s.",
                "Consumer groups are halted because their saved positions do not match the stream: %(names)s.",
                len(subject),
            ) % {"names": _names(subject)}
        case "paused_groups":
            return pages[StreamLog], ngettext(
                "Paused consumer group: %(names)s.", "Paused consumer groups: %(names)s.", len(subject)
            ) % {"names": _names(subject)}
        case "groups_backing_off":
            return pages[StreamLog], ngettext(
                "A consumer group is backing off: %(names)s.",
                "Consumer groups are backing off: %(names)s.",
                len(subject),
            ) % {"names": _names(subject)}
        case "dead_entries":
            return pages[StreamLog], ngettext(
                "%(number)s dead letter in a stream needs attention.",
                "%(number)s dead letters in streams need attention.",
                subject.number,
            ) % {"number": formatting.count(subject)}
        case "unserved_inbox":
            return f"{pages[InboxState]}#inboxes", gettext("No running worker reads inbox %(name)s.") % {
                "name": subject.name
            }
        case "failing_inbox":
            return f"{pages[InboxState]}#inboxes", gettext("Inbox %(name)s cannot use its broker.") % {
                "name": subject.name
            }
        case "lost_messages" | "dropped_messages" if subject.lost == (problem.code == "lost_messages"):
            return f"{pages[InboxState]}#inboxes", dropped_text(subject)  # One warning for each inbox.
    return "", ""


def _overview_warnings(pages: Pages, found: Mapping[str, Any]) -> Iterator[tuple[str, str, str]]:
    """Yield the code, URL and sentence of each warning about a part that the health report does not read."""
    if died := found.get("died"):
        url = f"{pages[Error]}?since=1h" if Error in pages else pages[DeadLetter]
        text = ngettext(
            "%(number)s job became a dead letter in the last hour.",
            "%(number)s jobs became dead letters in the last hour.",
            died.number,
        )
        yield "recent_dead_letters", url, text % {"number": formatting.count(died)}
    for path in found.get("unknown") or ():
        text = gettext("%(task)s has waiting jobs, but cannot be imported on this server.")
        url = f"{pages[Message]}?{urlencode({'q': path.encode('utf-8', 'replace')})}"
        yield "unknown_task", url, text % {"task": formatting.shortened(path, 200)}
    schedules = found.get("schedules") or {}
    if failing := schedules.get("failing"):
        text = ngettext("%(number)s schedule is failing.", "%(number)s schedules are failing.", failing)
        yield "failing_schedules", f"{pages[Schedule]}?state=failing", text % {"number": formatting.number(failing)}
    if late := schedules.get("late"):
        text = ngettext("%(number)s schedule is late.", "%(number)s schedules are late.", late)
        yield "late_schedules", f"{pages[Schedule]}?state=late", text % {"number": formatting.number(late)}
    for one in found.get("held") or ():
        text = (
            gettext("A prepared transaction has been open for %(age)s: %(name)s (%(about)s).")
            if one.prepared
            else gettext("A transaction has been open for %(age)s in database process %(name)s (%(about)s).")
        )
        params = {
            "age": formatting.age(one.seconds),
            "name": formatting.printable(one.name),
            "about": formatting.printable(one.about),
        }
        yield "long_transaction", DATABASE_ANCHOR, text % params
    for table in filter(health.has_many_dead_rows, found.get("tables") or ()):
        params = {"table": table.name, "dead": formatting.number(table.dead), "live": formatting.number(table.live)}
        text = gettext("%(table)s has %(dead)s dead rows and %(live)s live rows. Autovacuum is not keeping up.")
        yield "dead_rows", DATABASE_ANCHOR, text % params


def _no_workers(workers: Sequence[WorkerStats]) -> str:
    if any(worker.takes_jobs for worker in workers):
        return gettext("No running worker serves any queue. Enqueued jobs will not run.")
    text = gettext("No worker is running. Enqueued jobs will not run.")
    if last := max((worker.beat_at for worker in workers), default=None):
        text += " " + gettext("Last heartbeat: %(time)s.") % {"time": formatting.clock(last)}
    return text


def _unserved(queue: QueueStats, workers: Sequence[WorkerStats]) -> str:
    text = gettext(
        "No running worker serves queue %(queue)s. Ready jobs: %(number)s; the oldest has waited %(age)s."
    ) % {
        "queue": formatting.printable(queue.name),
        "number": formatting.count(queue.ready),
        "age": formatting.age(queue.oldest_ready or 0.0),
    }
    former = [worker for worker in workers if worker.serves(queue.name)]
    if last := max(former, key=lambda worker: worker.beat_at, default=None):
        params = {"worker": formatting.printable(last.name), "time": formatting.clock(last.beat_at)}
        text += " " + gettext("It was last served by %(worker)s (last heartbeat: %(time)s).") % params
    return text


def _names(names: Sequence[str]) -> str:
    named = ", ".join(map(formatting.printable, names[:MAX_LISTED_NAMES]))
    if len(names) <= MAX_LISTED_NAMES:
        return named
    return gettext("%(names)s and %(number)s more") % {
        "names": named,
        "number": formatting.number(len(names) - MAX_LISTED_NAMES),
    }
