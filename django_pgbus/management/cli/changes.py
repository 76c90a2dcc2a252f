"""
`pgbus retry` and `cancel`: change the jobs that are given by id or selected by filters.

The ids are collected before the question is asked. The count is therefore exact, and jobs that arrive while the operator
reads the question are not affected.
"""

from __future__ import annotations

from argparse import ArgumentParser
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from django.core.management.base import CommandError

from django_pgbus.jobs import create, operations, stats
from django_pgbus.jobs.outcomes import KeyConflict
from django_pgbus.management.cli import console
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal, reporting_progress
from django_pgbus.queues.stats import Count
from django_pgbus.reporting import errors
from django_pgbus.reporting.search import JobFilter, matching_ids
from django_pgbus.tasks.lookup import autodiscover

JOBS_PER_TRANSACTION: Final = 500
MAX_LISTED_UNCHANGED: Final = 20
UNFINISHED: Final = ("ready", "running", "delayed", "parked")


@dataclass(slots=True)
class ChangeTally:
    """How many jobs had each outcome, and why the first few of the others were left unchanged."""

    outcomes: Counter[str] = field(default_factory=Counter)
    problems: list[Document] = field(default_factory=list)

    def leave(self, id: int, reason: str) -> None:
        """Record that a job was left unchanged."""
        self.outcomes["unchanged"] += 1
        if len(self.problems) < MAX_LISTED_UNCHANGED:
            self.problems.append({"id": id, "reason": reason})


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkChange:
    """
    What distinguishes `retry` from `cancel`.

    states, default_states: the states that it can change, and those that a filter without --state selects.
    outcomes: {JSON field: sentence}, where `{}` stands for the number of jobs.
    apply: changes one batch, given the ids of its dead letters and of its other jobs.
    """

    verb: str
    states: tuple[str, ...]
    default_states: tuple[str, ...]
    outcomes: dict[str, str]
    apply: Callable[[list[int], list[int], ChangeTally, Options], None]


def _retry(dead: list[int], waiting: list[int], tally: ChangeTally, options: Options) -> None:
    if dead:
        redriven = create.redrive(dead, bulk=not options["ids"])
        tally.outcomes["requeued"] += len(redriven.ids)
        for id in sorted(set(dead) - set(redriven.ids)):
            if (parent := redriven.skipped.get(id)) is not None:
                tally.leave(id, f"its workflow {parent} has ended or moved on; to run it anyway, use `retry {id}`")
            elif (refusal := redriven.refused.get(id)) is None:
                tally.leave(id, "it is no longer a dead letter")
            elif isinstance(refusal, KeyConflict):
                holder = "another job" if refusal.holder is None else f"job or batch {refusal.holder}"
                tally.leave(id, f"{holder} holds its uniqueness key")
            else:
                tally.leave(id, "its concurrency limit is reached")
    if waiting:
        moved = operations.run_now(waiting)
        tally.outcomes["made_due"] += len(moved.in_line | moved.parked)
        for id in sorted(moved.left):
            tally.leave(id, "it is already due")


def _cancel(dead: list[int], unfinished: list[int], tally: ChangeTally, options: Options) -> None:
    if dead:
        discarded = operations.discard_dead(dead)
        tally.outcomes["discarded"] += len(discarded)
        for id in sorted(set(dead) - set(discarded)):
            tally.leave(id, "it is no longer a dead letter")
    if unfinished:
        outcome = operations.cancel(unfinished, force=options["force"])
        tally.outcomes["discarded"] += len(outcome.settled)
        tally.outcomes["stop_requested"] += len(outcome.marked)
        for id in sorted(outcome.gone):
            tally.leave(id, "it has already ended")


RETRYING: Final = BulkChange(
    verb="retry",
    states=("dead", "delayed", "parked"),
    default_states=("dead",),
    outcomes={"requeued": "Requeued {}.", "made_due": "Made {} due now."},
    apply=_retry,
)
CANCELLING: Final = BulkChange(
    verb="cancel",
    states=(*UNFINISHED, "dead"),
    default_states=UNFINISHED,
    outcomes={"discarded": "Discarded {}.", "stop_requested": "Asked the workers to stop {}."},
    apply=_cancel,
)


def _declare(change: BulkChange, parser: ArgumentParser) -> None:
    parser.add_argument("ids", nargs="*", metavar="ID", help="The ids of the jobs. Give either ids or filters.")
    shared.add_filters(parser, states=change.states, default=", ".join(change.default_states))
    parser.add_argument("--all", action="store_true", help="Select every job in the default states.")
    shared.add_confirmation(parser)


