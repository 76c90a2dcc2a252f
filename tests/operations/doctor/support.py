"""Helpers for the tests of `pgbus_doctor`: create rows to check, and filter the findings."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from django_pgbus.operations.doctor import checklist as doctor
from django_pgbus.operations.doctor import project
from django_pgbus.runtime.plugins.findings import Finding, Grade
from django_pgbus.worker.models import Worker
from tests.schedules.rows import no_schedules_in_code
from tests.support.factories import ElectionFactory, IdleWorkerFactory
from tests.support.ranges import empty_registries
from tests.support.sessions import execute
from tests.support.table_statistics import flush_statistics
from tests.tiers import by_depth

# The test server turns these durability settings off. Separate tests cover the findings about them.
OF_THE_TESTS = {"fsync", "full_page_writes", "synchronous_commit"}


@pytest.fixture
def healthy(transactional_db: None) -> Iterator[None]:
    """Set up a database with one worker and no warnings or failures."""
    flush_statistics()
    for (table,) in execute("SELECT relid::regclass FROM pg_stat_user_tables WHERE n_dead_tup > 0"):
        execute(f"VACUUM {table}")
    Worker.objects.all().delete()
    ElectionFactory(worker=IdleWorkerFactory(queues="*, @*: 1").id)
    with empty_registries(), no_schedules_in_code():
        if by_depth(quick=False, full=True):  # A full examination takes longer than most of these tests.
            assert complaints() == []
        yield


def findings(subject: str | None = None) -> list[Finding]:
    """
    Return the doctor's findings about one subject, or about all.

    Only the check for that subject runs, because a full examination is slow. The project's system checks are skipped
    too: they do not depend on the database, and the tests of the command run them.
    """
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(project, "configuration", lambda: ())
        if subject is not None:
            patched.setattr(doctor, "CHECKS", {subject: doctor.CHECKS[subject]})
        return [one for one in doctor.examine() if subject in {None, one.subject}]


def complaints(subject: str | None = None) -> list[Finding]:
    """Return the warnings and failures, except those about the test server's durability."""
    return [one for one in findings(subject) if one.grade is not Grade.OK and one.where not in OF_THE_TESTS]


def complaint(subject: str, where: str) -> Finding:
    """Return the only warning or failure about `where`, and assert that it includes a remedy."""
    found = complaints(subject)
    (one,) = [one for one in found if one.where == where] or [None]
    assert one is not None, found
    assert one.remedy
    return one
