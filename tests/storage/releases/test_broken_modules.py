"""A worker that cannot import a module which held tasks is not ready, and leaves their jobs waiting."""

import sys
from datetime import timedelta
from importlib import import_module
from unittest import mock

import pytest
from django.utils import timezone

from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Release
from django_pgbus.runtime.execution import runnable
from django_pgbus.storage.jobs import missing_code
from django_pgbus.storage.releases import known, own, task_modules
from django_pgbus.storage.releases.needs import Need
from django_pgbus.tasks import registry
from django_pgbus.tasks.declarations import all_kinds
from django_pgbus.worker.broken_modules import BrokenModules
from tests.support import stored
from tests.support.factories import MessageFactory
from tests.support.running import a_plan, run_burst

pytestmark = pytest.mark.django_db(transaction=True)

MODULE = "deployed_app.mail"
GOOD = "from django_pgbus import task\n@task(queue_name='mail')\ndef send(): pass\n"


@pytest.fixture(autouse=True)
def deploy(transactional_db, settings, tmp_path, monkeypatch):
    """Store a release with a working module, and return a function that replaces the module as for a new process."""

    def forget():
        for name in (MODULE, "deployed_app"):
            sys.modules.pop(name, None)
        for state in (own, missing_code, runnable):
            state.forget()

    def write(source):
        forget()
        (tmp_path / "deployed_app/mail.py").write_text(source)

    settings.PGBUS = {"MAX_ATTEMPTS": 1}
    Release.objects.all().delete()
    (tmp_path / "deployed_app").mkdir()
    monkeypatch.syspath_prepend(tmp_path)
    with mock.patch.dict(registry.task_modules):
        write(GOOD)
        import_module(MODULE)
        own.store_for_migrate(all_kinds())
        yield write
    forget()


def troubles(queues, failed=MODULE):
    modules = BrokenModules(a_plan(queues), {failed: KeyError("API_KEY")})
    assert modules.troubles(), "The worker must not be ready before it has read the releases."
    modules.check()
    return modules.troubles()


@pytest.mark.parametrize("fault", ["raise KeyError('API_KEY')", "import not_installed", "def ("])
def test_the_jobs_wait_a_day_for_the_repair(deploy, fault):
    job = {"task": f"{MODULE}.send", "payload": '{"args": [], "kwargs": {}}'}
    young, old = (MessageFactory(**job, enqueued_at=timezone.now() - timedelta(hours=age)) for age in (23, 25))
    deploy(GOOD + fault)
    own.store_for_migrate(all_kinds())
    run_burst()
    assert not known.view(fresh=True).in_force("task", job["task"])
    assert (BlockedExecution.objects.get().id, DeadLetter.objects.get().id) == (young.id, old.id)
    deploy(GOOD)
    run_burst()
    assert list(Archived.objects.values_list("outcome", "attempts")) == [("succeeded", 1)]


def test_a_job_of_a_module_that_no_release_lists_waits_and_is_tried_again_soon(deploy):
    Release.objects.all().delete()
    deploy("raise OSError")
    MessageFactory(task=f"{MODULE}.send", enqueued_at=timezone.now())
    run_burst()
    job = BlockedExecution.objects.get()
    assert job.attempts == 0
    assert job.deadline < (job.enqueued_at + known.GRACE / 2).timestamp()


@pytest.mark.parametrize("at_start", [{}, {MODULE: OSError()}])
def test_a_success_makes_the_worker_ready_unless_the_import_failed_at_its_start(at_start):
    modules = BrokenModules(a_plan("mail"), at_start)
    modules.check()
    modules.note(Need("task", f"{MODULE}.send", broken_module=MODULE))
    modules.note_success(f"{MODULE}ing.send")
    assert modules.troubles()
    modules.note_success(f"{MODULE}.send")
    assert len(modules.troubles()) == len(at_start)


@pytest.mark.parametrize("failed", [MODULE, "deployed_app.tasks"])
def test_only_a_worker_of_the_modules_queues_is_not_ready(deploy, failed):
    deploy("raise KeyError('API_KEY')")
    own.store_for_migrate(all_kinds())
    stored.migrate("a second broken release")
    assert [MODULE in reason for reason in troubles("mail", failed)] == [True]
    assert troubles("default", failed) == []


def test_a_module_that_had_lost_its_tasks_is_not_needed():
    stored.migrate("without tasks", **{task_modules.KIND: stored.declared(MODULE, queues=[])})
    assert troubles("*") == []


def test_each_burst_fails_while_a_broken_module_leaves_its_jobs_unrun(deploy):
    MessageFactory(task=f"{MODULE}.send", payload='{"args": [], "kwargs": {}}', enqueued_at=timezone.now())
    for source, code in [("raise OSError", 1), ("raise OSError", 1), (GOOD, 0)]:
        deploy(source)
        assert run_burst() == code