def _declare_cancel(parser: ArgumentParser) -> None:
    _declare(CANCELLING, parser)
    parser.add_argument("--force", action="store_true", help="Also interrupt sync tasks that are running.")


def _run(change: BulkChange, terminal: Terminal, options: Options) -> None:
    by_id = bool(options["ids"])
    if by_id == bool(shared.has_filter(options) or options["all"]):
        raise UsageError(f"Expected either job ids, or filters or --all, got {'both' if by_id else 'neither'}.")
    tally = ChangeTally()
    if by_id:
        given = sorted({shared.job_id(id) for id in options["ids"]})
        states = change.states
        ids = [id for batch in _batches(given) for id in _in_states(batch, states, tally, follow=change is CANCELLING)]
    else:
        filter = _filter(change, options)
        states, ids = tuple(filter.states), _matching(terminal, filter)
    selection = console.counted(len(ids), "job") + ("" if by_id else f" ({', '.join(states)})")
    if ids and not options["dry_run"]:
        if not options["yes"] and (len(ids) > 1 or not by_id):
            terminal.confirm(f"{change.verb.capitalize()} {selection}?")
        with reporting_progress(terminal, Count(len(ids))) as advance:
            for batch in _batches(ids):
                # Read the states again: a job may have started or ended while the question was open.
                current = _in_states(batch, states, tally, follow=change is CANCELLING)
                dead = [id for id, state in current.items() if state == "dead"]
                change.apply(dead, [id for id, state in current.items() if state != "dead"], tally, options)
                advance(len(batch))
    document = {
        "dry_run": bool(options["dry_run"]),
        "matched": len(ids),
        **{name: tally.outcomes[name] for name in (*change.outcomes, "unchanged")},
        "problems": tally.problems,
    }
    terminal.result(document, partial(_render, change, selection))
    if unchanged := tally.outcomes["unchanged"]:
        raise CommandError(f"Could not {change.verb} {console.counted(unchanged, 'job')}.")


def _filter(change: BulkChange, options: Options) -> JobFilter:
    filter = shared.job_filter(options, allowed=change.states, default=change.default_states)
    if filter.error_group and options["state"] is None:
        return replace(filter, states=(errors.JOB_STATES[errors.state_of(filter.error_group)],))
    return filter


def _matching(terminal: Terminal, filter: JobFilter) -> list[int]:
    autodiscover(send_signal=False)  # as in `pgbus jobs`, so that a search selects the same jobs
    ids: set[int] = set()
    for batch in matching_ids(filter):
        ids.update(batch)
        terminal.progress(f"Searching: {console.counted(len(ids), 'job')} found so far.")
    if not ids:
        shared.explain_no_match(terminal, filter)
    return sorted(ids)  # Oldest first, so that retried jobs keep their order.


def _batches(ids: Sequence[int]) -> list[Sequence[int]]:
    return [ids[start : start + JOBS_PER_TRANSACTION] for start in range(0, len(ids), JOBS_PER_TRANSACTION)]


def _in_states(ids: Sequence[int], states: Sequence[str], tally: ChangeTally, *, follow: bool) -> dict[int, str]:
    """
    Return {id: state} of the jobs that are in one of `states`, and record the others as unchanged.

    With `follow`, a job that has restarted is replaced by the latest job of its series.
    """
    found = {job.id: job.state for job in stats.jobs(ids)}
    for _ in range(operations.MAX_CANCEL_TRIES if follow else 0):
        if not (later := operations.successors([id for id, state in found.items() if state == "succeeded"])):
            break
        ids = sorted({later.get(id, id) for id in ids})
        found = {job.id: job.state for job in stats.jobs(ids)}
    for id in ids:
        if found.get(id) not in states:
            tally.leave(id, f"its state is {found[id]}" if id in found else "it does not exist")
    return {id: found[id] for id in ids if found.get(id) in states}


def _render(change: BulkChange, selection: str, terminal: Terminal, result: Document) -> None:
    if result["dry_run"]:
        terminal.line(f"Would {change.verb} {selection}. Nothing was changed.")
    for name, sentence in change.outcomes.items():
        if result[name]:
            terminal.line(sentence.format(console.counted(result[name], "job")))
    for problem in result["problems"]:
        terminal.line(f"Job {problem['id']} was left unchanged: {problem['reason']}.")


RETRY: Final = Subcommand(
    name="retry",
    help="Requeue dead letters, or make delayed jobs due now.",
    declare=partial(_declare, RETRYING),
    run=partial(_run, RETRYING),
)
CANCEL: Final = Subcommand(
    name="cancel",
    help="Discard waiting jobs or dead letters, and ask running jobs to stop.",
    declare=_declare_cancel,
    run=partial(_run, CANCELLING),
)
