"""
Carry out Celery's remote control commands. The calling process answers for the workers, from the tables.

Celery expects one reply from each node. Here, a node is the worker processes that share a name.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from datetime import timedelta
from functools import partial
from signal import SIGTERM
from types import SimpleNamespace
from typing import Any, Final
from urllib.parse import unquote
from uuid import UUID

from celery.backends.base import DisabledBackend
from celery.platforms import signals
from celery.utils.functional import maybe_list
from django.db import transaction
from kombu import Queue

from django_pgbus.conf import THREAD, database, get_settings
from django_pgbus.contrib.celery import FEATURE, payloads, sql
from django_pgbus.contrib.celery.lookup import celery_app, node_name
from django_pgbus.contrib.celery.sending import MAX_NAME_CHARACTERS, queue_name
from django_pgbus.operations.reporting.workers import NO_JOBS, WorkerJobs, running_jobs
from django_pgbus.runtime.execution.threads import calling_job
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.postgres.idle_transactions import atomically
from django_pgbus.tasks import tenant_ids
from django_pgbus.tasks.middleware import identified_tenant
from django_pgbus.worker.config import parse_queues
from django_pgbus.worker.stats import Health, WorkerStats, workers

SIGKILL: Final = 9  # The signal module lacks it on Windows.
MAX_IDS: Final = 100_000  # in one command
MAX_LISTED: Final = 1_000  # the jobs or revoked ids in the replies to one command


def replies(method: str, arguments: dict[str, Any], destination: list[str] | None) -> list[dict[str, Any]]:
    """Carry out a command, and return each node's reply as {name of the node: answer}."""
    if method in {"revoke", "terminate"}:
        terminate = arguments.get("terminate", method == "terminate")
        signal = arguments.get("signal") or SIGTERM
        if terminate and signal not in {"KILL", "SIGKILL"} and signals.signum(signal) not in {SIGTERM, SIGKILL}:
            raise NotImplementedError(
                f"signal must be SIGTERM or SIGKILL, got {signal!r}. The worker interrupts a task with an exception, not "
                "with a signal. Omit the argument, and clean up in a `finally` block."
            )
        count = revoke(_checked_ids(arguments.get("task_id")), terminate=terminate)
        return [{"pgbus": {"ok": f"{count} tasks flagged as revoked"}}]
    if method == "hello":  # A `celery worker` that only writes to pgbus asks for a clock and revoked ids as it starts.
        return []
    nodes: dict[str, list[WorkerStats]] = defaultdict(list)
    for worker in workers():
        if worker.health is not Health.SILENT and FEATURE in worker.features:
            nodes[node_name(worker.name)].append(worker)
    answer = _answer(method, arguments)
    return [{name: answer(processes)} for name, processes in nodes.items() if not destination or name in destination]


def _answer(method: str, arguments: dict[str, Any]) -> Callable[[list[WorkerStats]], Any]:
    """Return the function that answers an `inspect` command for the processes of one node."""
    match method:
        case "ping":
            return lambda node: {"ok": "pong"}
        case "stats":
            return _node_stats
        case "active_queues":
            return _node_queues
        case "revoked":
            revoked = [row.task_id for row in sql.REVOKED.rows(limit=MAX_LISTED)]
            return lambda node: revoked
        case "registered":
            # Celery's own handler reads only `app` from the worker's state.
            # Test: test_control.py::test_queues_tasks_and_revoked_ids_are_listed
            from celery.worker.control import registered

            return lambda node: registered(SimpleNamespace(app=celery_app()), **arguments)
        case "active" | "reserved":
            jobs_by_worker = running_jobs(MAX_LISTED)
            hide_arguments = arguments.get("safe")
            return lambda node: [
                job for state, job in _node_jobs(node, jobs_by_worker, hide_arguments) if state == method
            ]
        case "query_task":
            jobs_by_worker = running_jobs(MAX_LISTED)
            ids = set(_checked_ids(arguments.get("ids")))
            return lambda node: {
                job["id"]: [state, job] for state, job in _node_jobs(node, jobs_by_worker) if job["id"] in ids
            }
    raise NotImplementedError(
        f"The pgbus broker does not support the control command {method!r}. Use the admin or `manage.py pgbus` to see "
        "waiting jobs and to pause queues, and the options and signals of `runworker` to change or stop a worker."
    )


def _checked_ids(id_or_ids: Any) -> list[str]:
    ids = sorted({str(id) for id in maybe_list(id_or_ids) or () if id is not None})
    if len(ids) > MAX_IDS or any("\0" in id or len(id) > MAX_NAME_CHARACTERS for id in ids):
        raise ValueError(f"Expected at most {MAX_IDS:,} task ids, each of up to 255 characters and without NUL.")
    return ids


def _node_stats(processes: list[WorkerStats]) -> dict[str, Any]:
    uptime = max((worker.beat_at - worker.started_at).total_seconds() + worker.silent_for for worker in processes)
    pool = {
        "max-concurrency": sum(worker.capacity for worker in processes),
        "processes": [worker.pid for worker in processes],
    }
    return {"pid": processes[0].pid, "uptime": round(uptime), "pool": pool, "broker": {"transport": "pgbus"}}


