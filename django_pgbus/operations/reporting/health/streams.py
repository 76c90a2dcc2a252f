"""The problems of the consumer groups of streams, including relays. A group is named "stream/group"."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Sequence
from urllib.parse import urlencode

from django.utils.translation import gettext, ngettext

from django_pgbus.brokers.stats import RelayStats
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.health.dead_letters import describe_dead_letters
from django_pgbus.operations.reporting.health.problem import Problem
from django_pgbus.operations.reporting.health.wording import MAX_LISTED_NAMES, age
from django_pgbus.operations.reporting.streams import (
    advice_for_halted_keys,
    describe_halted_keys,
    describe_key_failure,
    describe_stall,
)
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import stats
from django_pgbus.streams.stalls import Stall, StallCause
from django_pgbus.streams.stats import Alarms, DeadGroup, HaltedKeys, KeyFailure, Section
from django_pgbus.utils.reprs import escaped
from django_pgbus.worker.stats import WorkerStats, is_consumed


def find_unserved_relays(relays: Sequence[RelayStats], workers: Sequence[WorkerStats]) -> list[str]:
    """Return the names of the relays that have entries to send, but no running worker."""
    return [relay.name for relay in relays if relay.lag and not is_consumed(relay.name, workers)]


def relay_problems(unserved_relays: Sequence[str]) -> Iterator[Problem]:
    """Yield one problem for the relays that lack a worker. A relay's other problems are those of any consumer group."""
    if unserved_relays:
        cause = gettext("Entries are waiting, and no running worker relays them.")
        action = gettext("Start a worker with --streams.")
        yield Problem.about(unserved_relays, code="unserved_relays", cause=cause, action=action, page="streamlog")


def group_problems(alarms: Alarms, unserved_relays: Collection[str], *, strict: bool) -> Iterator[Problem]:
    """Yield the problems of consumer groups. `relay_problems()` has already reported the `unserved_relays`."""
    yield from _inactive_group_problems(alarms, strict=strict)
    for failure in alarms.key_failures:
        yield _key_failure_problem(failure)

    if alarms.holding_expired:
        yield Problem.about(
            alarms.holding_expired,
            code="groups_holding_entries",
            cause=gettext("Expired entries are kept for consumer groups that no worker runs."),
            action=gettext("Start a worker, or delete the groups that were removed from the code."),
            page="streamlog",
        )
    yield from _halted_key_problems(alarms.halted_keys)
    yield from _dead_letter_problems(alarms.dead)

    for stall in alarms.stalled:
        is_reported_as_relay = stall.cause is StallCause.NO_WORKER and stall.name in unserved_relays
        if not is_reported_as_relay:
            yield _stall_problem(stall)


def _inactive_group_problems(alarms: Alarms, *, strict: bool) -> Iterator[Problem]:
    """Yield a problem each for the groups that are halted, that are paused, and that back off."""
    if halted := alarms.refusing:
        cause = gettext("A consumer group is halted because its cursor does not match the stream.")
        action = gettext("Run pgbus_doctor for the remedy.")
        yield Problem.about(halted, code="halted_groups", cause=cause, action=action, page="streamlog")

    paused_batches = [(name,) for name in alarms.paused] if strict else [alarms.paused]
    for paused in filter(None, paused_batches):
        cause = ngettext("%(number)s consumer group is paused.", "%(number)s consumer groups are paused.", len(paused))
        cause %= {"number": formatting.number(len(paused))}
        if strict:
            cause += _backlog_of(paused[0])
        action = ngettext("Resume it to handle new entries.", "Resume them to handle new entries.", len(paused))
        if len(paused) == 1:
            action += f" (manage.py pgbus resume --stream {escaped(shlex.quote(paused[0]))})"
        yield Problem.about(paused, code="paused_groups", cause=cause, action=action, page="streamlog")

    if backing_off := alarms.backing_off:
        cause = ngettext("The consumer group is backing off.", "The consumer groups are backing off.", len(backing_off))
        action = gettext("Restore the service that the handler needs.")
        yield Problem.about(backing_off, code="groups_backing_off", cause=cause, action=action, page="streamlog")


