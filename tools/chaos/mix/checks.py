"""The checks that only the mix scenario makes. Each yields one sentence per violation."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, NamedTuple

from tools.chaos import checks as shared
from tools.chaos.mix.plans import FAILING, VARIANTS, Plan
from tools.chaos.records import Records
from tools.chaos.tasks import FEW

# The checks of the default run that hold for a job with any options.
SHARED: Final = (
    "lost",
    "rolled-back",
    "stranded",
    "held",
    "duplicated",
    "over-the-limit",
    "two-holders",
    "unearned",
    "lapsed",
    "cancel-ignored",
    "unreleased",
    "over-the-rate",
    "batches",
)


class Override(NamedTuple):
    """A call of `set_concurrency_limit()` or `set_rate_limit()`, which took effect between `at` and `committed`."""

    key: str
    value: int | None
    at: datetime
    committed: datetime


class Grant(NamedTuple):
    """A slot that a job got between `since` and `at`, and the number of slots that its key then held."""

    id: int
    key: str
    held: int
    since: datetime
    at: datetime


@dataclass(slots=True, kw_only=True)
class Mixed:
    """What the scenario records in addition to `Records`."""

    plans: dict[int, Plan] = field(default_factory=dict)  # of the jobs that have ended
    links: dict[int, int] = field(default_factory=dict)  # the link before each link
    actions: set[tuple[int, str]] = field(default_factory=set)  # "retry" or "cancel", on a dead letter
    wrong_values: list[str] = field(default_factory=list)
    overrides: list[Override] = field(default_factory=list)  # oldest first
    grants: list[Grant] = field(default_factory=list)
    open_breakers: list[tuple[str, datetime, datetime]] = field(default_factory=list)  # key, from, until
    outages: list[tuple[str, datetime, datetime]] = field(default_factory=list)  # service, from, until


def _how(records: Records, id: int) -> str | None:
    """Return "succeeded", "discarded", "expired" or "dead", or None if the job has not ended."""
    return next(("dead" if ending.place == "dead" else ending.how for ending in records.endings.get(id, [])), None)


def endings(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each job that ended in a way that neither its plan nor an operator explains, or had too many attempts."""
    cancelled = records.cancelled()
    # Cancelling a workflow, or discarding its dead letter, cancels its children too.
    discarded = [plan for id, plan in mixed.plans.items() if _how(records, id) in {"discarded", "expired"}]
    orphans = {child["token"] for plan in discarded for child in plan["children"]}
    # Cancelling a debounced call cancels the waiting calls of its key, and each task has one key.
    with_cancels = {plan["variant"] for id, plan in mixed.plans.items() if id in cancelled}
    for id, plan in mixed.plans.items():
        redriven, variant = (id, "retry") in mixed.actions, VARIANTS[plan["variant"]]
        fails = plan["behaviour"] in FAILING
        allowed = {
            "succeeded": redriven or not fails,
            "dead": fails and id not in cancelled and (id, "cancel") not in mixed.actions,
            "expired": "expires" in plan["using"],
            "discarded": id in cancelled
            or (id, "cancel") in mixed.actions
            or (variant.extra == "debounce" and (id in records.successors or variant.name in with_cancels))
            or plan["token"] in orphans
            or mixed.links.get(id) in cancelled  # The link before it succeeded anyway, but the chain ends.
            or (redriven and "discard" in {variant.unique, variant.limit}),
        }
        if not allowed.get(how := _how(records, id) or "unfinished"):
            yield f"#{id} ({variant.name}, {plan['behaviour']}, {plan['using']}) ended as {how}"
        if fails and (attempts := records.endings[id][0].attempts) > FEW + 1:
            yield f"#{id} ({variant.name}) had {attempts} attempts, allowed {FEW}"


def effects(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each transactional job or atomic step whose row is missing or doubled, or survived a failure."""
    for id, plan in mixed.plans.items():
        succeeded = _how(records, id) == "succeeded"
        if VARIANTS[plan["variant"]].mode == "transactional":
            allowed = {int(succeeded)}
        else:
            allowed = {1, int(succeeded)} if plan["children"] else {0}
        if records.effects[id] not in allowed:
            yield f"#{id} ({plan['variant']}) ended as {_how(records, id)} with {records.effects[id]} effects"


def chains(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each link that exists although the link before it did not succeed, or is missing although it did."""
    for id, previous in mixed.links.items():
        if (id in records.moves) != (_how(records, previous) == "succeeded"):
            yield f"#{previous} ended as {_how(records, previous)}, and its next link #{id} as {_how(records, id)}"


def arguments(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each job that got a wrong result from a link or child, or ran without the arguments of its last call."""
    yield from mixed.wrong_values
    last = {call.id: call.argument for call in records.calls}
    for run in records.runs:
        if run.argument is not None and run.argument != last.get(run.id, run.argument):
            yield f"#{run.id} ran with {run.argument}, but was last called with {last[run.id]}"


def untested(records: Records, mixed: Mixed) -> Iterator[str]:
    """Yield each way to create or end a job that never occurred, because the run would pass without testing it."""
    seen = {sent.kind for sent in records.sent.values()} | {_how(records, id) for id in mixed.plans}
    seen |= {action for _, action in mixed.actions}
    for missing in sorted(
        {"enqueue", "enqueue_many", "chain", "child or link", "succeeded", "discarded", "retry"} - seen
    ):
        yield f"no job had {missing!r}"


CHECKS: Final[dict[str, Callable[[Records, Mixed], Iterator[str]]]] = {
    check.__name__: check for check in (endings, effects, chains, arguments, untested)
}


def check(records: Records, mixed: Mixed) -> dict[str, list[str]]:
    """Return the violations by check."""
    wrong = {name: list(shared.CHECKS[name](records)) for name in SHARED}
    return wrong | {name: list(find(records, mixed)) for name, find in CHECKS.items()}
