"""The promises that every group must keep. Each returns what it found and expected, or None if it does not apply."""

from __future__ import annotations

from tests.guarantees.streams.driving import positions_in, set_aside, target_call
from tests.guarantees.streams.handling import events, split_at_target
from tests.guarantees.streams.table import KEYS, TARGET
from tests.processes.support.harness import execute

PROMISES = []


def promise(function):
    PROMISES.append(function)
    return function


def successes(shape, row):
    """Return the positions that must be handled successfully, once for each time."""
    earlier, _ = split_at_target(shape)
    replayed = positions_in(earlier) if row.replays else []
    return replayed + [position for position in KEYS if not (row.dead and position == TARGET)]


@promise
def only_unfinished_calls_are_repeated(shape, row):
    calls = events(shape, "call")
    _, (target, *later) = split_at_target(shape)
    cut_off = [target] if row.repeats else []
    if row.repeats and row.act == "hold":
        cut_off += [call for call in later if call.before_release]
    if row.timeout:  # On a busy machine, other calls can run out of time too.
        finished = {hook.what for hook in events(shape, "hook")}
        cut_off += [call for call in calls if call != target and call.what not in finished]
    expected = successes(shape, row) + positions_in(cut_off)
    if row.dead and len(target.positions) > 1:  # The entry gives up again when it is tried alone.
        expected.append(TARGET)
    return sorted(positions_in(calls)), sorted(expected)


@promise
def each_effect_happens_once(shape, row):
    found = execute("SELECT position FROM contract_effects WHERE name = %s", shape.name)
    return sorted(position for (position,) in found), sorted(successes(shape, row))


@promise
def each_commit_hook_runs_once(shape, row):
    return sorted(positions_in(events(shape, "hook"))), sorted(successes(shape, row))


@promise
def commit_hooks_run_before_the_next_call(shape, row):
    last_call, late = {}, []
    for event in events(shape, "call", "hook"):
        if event.about == "call":
            last_call[event.pid] = event.what
        elif event.what != last_call[event.pid]:
            late.append(event.positions)
    return late, []


@promise
def each_key_keeps_its_order(shape, row):
    if shape.order != "keyed":
        return None
    return sorted(positions_in(events(shape, "hook")), key=KEYS.get), sorted(successes(shape, row), key=KEYS.get)


@promise
def a_call_in_a_thread_ends_before_its_entries_are_retried(shape, row):
    return [event.step for event in events(shape, "thread")], list(row.in_thread)


@promise
def attempts_are_counted(shape, row):
    if row.attempts is None or row.dead or not row.repeats:
        return None
    target = target_call(shape)
    used = row.attempts if len(target.positions) == 1 else 0  # A failed batch is split without using an attempt.
    first = 2 if shape.source == "retry" else 1
    return [call.attempt for call in events(shape, "call") if TARGET in call.positions][:2], [first, first + used]


@promise
def only_the_entry_at_fault_becomes_a_dead_letter(shape, row):
    return set_aside(shape, "dead"), {TARGET} if row.dead else set()


def broken_promises(shape, row):
    for check in PROMISES:
        found, expected = check(shape, row) or (None, None)
        if found != expected:
            yield f"{shape.name}: {check.__name__}: expected {expected}, found {found}"
