"""`pgbus show`: one job, with the reason for its status, its arguments and its tracebacks."""

from __future__ import annotations

import json
from argparse import ArgumentParser
from dataclasses import replace
from functools import partial
from typing import Any, Final

from django.core.management.base import CommandError

from django_pgbus.checkpoints import stats as step_stats
from django_pgbus.concurrency import stats as concurrency_stats
from django_pgbus.diagnostics import job_status
from django_pgbus.management.cli import contents, steps, text
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.management.cli.jobs import summary
from django_pgbus.observability import key_names
from django_pgbus.observability.mcp.payloads import code_of
from django_pgbus.progress import store as progress
from django_pgbus.search.masking import code_at
from django_pgbus.search.steps import read_steps
from django_pgbus.tasks import constraints, stats
from django_pgbus.tasks.discovery import autodiscover
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.stats import JobDetails
from django_pgbus.uniqueness import stats as uniqueness_stats


def _declare(parser: ArgumentParser) -> None:
    parser.add_argument("id", metavar="ID", help="The id of the job.")
    parser.add_argument("--all-errors", action="store_true", help="Print every traceback, not only the latest.")
    parser.add_argument(
        "--step", type=int, metavar="N", help="List a workflow's steps from number N, with the whole value of step N."
    )


def _run(terminal: Terminal, options: Options) -> None:
    id = shared.job_id(options["id"])
    if (start := options["step"]) is not None and start < 1:
        raise UsageError(f"--step must be at least 1, got {start}.")
    if (stored := stats.job(id)) is None:
        raise CommandError(f"There is no job {id}. It was never committed, or was deleted after its retention period.")
    if stored.of_event:
        autodiscover(send_signal=False)  # A consumer's sensitive keys are known only once its module is imported.
    (job,) = key_names.masked_jobs([stored])
    code = code_of(job)
    found = read_steps(id, code_at(job.task, job.topic, job.event_id), job.payload, start=start)
    content, scrub = contents.read(replace(job, result=found.masked_result(job.result)))
    keys = constraints.readable(job.constraints)
    document = {
        **summary(job, job_status.read_snapshot().with_waits([job])),
        "importable": not code.missing,
        "max_attempts": code.max_attempts,
        "started_at": None if job.state == "ready" else job.started_at,
        "ended_at": job.ended_at,
        "unique_key": keys.unique and (keys.unique.name or keys.unique.key),
        "concurrency_key": keys.limit and (keys.limit.name or keys.limit.key),
        "rate_key": keys.rate and (keys.rate.name or keys.rate.key),
        "blocked_by": _blockers(job),
        "progress": None,
        "parent": None if job.batch_id is None else step_stats.parent_of(job.batch_id),
        **steps.document(found),
        **content,
    }
    if reported := progress.read([id]).get(id):
        message = MASK if code.missing and reported.message else scrub(reported.message)
        document["progress"] = {"done": reported.done, "total": reported.total, "message": message}
    terminal.result(document, partial(_render, all_errors=options["all_errors"], start=start))


def _blockers(job: JobDetails) -> list[int]:
    """Return the jobs that hold the slots or the key that a parked job waits for."""
    if job.state == "parked" and job.waits_for == "semaphore":
        return [holder.message for holder in concurrency_stats.describe_keys([job.key])[0].holders]
    lock = uniqueness_stats.lock(job.key) if job.state == "parked" and job.waits_for == "key" else None
    return [lock.message] if lock and not lock.of_batch else []


def _render(terminal: Terminal, job: Document, *, all_errors: bool, start: int | None) -> None:
    terminal.line(f"Job {job['id']}: {job['task']} ({job['status']})")
    terminal.line(job["reason"])
    if not job["importable"]:
        terminal.line("This process cannot import the job's code, so its arguments and result are masked.")
    terminal.line()
    reported = job["progress"]
    facts = {
        "Arguments": _json(job["arguments"]),
        "Result": "" if job["result"] is None else _json(job["result"]),
        "Waiting in": steps.waiting_line(job["waiting_in"]),
        "Blocked by job": ", ".join(map(str, job["blocked_by"])),
        "Unique key": job["unique_key"],
        "Concurrency key": job["concurrency_key"],
        "Rate key": job["rate_key"],
        "Queue": f"{job['queue']}, priority {job['priority']}",
        "Attempts": f"{job['attempts']} of {job['max_attempts']}" if job["max_attempts"] else str(job["attempts"]),
        "Progress": reported and f"{reported['done']:,} of {reported['total']:,} {reported['message']}".rstrip(),
        "Worker": job["worker"],
        "Parent job": job["parent"],
        "Batch": job["batch"],
        "Topic": job["topic"],
        "Event": job["event_id"],
        **{name.capitalize(): text.timestamp(job[f"{name}_at"]) for name in ("enqueued", "due", "started", "ended")},
    }
    facts = {name: value for name, value in facts.items() if value}
    size = max(map(len, facts))
    for name, value in facts.items():
        terminal.line(f"{name:<{size}}  {value}")
    steps.render(terminal, job, start)
    for error in job["errors"] if all_errors else job["errors"][:1]:
        terminal.line()
        attempt = "An attempt" if error["attempt"] is None else f"Attempt {error['attempt']}"
        at = f" at {text.timestamp(error['failed_at'])}" if error["failed_at"] else ""
        terminal.line(f"{attempt} failed{at} with {error['exception']}:")
        terminal.block(error["traceback"])
    if not all_errors and (earlier := len(job["errors"][1:])):
        terminal.note(f"Pass --all-errors to see {text.counted(earlier, 'earlier error')}.")


def _json(value: Any) -> str:
    return MASK if value == MASK else json.dumps(value, ensure_ascii=False)


SHOW: Final = Subcommand(
    name="show", help="Show one job: why it waits, its arguments, result and traceback.", declare=_declare, run=_run
)
