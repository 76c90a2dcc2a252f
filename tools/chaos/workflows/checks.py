"""The checks for workflows and chains. Each yields one sentence per violation."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

STEPS: Final = ("charge", "reserve", "ask", "ship")
ATOMIC_STEPS: Final = ("reserve", "ship")
# When a workflow's message is sent, relative to its `receive`.
TIMINGS: Final = ("before", "in a step", "during", "after")
CHILD_FAILED: Final = "a child failed"


class Plan(NamedTuple):
    """What one workflow is told to do."""

    message: str  # sent for this workflow; on a shared key another workflow may receive it
    key: str
    timing: str
    delay: float | None = None  # seconds from the step `ask` to the send; None if it is sent earlier or never
    timeout: float | None = None
    sleep: float = 0.0
    children: int = 0
    dying_child: int | None = None


class StepCall(NamedTuple):
    """One call of a step's function."""

    id: int
    name: str
    value: str
    key: str  # the idempotency key
    delivery: int
    at: datetime


class EndedJob(NamedTuple):
    """A child or a link in the archive or among the dead letters."""

    id: int
    args: list[Any]
    succeeded: bool


@dataclass(slots=True, kw_only=True)
class WorkflowRecords:
    """Everything that was recorded about workflows and chains."""

    kinds: frozenset[str]  # that the run was asked to send
    plans: dict[int, Plan] = field(default_factory=dict)
    succeeded: set[int] = field(default_factory=set)
    calls: list[StepCall] = field(default_factory=list)
    values: dict[tuple[int, str], list[Any]] = field(default_factory=dict)  # the distinct values that a step returned
    effects: list[tuple[int, str, str]] = field(default_factory=list)  # job, step and the value of the call
    sent: dict[str, str] = field(default_factory=dict)  # the key of each committed message
    unread: list[str] = field(default_factory=list)
    children: list[EndedJob] = field(default_factory=list)
    chains: dict[str, int] = field(default_factory=dict)  # the number of links
    links: list[EndedJob] = field(default_factory=list)

    def stored_calls(self) -> dict[tuple[int, str], StepCall]:
        """Return for each finished step the call whose value the workflow received."""
        return {(c.id, c.name): c for c in self.calls if c.value in self.values.get((c.id, c.name), ())}

    def receivers(self) -> dict[str, list[int]]:
        """Return the workflows that received each message."""
        receivers = defaultdict(list)
        for id in self.plans:
            for message in self.values.get((id, "reply"), ()):
                if message is not None:
                    receivers[message].append(id)
        return dict(receivers)


def untested(records: WorkflowRecords) -> Iterator[str]:
    """Yield each part of the requested workload that never ran, since the other checks pass on empty records."""
    if "workflows" in records.kinds:
        receivers = records.receivers()
        timings = {plan.timing for plan in records.plans.values() if plan.message in receivers}
        for timing in TIMINGS:
            if timing not in timings:
                yield f"no workflow received a message with the timing '{timing}'"
        if [None] not in records.values.values():
            yield "no receive timed out"
        if not records.children:
            yield "no workflow gathered a child"
    if "chains" in records.kinds and not records.chains:
        yield "no chain was enqueued"


def unfinished(records: WorkflowRecords) -> Iterator[str]:
    """Yield each workflow that did not succeed, or succeeded without one of its steps."""
    stored = records.stored_calls()
    for id, plan in records.plans.items():
        missing = [name for name in STEPS if (id, name) not in stored]
        missing += [name for name in ("reply", "children") if (id, name) not in records.values]
        if id not in records.succeeded or missing:
            ending = "succeeded" if id in records.succeeded else "did not succeed"
            yield f"#{id} {ending}; unfinished steps: {missing}; {plan}"


def step_effects(records: WorkflowRecords) -> Iterator[str]:
    """Yield each atomic step whose committed effects are not exactly that of the call whose value was stored."""
    effects = defaultdict(list)
    for id, name, value in records.effects:
        effects[id, name].append(value)
    for id in records.plans:
        for name in ATOMIC_STEPS:
            expected = records.values.get((id, name), [])[:1]
            if effects[id, name] != expected:
                yield f"#{id} {name}: expected the effects {expected}, found {effects[id, name]}"


