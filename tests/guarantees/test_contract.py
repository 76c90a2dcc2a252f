"""
Check every promise for each kind of work, pool and ending, in real workers.

CI runs cells that cover every pair of these. `--all` runs every cell, and `-k celery-child` those of one kind and pool.
`-k unpatched` runs them with every group of patches disabled. The patches page says that every row then holds.
"""

from __future__ import annotations

import contextlib
import itertools
from typing import NamedTuple

import pytest

from django_pgbus.conf import PATCH_GROUPS
from tests.guarantees import driving
from tests.guarantees.pairs import covering_every_pair
from tests.guarantees.project import journal
from tests.guarantees.promises import broken_promises
from tests.guarantees.table import ENDINGS, KINDS, POOLS, row_for, why_not
from tests.processes.support.harness import until, value
from tests.settings import CELERY_APPS, WORKER_APPS

PGBUS = {
    "CELERY_APP": "tests.guarantees.project.celery_app",
    "MIDDLEWARE": ["tests.guarantees.project.apps.TenantMiddleware"],
    "MAX_ATTEMPTS": 1,
    "BACKOFF_BASE": 0,
    "BEAT_INTERVAL": 0.2,
    "VISIBILITY_TIMEOUT": 600,  # No recovery may have to wait for a lease.
}
IS_BUSY = """
    SELECT EXISTS (SELECT FROM pgbus_messages) OR EXISTS (SELECT FROM pgbus_delayed)
        OR EXISTS (SELECT FROM pgbus_blocked_executions)
        OR EXISTS (SELECT FROM pgbus_batches WHERE finished_at IS NULL)
"""


class Cell(NamedTuple):
    kind: str
    pool: str
    ending: str


CELLS = [Cell(*cell) for cell in itertools.product(KINDS, POOLS, ENDINGS) if not why_not(*cell)]
# A child is the cheapest process to replace.
CI_CELLS = covering_every_pair(
    [cell for cell in CELLS if ENDINGS[cell.ending].in_ci], prefer=lambda cell: cell.pool == "child"
)


def groups():
    """Yield the cells that share a worker, and the groups of patches that it disables."""
    for pool in POOLS:
        yield pytest.param([cell for cell in CI_CELLS if cell.pool == pool], [], id=f"pairs-{pool}")
    for pool in POOLS:  # The patches matter most when the worker stops a job.
        cells = [
            cell
            for cell in CI_CELLS
            if cell.pool == pool and cell.ending in {"success", "timeout", "cancel_during_call"}
        ]
        yield pytest.param(cells, PATCH_GROUPS, id=f"unpatched-few-{pool}")
    for kind, pool in dict.fromkeys(cell[:2] for cell in CELLS):
        cells = [cell for cell in CELLS if cell[:2] == (kind, pool)]
        yield pytest.param(cells, [], id=f"{kind}-{pool}", marks=pytest.mark.release)
        yield pytest.param(cells, PATCH_GROUPS, id=f"unpatched-{kind}-{pool}", marks=pytest.mark.release)


def run_cell(cell, job):
    """End the job, and wait for all that follows from it, which the next cell's crash could otherwise cut off."""
    getattr(driving, cell.ending)(job)
    until(lambda: not value(IS_BUSY))
    with contextlib.suppress(AssertionError):  # The test lists the broken promises of all cells at its end.
        until(lambda: not any(broken_promises(job, row_for(*cell))), seconds=20)


@pytest.mark.processes
@pytest.mark.timeout(280)
@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize(("cells", "disabled"), list(groups()))
@pytest.mark.full_start
def test_every_promise_holds(cells, disabled, runworker, settings, tmp_path):
    settings.PGBUS = PGBUS
    (tmp_path / journal.FILE).touch()
    worker = runworker(
        "--pool=process" if cells[0].pool == "child" else "--pool=thread",
        "--threads=2",
        "--interval=0.2",
        pgbus=PGBUS | {"DISABLED_PATCHES": disabled},
        settings={"INSTALLED_APPS": [*WORKER_APPS, *CELERY_APPS, "tests.guarantees.project"]},
        hard_margin=3,
    )
    worker.ready()
    jobs = {cell: driving.Job(cell.kind, cell.pool, tmp_path) for cell in cells}
    for cell, job in jobs.items():
        try:
            run_cell(cell, job)
        except Exception as error:
            error.add_note(f"{cell}: {job.id and job.stored()}")
            raise
    assert worker.stop() == 0
    broken = [
        f"{'-'.join(cell)} (job {job.id}): {text}"
        for cell, job in jobs.items()
        for text in broken_promises(job, row_for(*cell))
    ]
    if broken:
        pytest.fail("\n".join(broken), pytrace=False)
    assert "Unexpected error" not in worker.log
