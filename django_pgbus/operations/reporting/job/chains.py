"""
Show the chain that a job belongs to.

A job's payload stores the ids of all links, but the tasks and arguments only of those after it.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from django_pgbus.operations.reporting.masking import (
    ELLIPSIS,
)
from django_pgbus.tasks.masking import MASK, scrubbed_value
from django_pgbus.tasks.scrubbing import Scrubber
from django_pgbus.workflows import links
from django_pgbus.workflows.children_sql import STORED_LINKS

MAX_NEIGHBOURS: Final = 20  # on each side of the job


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownLink:
    """
    One link of a chain. `number` counts from 1. Only links after the job have `arguments`.

    `state` is the state of the link's job, or "pending" if it was not enqueued, or "deleted".
    """

    number: int
    id: int
    task: str
    state: str
    arguments: str


def read_members(ids: Sequence[int]) -> list[Any]:
    """Return the `id`, `task` and `state` of these jobs of a chain or Celery canvas, if they are stored."""
    return STORED_LINKS.rows(ids=list(ids)) if ids else []


def first_failed(members: Sequence[Any]) -> int | None:
    """Return the id of the first member that failed. Prefer a dead letter, because others may be its consequence."""
    dead_ids = [member.id for member in members if member.state == "dead"]
    dropped_ids = [member.id for member in members if member.state in {"discarded", "skipped"}]
    return min(dead_ids or dropped_ids, default=None)


def links_around(chain: links.StoredChain, members: Sequence[Any], secrets: list[Any] | None) -> list[ShownLink]:
    """Return the link of the job that stores `chain`, and its neighbours. `secrets` are that job's, or None if unknown."""
    members_by_id = {member.id: member for member in members}
    last_enqueued = max((index for index, id in enumerate(chain.ids) if id in members_by_id), default=chain.position)
    start = max(0, chain.position - MAX_NEIGHBOURS)
    end = min(len(chain.ids), chain.position + MAX_NEIGHBOURS + 1)

    shown_links = []
    for index in range(start, end):
        id = chain.ids[index]
        # `position` is the job's own index in the chain, and `remaining` has the tasks and arguments after it.
        later_link = chain.remaining[index - chain.position - 1] if index > chain.position else None
        if member := members_by_id.get(id):
            task = member.task
            state = member.state
        else:
            task = later_link.task if later_link else ""
            # Links are enqueued in order, so one that is missing before an existing job must have been deleted.
            state = "pending" if index > last_enqueued else "deleted"
        arguments = _link_arguments(later_link, secrets) if later_link else ""
        shown_links.append(ShownLink(number=index + 1, id=id, task=task, state=state, arguments=arguments))
    return shown_links


def _link_arguments(link: links.Link, secrets: list[Any] | None) -> str:
    """Return a later link's arguments as `(…, 42, user="ann")`, without its own secrets or those of the shown job."""
    if secrets is None:
        return MASK
    arguments = links.masked_arguments(link, result=None)
    if arguments is None:  # Its task cannot be imported, or its arguments cannot be read.
        return MASK

    args, kwargs = (scrubbed_value(part, Scrubber(secrets)) for part in arguments)
    texts = [json.dumps(argument, ensure_ascii=False) for argument in args]
    if link.takes_result:  # The first argument is a placeholder for the previous link's result.
        texts[:1] = [ELLIPSIS]
    texts += [f"{name}={json.dumps(value, ensure_ascii=False)}" for name, value in kwargs.items()]
    return f"({', '.join(texts)})"
