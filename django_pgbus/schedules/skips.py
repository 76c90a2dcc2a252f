"""The record of a schedule's skipped slots (run times). It is stored in the schedule's row, newest first, up to a limit."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final, Literal

Reason = Literal["missed", "overlap", "not_unique", "concurrency_limit"]

MAX_RECORDS: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class Skip:
    """
    Consecutive run times of a schedule that were skipped for the same reason.

    count: None if there were too many to count.
    job_id: the job that was still unfinished, or that held the uniqueness key.
    after_job_id: the schedule's last job at the time. Skips with no job between them are merged.
    """

    first: datetime
    last: datetime
    count: int | None
    reason: Reason
    job_id: int | None = None
    after_job_id: int | None = None


def read_skips(stored: str | list[Any] | None) -> list[Skip]:
    """Return the records in the `skips` column, newest first. Records that this release cannot read are left out."""
    records = json.loads(stored) if isinstance(stored, str) else stored
    skips = []
    for record in records if isinstance(records, list) else ():
        try:
            skips.append(
                Skip(
                    first=datetime.fromisoformat(record["first"]),
                    last=datetime.fromisoformat(record["last"]),
                    count=record["count"],
                    reason=record["reason"],
                    job_id=record.get("job_id"),
                    after_job_id=record.get("after_job_id"),
                )
            )
        except (KeyError, TypeError, ValueError):
            continue
    return skips


def merge_skips(earlier: Iterable[Skip], later: Iterable[Skip]) -> list[Skip]:
    """Combine two lists of skipped runs into one, newest first. `earlier` is newest first, and `later` is oldest first."""
    skips = list(earlier)
    for skip in later:
        if skips and _cause(skips[0]) == _cause(skip):
            previous = skips[0]
            count = None if previous.count is None or skip.count is None else previous.count + skip.count
            skips[0] = replace(previous, last=skip.last, count=count)
        else:
            skips.insert(0, skip)
    return skips


def encode_skips(skips: list[Skip]) -> str:
    """Return the newest records as the value of the `skips` column."""
    return json.dumps(
        [
            {
                "first": skip.first.isoformat(),
                "last": skip.last.isoformat(),
                "count": skip.count,
                "reason": skip.reason,
                "job_id": skip.job_id,
                "after_job_id": skip.after_job_id,
            }
            for skip in skips[:MAX_RECORDS]
        ]
    )


def _cause(skip: Skip) -> tuple[str, int | None, int | None]:
    return skip.reason, skip.job_id, skip.after_job_id
