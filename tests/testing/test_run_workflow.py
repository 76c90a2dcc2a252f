"""run_workflow(), and workflows under run_enqueued()."""

from __future__ import annotations

import asyncio
from datetime import timedelta

import pytest
from django.contrib.auth.models import Group
from django.test import TestCase, override_settings

from django_pgbus import GiveUp, cancel, limits_concurrency, limits_rate, pause_queue, task, workflows
from django_pgbus.compat import TaskResult
from django_pgbus.testing import PgbusTestMixin, arun_workflow, enqueued, run_enqueued, run_workflow

DAY = timedelta(days=1)
IMMEDIATE = f"{TaskResult.__module__.removesuffix('.base')}.backends.immediate.ImmediateBackend"


@task
def sleeper(name):
    workflows.step("create", lambda: Group.objects.create(name=name).pk, atomic=True)
    workflows.sleep("first", DAY)
    workflows.sleep("second", DAY)
    return name


@task
async def concurrent_sleeper():
    async def branch(*days):
        for day in days:
            await workflows.asleep(f"sleep {day}", day * DAY)
            await workflows.astep(f"note {day}", lambda day=day: Group.objects.create(name=day).pk, atomic=True)

    await asyncio.gather(branch(4), branch(2, 3))


@task
async def concurrent_receiver():
    receives = [workflows.areceive(name, key=name, timeout=DAY, default="late") for name in "abc"]
    return await asyncio.gather(*receives, workflows.asleep("nap", 2 * DAY))


@task(max_attempts=1)
def retrying_step():
    def refuse():
        Group.objects.create(name=Group.objects.count())
        raise ConnectionError

    try:
        workflows.step("call", refuse, max_attempts=3)
    except ConnectionError:
        return Group.objects.count()


@task
def impatient():
    try:
        return workflows.gather("children", [receiver], timeout=DAY)
    except workflows.ChildFailed:
        return "late"


@task
def receiver(timeout=None):
    return [workflows.receive(name, key=name, timeout=timeout, default="late") for name in ("a", "b")]


@limits_concurrency(to=1, key=lambda: "run-workflow")
@task
def limited():
    workflows.sleep("sleep", DAY)
    return workflows.receive("a", key="a")


@limits_rate(to=1, per=3600)
@task
def rated():
    workflows.sleep("sleep", DAY)
    return "rated"


@task
def parent(depth):
    return workflows.gather("children", [(parent, [depth - 1]) if depth else receiver, (sleeper, [f"at {depth}"])])


@task(takes_context=True)
def flaky(context):
    workflows.step("create", lambda: Group.objects.create(name="flaky").pk)
    if context.attempt == 1:
        raise ConnectionError
    return context.attempt


@task
def broken():
    raise GiveUp("broken")


@task
def parent_of_broken():
    workflows.gather("children", [broken])


@task
def endless():
    for number in range(10_000):
        workflows.sleep(f"sleep-{number}", DAY)


@task
def shout(text):
    return text.upper()


@task
async def asynchronous():
    await workflows.astep("create", lambda: Group.objects.create(name="async").pk, atomic=True)
    await workflows.asleep("sleep", DAY)
    return await workflows.areceive("a", key="a")


