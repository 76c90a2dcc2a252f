"""The MCP tool that reports the progress of batches."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated

from pydantic import Field

from django_pgbus.batches import stats
from django_pgbus.batches.stats import BatchStats, BatchSummary, Places
from django_pgbus.observability.mcp import formatting, inputs
from django_pgbus.observability.mcp.formatting import Refused
from django_pgbus.queues.stats import Count


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchInfo:
    """
    One batch and the counts of its member jobs. `key` is the uniqueness key that the batch holds until it finishes.

    `places` counts the unfinished jobs by state. `places` is set only if the batch was requested by id.
    """

    id: int
    description: str
    opened_at: datetime
    finished_at: datetime | None
    key: str
    total: Count
    succeeded: Count
    failed: Count
    outstanding: Count
    percent: int
    places: Places | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Batches:
    """Batches, highest id first. Pass `next` as `before` for the next page; `next` is null on the last page."""

    batches: list[BatchInfo]
    next: int | None


def pgbus_batches(
    id: Annotated[int | str | None, Field(description="The id of one batch. Null lists the newest batches.")] = None,
    before: inputs.Before = None,
    limit: inputs.Limit = 20,
) -> Batches:
    """List batches with their job counts. Pass `id` to get one batch and the states of its unfinished jobs."""
    if id is None:
        found = stats.newest(inputs.before_of(before), limit + 1)
    else:
        wanted = inputs.known_id(id, "batch id")
        found = [one for one in stats.newest(min(wanted + 1, 2**63 - 1), 1) if one.id == wanted]
    standing = stats.progress_by_id(one.id for one in found[:limit])
    if id is not None and not standing:
        raise Refused("There is no batch with this id. Either it never existed, or it has finished and was deleted.")
    return Batches(
        batches=[
            _batch(one, standing[one.id], None if id is None else stats.member_counts(one.id))
            for one in found[:limit]
            if one.id in standing
        ],
        next=found[limit - 1].id if len(found) > limit else None,
    )


def _batch(opened: BatchSummary, standing: BatchStats, places: Places | None) -> BatchInfo:
    return BatchInfo(
        id=opened.id,
        description=formatting.name(opened.description),
        opened_at=formatting.known_utc(opened.created_at),
        finished_at=formatting.utc(opened.finished_at),
        key=formatting.name(opened.key),
        total=standing.total,
        succeeded=standing.succeeded,
        failed=standing.failed,
        outstanding=standing.outstanding,
        percent=standing.percent,
        places=places,
    )
