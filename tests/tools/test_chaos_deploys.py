"""Carry out generated deploys with real processes. The changes and the checks are in tools/chaos/deploys."""

import pytest

from tests.compatibility.database import configured_server, empty_database
from tools.chaos.deploys.changes import OLD
from tools.chaos.deploys.plan import draw
from tools.chaos.deploys.scenario import Deploy

pytestmark = [pytest.mark.processes, pytest.mark.timeout(300)]

# The web process comes first, and the old worker restarts after `migrate` and after the new worker has started.
ADVERSE_SEED = 38
# The web process enqueues jobs of a new ordered task, and the rollback comes before any new worker has started.
HALTING_SEED = 58


def violations(plan, folder, **options):
    print(f"Steps: {', '.join(plan.steps)}. The code and the logs are in {folder}.")
    with empty_database(configured_server()) as database:
        deploy = Deploy(plan, folder, database, **options)
        found = deploy.run()
    assert {run.release for run in deploy.records.runs} >= {OLD, plan.final}
    assert {run.subject for run in deploy.records.runs} >= {one.name for one in plan.subjects if one.code(plan.final)}
    assert any(run.failed for run in deploy.records.runs if run.subject == "vendor_keep")
    return {check: lines for check, lines in found.items() if lines}


@pytest.mark.release
def test_a_deploy_in_an_adverse_order_loses_doubles_and_unlimits_nothing(tmp_path):
    plan = draw(ADVERSE_SEED)
    assert plan.steps == ("web_new", "start_new", "migrate_new", "restart_old", "stop_old")
    assert violations(plan, tmp_path) == {}


@pytest.mark.release
def test_ordered_jobs_whose_task_was_rolled_back_all_end_once_their_key_is_repaired(tmp_path):
    plan = draw(HALTING_SEED)
    assert (plan.final, "web_new" in plan.steps, "start_new" in plan.steps) == (OLD, True, False)
    assert "ordered_add_task" in {subject.name for subject in plan.subjects}
    assert violations(plan, tmp_path) == {}


@pytest.mark.release
@pytest.mark.parametrize("seed", range(1, 13))
def test_deploys_and_rollbacks_in_any_order_lose_double_and_unlimit_nothing(seed, tmp_path):
    assert violations(draw(seed), tmp_path) == {}