def _node_queues(processes: list[WorkerStats]) -> list[dict[str, Any]]:
    groups = [group for worker in processes if worker.queues for group in parse_queues(worker.queues, threads=1)]
    queues_by_name = {unquote(name): Queue(unquote(name)) for group in groups for name in group.names}
    queues_by_name |= celery_app().amqp.queues
    served_queues = (
        queue for queue in queues_by_name.values() if any(group.serves(queue_name(queue.name)) for group in groups)
    )
    return [queue.as_dict(recurse=True) for queue in served_queues]


def _node_jobs(
    processes: list[WorkerStats], jobs_by_worker: dict[UUID, WorkerJobs], hide_arguments: Any = None
) -> Iterator[tuple[str, Any]]:
    """Yield the state and Celery's description of each Celery job that these processes have claimed."""
    for process in processes:
        jobs = jobs_by_worker.get(process.id, NO_JOBS).jobs
        ids = sorted(tenant_ids.visible([job.id for job in jobs]))
        rows_by_id = {row.id: row for row in sql.PAYLOADS.rows(ids=ids)} if ids else {}
        for index, job in enumerate(jobs):
            if job.id not in rows_by_id:  # It is not a Celery job, is another tenant's, or has ended meanwhile.
                continue
            # Starts are not recorded at once, so a process is taken to run the jobs that it has held longest.
            is_active = index < process.capacity
            row = rows_by_id[job.id]
            envelope = payloads.envelope(row.payload)
            headers = envelope["headers"]
            properties = envelope["properties"]
            if hide_arguments or "body" in envelope:  # Only a worker may decode a "body", which is not stored as JSON.
                args = headers.get("argsrepr")
                kwargs = headers.get("kwargsrepr")
            else:
                args, kwargs, *_ = payloads.decode(row.payload, accept=["json"])
            description = {
                "id": headers["id"],
                "name": job.task,
                "type": job.task,
                "args": args,
                "kwargs": kwargs,
                "hostname": node_name(process.name),
                "acknowledged": is_active,
                "time_start": job.claimed_at.timestamp() if is_active and job.claimed_at else None,
                "worker_pid": process.pid if is_active else None,
                "delivery_info": {
                    **payloads.delivery_info(headers, properties, row.delivery),
                    "priority": properties.get("priority"),
                },
            }
            yield "active" if is_active else "reserved", description


def revoke(ids: list[str], *, terminate: bool) -> int:
    """Cancel the jobs of these Celery ids, and keep later jobs with the ids from starting. Return the number of ids."""

    def cancel_and_record() -> set[str]:
        jobs = sql.JOBS.rows(task_ids=ids, limit=10 * MAX_IDS)
        hidden_job_ids = tenant_ids.of_other_tenants([job.job_id for job in jobs], identified_tenant())
        job_ids = {job.job_id for job in jobs} - hidden_job_ids
        # Celery's thread pool lets a task that terminates itself go on, for example to save its state.
        own_job_ids = job_ids & _calling_thread_job() if terminate else set()
        operations.cancel(job_ids - own_job_ids, force=terminate)
        operations.cancel(own_job_ids)
        # The record keeps later jobs with these ids from starting. The sweep deletes it after `keep`, once no such job
        # waits. Even without an archive, it lasts the three hours for which Celery's workers remember a revoked id.
        # It holds in every tenant, so an id that another tenant uses gets none.
        ids_to_record = sorted(set(ids) - {job.task_id for job in jobs if job.job_id in hidden_job_ids})
        sql.REVOKE.execute(task_ids=ids_to_record, keep=timedelta(seconds=get_settings().ARCHIVE_RETENTION, hours=3))
        return set(ids) - {job.task_id for job in jobs}

    if ids and (ids_without_job := atomically(cancel_and_record)):
        transaction.on_commit(partial(_mark_revoked, ids_without_job), using=database())
    return len(ids)


def _calling_thread_job() -> set[int]:
    """Return the id of the job that makes this call, if there is one and Celery's tasks run on threads."""
    if (job := calling_job()) is None or not get_settings().CELERY_APP:
        return set()
    from django_pgbus.contrib.celery import process  # Only a worker needs this module.

    return {job.id} if process.pool() == THREAD else set()


def _mark_revoked(ids: set[str]) -> None:
    """Store the state of ids that have no job. A later link of a chain might never get one."""
    app = celery_app()
    if isinstance(app.backend, DisabledBackend):
        return
    for id in ids:
        if app.backend.get_state(id) == "PENDING":
            app.backend.mark_as_revoked(id, "revoked")


def purge(queue: str) -> int:
    """Cancel the waiting Celery jobs of a pgbus queue, and return their number. Other jobs stay."""
    seen_at = operations.queue_contents(queue).seen_at  # Jobs that are sent during the purge stay.
    last_id = 0
    cancelled_count = 0
    while ids := [row.id for row in sql.WAITING.rows(queue=queue, seen_at=seen_at, after=last_id, limit=MAX_LISTED)]:
        cancelled_count += len(operations.cancel(ids).settled)
        last_id = ids[-1]
    return cancelled_count


def size(queue: str) -> int:
    """Return how many jobs of a pgbus queue are ready or parked."""
    contents = operations.queue_contents(queue)
    return (contents.ready + contents.parked).number
