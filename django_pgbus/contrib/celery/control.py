"""Carry out Celery's remote control commands. The calling process answers for the workers, from the tables."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from datetime import timedelta
from functools import partial
from types import SimpleNamespace
from typing import Any, Final
from urllib.parse import unquote

from celery.backends.base import DisabledBackend
from celery.utils.functional import maybe_list
from django.db import transaction
from kombu import Queue

from django_pgbus.conf import database, get_settings
from django_pgbus.contrib.celery import FEATURE, payloads, sql
from django_pgbus.contrib.celery.hooks import REPORT_ENDS
from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.contrib.celery.sending import MAX_NAME_CHARACTERS, queue_name
from django_pgbus.jobs import operations
from django_pgbus.postgres import atomically
from django_pgbus.queues import stats
from django_pgbus.reporting.workers import NO_JOBS, running_jobs
from django_pgbus.worker.config import parse_queues
from django_pgbus.worker.stats import Health, WorkerStats, workers

MAX_IDS: Final = 100_000  # in one command
MAX_LISTED: Final = 1_000  # the jobs or revoked ids in the replies to one command
# What replaces the commands that are not supported, by a pattern of their names.
INSTEAD: Final = {
    "revoke_by_stamped_headers": "Pass the task ids to revoke().",
    "rate_limit|time_limit": "Set the limit on the task or in task_annotations, and restart the workers.",
    "(add|cancel)_consumer": "Use `runworker --queues`, or `manage.py pgbus pause` and `resume`.",
    "pool_(grow|shrink)|autoscale": "Use `runworker --threads` and `--processes`, or start more workers.",
    "shutdown|pool_restart": "Send SIGTERM to `runworker`, and let your process manager restart it.",
    ".*": "Use the admin, `manage.py pgbus status` or the metrics to observe workers.",
}


def replies(method: str, arguments: dict[str, Any], destination: list[str] | None) -> list[dict[str, Any]]:
    """Carry out a command, and return the reply of each node. A node is the worker processes that share a name."""
    if method in {"revoke", "terminate"}:
        count = revoke(_ids(arguments.get("task_id")), terminate=arguments.get("terminate", method == "terminate"))
        return [{"pgbus": {"ok": f"{count} tasks flagged as revoked"}}]
    nodes: dict[str, list[WorkerStats]] = defaultdict(list)
    for worker in workers():
        if worker.health is not Health.SILENT and FEATURE in worker.features:
            name = re.sub(r":\d+$", "", worker.name)
            nodes[name if "@" in name else f"celery@{name}"].append(worker)
    answers = _inspect(method, arguments, nodes)
    return [{name: answer} for name, answer in answers.items() if not destination or name in destination]


def _inspect(method: str, arguments: dict[str, Any], nodes: dict[str, list[WorkerStats]]) -> dict[str, Any]:
    match method:
        case "ping":
            return {name: {"ok": "pong"} for name in nodes}
        case "stats":
            return {name: _stats(processes) for name, processes in nodes.items()}
        case "active_queues":
            return {name: _queues(processes) for name, processes in nodes.items()}
        case "revoked":
            return dict.fromkeys(nodes, tuple(row.task_id for row in sql.REVOKED.rows(limit=MAX_LISTED)))
        case "registered":
            from celery.worker.control import registered

            return dict.fromkeys(nodes, registered(SimpleNamespace(app=celery_app()), **arguments))
        case "query_task":
            ids = [row.job_id for row in sql.JOBS.rows(task_ids=_ids(arguments.get("ids")), limit=MAX_IDS)]
            jobs = list(_jobs(ids, nodes))
            return {n: {one["id"]: [state, one] for state, one, _ in jobs if one["hostname"] == n} for n in nodes}
        case "active" | "reserved" | "scheduled":
            ids = stats.ids_by_due_time(0, MAX_LISTED) if method == "scheduled" else stats.running_ids()
            ids += [row.id for row in sql.PARKED_FOR_LATER.rows(limit=MAX_LISTED)] if method == "scheduled" else []
            found: dict[str, list[Any]] = {name: [] for name in nodes}
            for state, one, job in _jobs(ids, nodes, safe=arguments.get("safe")):
                if state == method:
                    timed = job.due_at and {"eta": job.due_at.isoformat(), "priority": job.priority, "request": one}
                    found[one["hostname"]].append(timed or one)
            return found
    instead = next(text for pattern, text in INSTEAD.items() if re.fullmatch(pattern, method))
    raise NotImplementedError(f"The pgbus broker does not support the control command {method!r}. {instead}")


def _ids(given: Any) -> list[str]:
    ids = sorted({str(id) for id in maybe_list(given) or () if id is not None})
    if len(ids) > MAX_IDS or any("\0" in id or len(id) > MAX_NAME_CHARACTERS for id in ids):
        raise ValueError(f"Expected at most {MAX_IDS:,} task ids, each of up to 255 characters and without NUL.")
    return ids


def _stats(processes: list[WorkerStats]) -> dict[str, Any]:
    uptime = max((one.beat_at - one.started_at).total_seconds() + one.silent_for for one in processes)
    pool = {"max-concurrency": sum(one.capacity for one in processes), "processes": [one.pid for one in processes]}
    return {"pid": processes[0].pid, "uptime": round(uptime), "pool": pool, "broker": {"transport": "pgbus"}}


def _queues(processes: list[WorkerStats]) -> list[dict[str, Any]]:
    groups = [group for one in processes if one.queues for group in parse_queues(one.queues, threads=1)]
    known = {unquote(name): Queue(unquote(name)) for group in groups for name in group.names}
    known |= celery_app().amqp.queues
    served = (queue for queue in known.values() if any(group.serves(queue_name(queue.name)) for group in groups))
    return [queue.as_dict(recurse=True) for queue in served]


def _jobs(ids: list[int], nodes: dict[str, list[WorkerStats]], *, safe: Any = False) -> Iterator[tuple[str, Any, Any]]:
    """Yield the state, Celery's description and the row of each job. A waiting job is under one node of its queue."""
    processes = [(name, process) for name, found in nodes.items() for process in found]
    # Starts are not recorded at once, so a process is taken to run the jobs that it has held longest, one per thread.
    held = running_jobs(MAX_LISTED)
    active = {job.id for _, one in processes for job in held.get(one.id, NO_JOBS).jobs[: one.capacity]}
    for job in sql.UNFINISHED.rows(ids=ids, report=REPORT_ENDS, limit=MAX_LISTED):
        name, process = next(
            (one for one in processes if (one[1].id == job.worker if job.worker else one[1].serves(job.queue))),
            ("", None),
        )
        if process is None:
            continue
        kept, is_active = payloads.envelope(job.payload), job.id in active and job.worker is not None
        headers, properties = kept["headers"], kept["properties"]
        shown = (headers.get("argsrepr"), headers.get("kwargsrepr"))
        args, kwargs = shown if safe or "body" in kept else payloads.decode(job.payload, ["json"])[:2]
        description = {"id": headers["id"], "name": job.task, "type": job.task, "args": args, "kwargs": kwargs} | {
            "hostname": name,
            "acknowledged": is_active,
            "time_start": job.claimed_at.timestamp() if is_active else None,
            "worker_pid": process.pid if is_active else None,
            "delivery_info": properties["delivery_info"] | {"priority": properties.get("priority")},
        }
        waiting = "reserved" if job.worker else "scheduled" if job.due_at else "ready"
        yield "active" if is_active else waiting, description, job


