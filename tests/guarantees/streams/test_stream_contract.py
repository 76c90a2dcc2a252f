"""
Check every promise for each kind of stream handler and each ending, counting calls, commit hooks and effects.

CI runs groups that cover every pair of their properties. `--all` runs every group.
"""

from __future__ import annotations

import pytest

from django_pgbus.streams import groups
from django_pgbus.streams.consumers import consumers
from tests.guarantees.pairs import covering_every_pair
from tests.guarantees.project import journal
from tests.guarantees.streams import handling
from tests.guarantees.streams.driving import InlineRun, WorkerRun
from tests.guarantees.streams.promises import broken_promises
from tests.guarantees.streams.table import ENDINGS, Shape, shapes_for
from tests.processes.support.harness import execute

pytestmark = [
    pytest.mark.usefixtures("_nothing_is_remembered"),
    pytest.mark.django_db(transaction=True),
    pytest.mark.timeout(200),
]

INLINE_ENDINGS = [ending for ending, row in ENDINGS.items() if not row.needs_worker]


def sample(*endings):
    """Choose groups that cover every pair, and those in which one transactional range holds many calls."""
    every = shapes_for(*endings)
    chosen = covering_every_pair(every, prefer=lambda shape: shape.size == "single")
    chosen += [Shape("transactional", "single", "keyed", "range", ending) for ending in endings]
    return sorted(set(chosen).intersection(every))


def runs(endings):
    """Yield the groups that share a worker."""
    separate = [ending for ending in endings if ENDINGS[ending].needs_own_worker]
    yield pytest.param(sample(*(ending for ending in endings if ending not in separate)), id="pairs-together")
    for ending in separate:
        yield pytest.param(sample(ending), id=f"pairs-{ending}")
    for ending in endings:
        yield pytest.param(shapes_for(ending), id=f"all-{ending}", marks=pytest.mark.release)


@pytest.fixture
def shapes(request, transactional_db, tmp_path, monkeypatch):
    """Create the groups in the parameter, and return their shapes."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / journal.FILE).touch()
    for shape in request.param:
        handling.declare(shape)
    groups.declare(list(consumers.values()))
    execute(handling.TABLE)
    yield request.param
    execute("DROP TABLE contract_effects")


def check_promises(shapes):
    if broken := [text for shape in shapes for text in broken_promises(shape, ENDINGS[shape.ending])]:
        pytest.fail("\n".join(broken), pytrace=False)


@pytest.mark.processes
@pytest.mark.parametrize("shapes", list(runs(ENDINGS)), indirect=True)
def test_every_promise_holds_on_two_processes(shapes, runworker):
    run = WorkerRun(shapes, runworker)
    run.drive()
    assert run.worker.stop() == 0
    check_promises(shapes)
    for worker in run.workers:
        assert "Unexpected error" not in worker.log


@pytest.mark.parametrize("shapes", list(runs(INLINE_ENDINGS)), indirect=True)
def test_every_promise_holds_in_consume_stream(shapes):
    InlineRun(shapes).drive()
    check_promises(shapes)
