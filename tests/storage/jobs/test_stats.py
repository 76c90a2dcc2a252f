"""Reading the newest jobs, and single jobs, from every table."""

from __future__ import annotations

from dataclasses import fields
from typing import Any

import pytest

from django_pgbus.storage.jobs import stats
from tests.support import rows
from tests.support.factories import (
    ArchivedFactory,
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    MessageFactory,
    RunningMessageFactory,
)

pytestmark = pytest.mark.django_db

MAKERS = (
    MessageFactory,
    RunningMessageFactory,
    DelayedFactory,
    BlockedExecutionFactory,
    ArchivedFactory,
    DeadLetterFactory,
)


@pytest.fixture
def mixed() -> list[Any]:
    """Three jobs in each place, made in turns."""
    return [make(queue="odd" if nth % 2 else "even") for nth in range(3) for make in MAKERS]


def test_the_newest_jobs_come_from_the_given_tables(mixed: list[Any]) -> None:
    everything = [job.pk for job in reversed(mixed)]
    assert stats.newest(stats.PLACES, 100) == everything
    assert stats.newest(stats.PLACES, 4, below=everything[2]) == everything[3:7]
    assert stats.newest([stats.DEAD], 100) == everything[:: len(MAKERS)]


@pytest.mark.parametrize("make", MAKERS)
def test_one_job_is_found_wherever_it_is(make: Any) -> None:
    made = make(payload=rows.payload("hunter2"), errors=[rows.error(traceback="hunter2")])
    found = stats.job(made.pk)
    assert found is not None
    assert (found.id, found.queue, found.task, found.payload) == (made.pk, "default", rows.TASK, made.payload)
    assert "shop.rows.BrokenRow" in str(found.errors)
    assert "hunter2" not in repr(found)  # error trackers send it
    assert stats.job(made.pk + 1_000) is None


@pytest.mark.parametrize("make", MAKERS)
def test_a_listed_job_matches_the_same_job_read_alone(make: Any) -> None:
    made = make(errors=[rows.error(traceback="hunter2")])
    (listed,), whole = stats.jobs([made.pk]), stats.job(made.pk)
    assert whole is not None
    shared = {field.name for field in fields(listed)} & {field.name for field in fields(whole)}
    differs = {name for name in shared if getattr(listed, name) != getattr(whole, name)}
    # Of one that has left the line the list says since when, its page when it began and ended; a list holds no keys but
    # those that are waited for.
    assert differs <= {"since", "constraints"}
    assert "hunter2" not in repr(listed)