def revoke(ids: list[str], *, terminate: bool) -> int:
    """Cancel the jobs of these Celery ids, and keep later jobs with the ids from starting. Return the number of ids."""

    def transition() -> set[str]:
        jobs = sql.JOBS.rows(task_ids=ids, limit=10 * MAX_IDS)
        operations.cancel([job.job_id for job in jobs], force=terminate)
        sql.REVOKE.count(task_ids=ids, keep=timedelta(seconds=get_settings().ARCHIVE_RETENTION, hours=3))
        return set(ids) - {job.task_id for job in jobs}

    if ids and (unsent := atomically(transition)):
        transaction.on_commit(partial(_mark_revoked, unsent), using=database())
    return len(ids)


def _mark_revoked(ids: set[str]) -> None:
    """Store the state of ids that have no job. A later link of a chain might never get one."""
    app = celery_app()
    for id in () if isinstance(app.backend, DisabledBackend) else ids:
        if app.backend.get_state(id) == "PENDING":
            app.backend.mark_as_revoked(id, "revoked")


def purge(queue: str) -> int:
    """Cancel the waiting Celery jobs of a pgbus queue, and return their number. Other jobs stay."""
    seen_at, after, purged = operations.queue_contents(queue).seen_at, 0, 0
    waiting = partial(sql.WAITING.rows, queue=queue, seen_at=seen_at, report=REPORT_ENDS, limit=MAX_LISTED)
    while ids := [row.id for row in waiting(after=after)]:
        purged, after = purged + len(operations.cancel(ids).settled), ids[-1]
    return purged


def size(queue: str) -> int:
    """Return how many jobs of a pgbus queue are ready or parked."""
    contents = operations.queue_contents(queue)
    return (contents.ready + contents.parked).number