def step_repeats(records: WorkflowRecords) -> Iterator[str]:
    """
    Yield each step that returned two values, or was called again after it had finished.

    A superseded run has an earlier delivery. It may still call a step, but it must not store the value.
    """
    for (id, name), values in records.values.items():
        if len(values) > 1:
            yield f"#{id} {name} returned different values: {values}"
    stored = records.stored_calls()
    for call in records.calls:
        first = stored.get((call.id, call.name))
        if first is not None and call != first and call.delivery >= first.delivery:
            yield f"#{call.id} {call.name} finished in delivery {first.delivery}, but ran in {call.delivery} at {call.at}"


def step_keys(records: WorkflowRecords) -> Iterator[str]:
    """Yield each step whose idempotency key changed, and each key that two steps share."""
    pairs = {((call.id, call.name), call.key) for call in records.calls}
    for (id, name), count in Counter(step for step, _ in pairs).items():
        if count > 1:
            yield f"#{id} {name} had {count} idempotency keys"
    for key, count in Counter(key for _, key in pairs).items():
        if count > 1:
            yield f"{count} steps had the idempotency key {key}"


def woke_early(records: WorkflowRecords) -> Iterator[str]:
    """Yield each workflow that continued before its sleep had ended, by the database's clock."""
    stored = records.stored_calls()
    for call in records.calls:
        if call.name == "ask" and (before := stored.get((call.id, "reserve"))):
            seconds = records.plans[call.id].sleep
            if call.at < before.at + timedelta(seconds=seconds):
                yield f"#{call.id} slept for {seconds} s after {before.at}, but continued at {call.at}"


def messages(records: WorkflowRecords) -> Iterator[str]:
    """Yield each message that was lost, received twice, received under another key or never committed."""
    receivers, unread = records.receivers(), Counter(records.unread)
    # Only a message that raced with its receiver's timeout may stay unread.
    late = {plan.message for plan in records.plans.values() if plan.timeout is not None and plan.delay is not None}
    for message, key in records.sent.items():
        ids = receivers.get(message, [])
        if len(ids) + unread[message] != 1 or (not ids and message not in late):
            yield f"{message} was sent to {key} once, but was received by {ids} and has {unread[message]} unread copies"
        for id in ids:
            if records.plans[id].key != key:
                yield f"{message} was sent to {key}, but #{id} received it on {records.plans[id].key}"
    for message in sorted((receivers.keys() | unread.keys()) - records.sent.keys()):
        yield f"{message} was never committed, but was received by {receivers.get(message, [])} or is unread"
    for id, plan in records.plans.items():
        if plan.timeout is None and None in records.values.get((id, "reply"), ()):
            yield f"#{id} timed out without a timeout"


def gathers(records: WorkflowRecords) -> Iterator[str]:
    """Yield each workflow whose children were not enqueued once each, or that did not get their results in order."""
    numbers = defaultdict(list)
    for child in records.children:
        numbers[child.args[0]].append(child.args[1])
    for id, plan in records.plans.items():
        if not (values := records.values.get((id, "children"))):
            continue  # `unfinished` reports it.
        if sorted(numbers[id]) != list(range(plan.children)):
            yield f"#{id} gathered {plan.children} children, but these ended: {sorted(numbers[id])}"
        expected = [[id, number] for number in range(plan.children)] if plan.dying_child is None else CHILD_FAILED
        if values[0] != expected:
            yield f"#{id} expected {expected} from its children, got {values[0]}"


def chains(records: WorkflowRecords) -> Iterator[str]:
    """Yield each chain whose links did not succeed once each, with the result of the link before."""
    links = defaultdict(list)
    for link in sorted(records.links, key=lambda link: len(link.args[0])):
        links[link.args[0][0]].append(link)
    for chain in sorted(records.chains.keys() | links.keys()):
        count, found = records.chains.get(chain, 0), links[chain]
        ids = [link.id for link in found]
        expected = [EndedJob(id, [[chain, *ids[:position]]], True) for position, id in enumerate(ids)]
        if len(found) != count or found != expected:
            yield f"{chain} was committed with {count} links, but these ended: {found}"


CHECKS: Final[dict[str, Callable[[WorkflowRecords], Iterator[str]]]] = {
    "workflows-untested": untested,
    "workflows-unfinished": unfinished,
    "step-effects": step_effects,
    "step-repeats": step_repeats,
    "step-keys": step_keys,
    "woke-early": woke_early,
    "messages": messages,
    "gathers": gathers,
    "chains": chains,
}


def check(records: WorkflowRecords) -> dict[str, list[str]]:
    """Return the violations of each check."""
    return {name: list(violations(records)) for name, violations in CHECKS.items()}
