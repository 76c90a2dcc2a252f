"""The MCP tool that reports the progress of batches."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Annotated

from pydantic import Field

from django_pgbus.batches import stats
from django_pgbus.batches.stats import BatchStats, BatchSummary, Places
from django_pgbus.observability.mcp import inputs, output
from django_pgbus.observability.mcp.output import Refused
from django_pgbus.storage.queues.stats import Count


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
        return _page(inputs.upper_id_limit(before), limit)
    return Batches(batches=[_one_batch(inputs.parse_id_or_refuse(id, "batch id"))], next=None)


def _page(before: int, limit: int) -> Batches:
    summaries = stats.newest(before, limit + 1)  # The extra row shows whether there is another page.
    page = summaries[:limit]
    progress = stats.progress_by_id(batch.id for batch in page)
    return Batches(
        # A batch that was deleted between the two statements has no progress.
        batches=[_batch_info(batch, progress[batch.id], places=None) for batch in page if batch.id in progress],
        next=page[-1].id if len(summaries) > limit else None,
    )


def _one_batch(id: int) -> BatchInfo:
    # Reuse the query for a page: ask for the one batch with the highest id up to `id`. If this batch does not exist,
    # that is an older one, which the next line ignores.
    summaries = stats.newest(before=min(id + 1, inputs.MAX_ID), most=1)
    progress = stats.progress_by_id(batch.id for batch in summaries if batch.id == id)
    if id not in progress:
        raise Refused("There is no batch with this id. Either it never existed, or it has finished and was deleted.")
    return _batch_info(summaries[0], progress[id], places=stats.member_counts(id))


def _batch_info(summary: BatchSummary, progress: BatchStats, places: Places | None) -> BatchInfo:
    return BatchInfo(
        id=summary.id,
        description=output.safe_name(summary.description),
        opened_at=output.utc(summary.created_at),
        finished_at=output.utc_or_none(summary.finished_at),
        key=output.safe_name(summary.key),
        total=progress.total,
        succeeded=progress.succeeded,
        failed=progress.failed,
        outstanding=progress.outstanding,
        percent=progress.percent,
        places=places,
    )