class RunWorkflow(PgbusTestMixin, TestCase):
    def test_sleeps_are_skipped_and_steps_run_once(self):
        result = sleeper.enqueue("one")
        assert self.run_workflow(result) is result
        assert (result.return_value, result.errors) == ("one", [])
        assert Group.objects.count() == 1

    def test_other_jobs_run_but_their_delays_are_kept(self):
        other, later, due = sleeper.enqueue("other"), shout.using(run_after=DAY).enqueue("a"), shout.enqueue("b")
        assert run_workflow(sleeper.using(run_after=DAY).enqueue("one")).return_value == "one"
        assert [result.id for result in enqueued()] == [other.id, later.id]
        assert shout.get_result(due.id).return_value == "B"

    def test_a_receive_waits_until_the_test_sends(self):
        result = receiver.enqueue(timeout=3600)
        for key in ("a", "b"):
            assert run_workflow(result).status == "READY"
            workflows.send(key, key.upper())
        assert run_workflow(result).return_value == ["A", "B"]

    def test_a_receive_times_out_on_request_unless_it_has_a_message(self):
        workflows.send("b", None)
        assert run_workflow(receiver.enqueue(timeout=3600), time_out=True).return_value == ["late", None]

    def test_only_the_named_receives_time_out(self):
        result = receiver.enqueue(timeout=3600)
        assert run_workflow(result, time_out="a").status == "READY"
        workflows.send("b", "B")
        assert run_workflow(result, time_out=["a", "b"]).return_value == ["late", "B"]

    def test_concurrent_sleeps_end_in_the_order_of_their_deadlines(self):
        assert run_workflow(concurrent_sleeper.enqueue()).status == "SUCCESSFUL"
        assert list(Group.objects.order_by("pk").values_list("name", flat=True)) == ["2", "4", "3"]

    def test_of_concurrent_receives_only_the_named_ones_time_out(self):
        result = concurrent_receiver.enqueue()
        assert run_workflow(result, time_out="b").status == "READY"
        for key in "cba":
            workflows.send(key, key.upper())
        assert run_workflow(result).return_value == ["A", "late", "C", None]

    def test_the_wait_before_the_retry_of_a_step_is_skipped(self):
        assert run_workflow(retrying_step.enqueue()).return_value == 3

    def test_a_gather_times_out_only_on_request(self):
        result = impatient.enqueue()
        assert run_workflow(result).status == "READY"
        assert run_workflow(result, time_out="children").return_value == "late"

    def test_a_receive_without_a_timeout_stays_waiting(self):
        assert run_workflow(receiver.enqueue(), time_out=True, limit=1).status == "READY"

    def test_children_and_grandchildren_run(self):
        result = parent.enqueue(1)
        assert run_workflow(result).status == "READY"
        workflows.send("a", 1)
        workflows.send("b", 2)
        assert run_workflow(result).return_value == [[[1, 2], "at 0"], "at 1"]

    def test_cancelling_a_parent_cancels_its_children(self):
        result = run_workflow(parent.enqueue(1))
        assert cancel(result)
        assert run_workflow(result).status == "FAILED"
        assert enqueued() == []

    def test_a_chain_runs_to_its_end(self):
        chain = workflows.chain(shout, sleeper, shout.using(run_after=DAY))
        assert run_workflow(chain.enqueue("chain")).return_value == "CHAIN"

    def test_concurrency_and_rate_limits_do_not_stop_it(self):
        result = run_workflow(limited.enqueue())
        workflows.send("a", "limited")
        assert run_workflow(result).return_value == "limited"
        assert run_workflow(rated.enqueue()).return_value == "rated"

    def test_a_failure_is_raised_and_the_next_call_retries(self):
        result = flaky.enqueue()
        with pytest.raises(ConnectionError):
            run_workflow(result)
        assert run_workflow(result).return_value == 2
        assert Group.objects.count() == 1

    def test_a_failed_child_fails_its_parent(self):
        result = run_workflow(parent_of_broken.enqueue(), raise_failures=False)
        assert (result.status, result.errors[-1].exception_class) == ("FAILED", workflows.ChildFailed)

    def test_an_endless_workflow_reaches_the_limit(self):
        with pytest.raises(AssertionError):
            run_workflow(endless.enqueue(), limit=3)

    def test_a_paused_queue_is_left_alone(self):
        result = sleeper.enqueue("one")
        run_enqueued()
        pause_queue("default")
        assert run_workflow(result).status == "READY"

    async def test_an_async_workflow_runs_in_the_transaction_of_the_test(self):
        result = await arun_workflow(await asynchronous.aenqueue())
        await workflows.asend("a", "A")
        assert (await arun_workflow(result)).return_value == "A"
        assert await Group.objects.acount() == 1

    def test_bad_arguments_are_refused_before_anything_runs(self):
        result = sleeper.enqueue("one")
        for arguments in ({"result": sleeper}, {"result": result, "time_out": 60}):
            with pytest.raises(TypeError):
                run_workflow(**arguments)
        assert not Group.objects.exists()

    def test_a_workflow_needs_a_pgbus_job(self):
        with pytest.raises(workflows.WorkflowError):
            sleeper.call("one")
        with override_settings(TASKS={"default": {"BACKEND": IMMEDIATE}}):
            result = sleeper.enqueue("one")
            assert result.errors[-1].exception_class is workflows.WorkflowError
            with pytest.raises(ValueError, match="PgbusBackend"):
                run_workflow(result)
        assert not Group.objects.exists()


class RunEnqueued(TestCase):
    def test_a_sleep_is_skipped_only_with_include_delayed(self):
        sleeper.enqueue("one")
        assert [result.status for result in run_enqueued()] == ["READY"]
        assert [result.return_value for result in run_enqueued(include_delayed=True)] == ["one"]

    def test_include_delayed_ends_timeouts(self):
        receiver.enqueue(timeout=3600)
        assert [result.return_value for result in run_enqueued(include_delayed=True)] == [["late", "late"]]

    def test_include_delayed_leaves_a_job_that_needs_a_message(self):
        parent.enqueue(0)
        run_enqueued(include_delayed=True, limit=10)
        assert [result.task.name for result in enqueued()] == ["parent", "receiver"]


@pytest.mark.django_db(transaction=True)
def test_the_fixture_works_in_a_test_that_commits(pgbus_run_workflow):
    result = pgbus_run_workflow(parent.enqueue(0))
    workflows.send("a", 1)
    workflows.send("b", 2)
    assert pgbus_run_workflow(result).return_value == [[1, 2], "at 0"]