def _backlog_of(name: str) -> str:
    """Return a sentence about the unhandled entries of STREAM/GROUP. Counting them is too slow for a monitor."""
    stream_name, _, group_name = name.partition("/")
    stream = stats.named(stream_name)
    backlog_by_name = {group.name: group.unhandled for group in stream.groups} if stream else {}
    return f" Unhandled entries: {backlog_by_name[group_name]}." if group_name in backlog_by_name else ""


def _key_failure_problem(failure: KeyFailure) -> Problem:
    correction = gettext("Correct the function, or return None for an entry that needs no order.")
    ending = gettext("The worker's log has the traceback. The warning stays while an entry waits under the shared key.")
    return Problem.about(
        [failure.name],
        code="failing_key_function",
        cause=describe_key_failure(failure, age),
        action=f"{correction} {ending}",
        page="streamlog",
        query=_group_url(failure.stream_id, failure.group) + "#groups",
    )


def _halted_key_problems(groups: Sequence[HaltedKeys]) -> Iterator[Problem]:
    """Yield a problem for each of the first groups that have halted keys, and one for all others."""
    for halted in groups[:MAX_LISTED_NAMES]:
        yield Problem.about(
            [halted.name],
            code="halted_entry_keys",
            cause=describe_halted_keys(halted),
            action=advice_for_halted_keys(halted),
            page="streamlog",
            query=_group_url(halted.stream_id, halted.group) + "#failed",
            retry=_retry_url(halted.stream_id, halted.group),
        )

    if other_groups := groups[MAX_LISTED_NAMES:]:
        names = [halted.name for halted in other_groups]
        cause = gettext("Dead letters halt keys, whose later entries wait.")
        action = gettext("Fix the cause, then retry or discard.")
        yield Problem.about(names, code="halted_entry_keys", cause=cause, action=action, page="streamlog")


def _dead_letter_problems(groups: Sequence[DeadGroup]) -> Iterator[Problem]:
    """Yield a problem for each of the first groups that have dead letters, and one for all others."""
    action = gettext("Fix the cause, then retry or discard.")
    for group in groups[:MAX_LISTED_NAMES]:
        yield Problem.about(
            [group.name],
            code="dead_entries",
            cause=describe_dead_letters(group.count, group.exception, is_mixed=group.is_mixed),
            action=action,
            page="streamlog",
            query=_group_url(group.stream_id, group.group) + "#failed",
            retry=_retry_url(group.stream_id, group.group),
        )

    if other_groups := groups[MAX_LISTED_NAMES:]:
        names = [group.name for group in other_groups]
        cause = describe_dead_letters(sum((group.count for group in other_groups), Count(0)))
        yield Problem.about(names, code="dead_entries", cause=cause, action=action, page="streamlog")


def _stall_problem(stall: Stall) -> Problem:
    query = _group_url(stall.stream_id, stall.group)
    if stall.entry:  # A failing entry has stalled the group, so start the list of failed entries at that one.
        query += f"&from={Section.RETRYING}-{stall.entry.position}#failed"
    else:
        query += "#groups"

    # The description includes the advice, so the problem has no action.
    cause = describe_stall(stall, age)
    return Problem.about([stall.name], code="stalled_group", cause=cause, action="", page="streamlog", query=query)


def _retry_url(stream_id: int, group: str) -> str:
    """Return the URL of the page that retries a group's dead letters, relative to the list of streams."""
    return "redrive_dead/?" + urlencode({"stream": stream_id, "group": group})


def _group_url(stream_id: int, group: str) -> str:
    """Return the URL of a stream's page that shows only this group, relative to the list of streams."""
    return f"{stream_id}/change/?{urlencode({'group': group})}"
