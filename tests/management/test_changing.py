"""The subcommands that change jobs and queues."""

from __future__ import annotations

from datetime import timedelta

import pytest

from django_pgbus import workflows
from django_pgbus.management.cli import changes
from django_pgbus.operations.actions.jobs import losses
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.tasks import lifecycle
from django_pgbus.workflows import stats as workflow_stats
from tests.storage import jobs
from tests.support import constrained, queueing
from tests.support.terminal import Keyboard, Screen, dead, document, listed, pgbus
from tests.workflows.families import echo, start

pytestmark = [pytest.mark.django_db]

BULK = [("cancel", "--queue", "default"), ("cancel", "--all"), ("purge", "default")]


def test_enqueue_stores_the_arguments_and_options():
    options = ["--args", "[42]", "--kwargs", '{"a": 1}', "--queue", "mail", "--priority", "-5", "--run-after", "2h"]
    job = document("show", document("enqueue", "tests.storage.jobs.noop", *options)["id"])
    assert (job["state"], job["queue"], job["priority"]) == ("delayed", "mail", -5)
    assert job["arguments"] == {"args": [42], "kwargs": {"a": 1}}


@pytest.mark.parametrize("task", ["unique", "one_or_none", "one_or_error"])
def test_enqueue_fails_if_the_job_is_rejected(task):
    codes = [pgbus("enqueue", f"tests.support.constrained.{task}", "--args", '["k"]').code for _ in range(2)]
    assert codes == [0, 1]


def test_enqueue_names_the_existing_job_of_a_discarded_duplicate():
    first, second = (
        document("enqueue", "tests.support.constrained.unique_or_none", "--args", '["k"]') for _ in range(2)
    )
    assert (first["created"], second["created"], second["id"]) == (True, False, first["id"])


def test_retry_selects_exactly_one_task():
    wanted, other = dead(jobs.fails), dead(jobs.fails_once)
    assert document("retry", "--task", "tests.storage.jobs.fails", "--since", "1h", "--yes")["requeued"] == 1
    assert (queueing.state(wanted), queueing.state(other)) == ("ready", "dead")


def test_retry_makes_a_delayed_job_due_only_if_asked():
    id = int(jobs.noop.using(run_after=timedelta(hours=1)).enqueue().id)
    assert document("retry", "--all", "--yes")["matched"] == 0
    assert document("retry", id)["made_due"] == 1
    assert queueing.state(id) == "ready"


def test_retry_reports_a_job_whose_key_is_held():
    id = dead(constrained.unique, "k")
    constrained.unique.enqueue("k")
    result = document("retry", id, code=1)
    assert (result["unchanged"], result["problems"][0]["id"], queueing.state(id)) == (1, id, "dead")


@pytest.mark.parametrize(("verb", "state"), [("retry", "ready"), ("cancel", "discarded")])
def test_on_call_change_all_jobs_of_one_error(verb, state):
    ids, other = [dead(jobs.fails), dead(jobs.fails)], dead(jobs.fails_once)
    group = document("errors")["groups"][0]
    assert document(verb, "--group", group["id"], "--yes")["matched"] == group["count"] == 2
    assert [queueing.state(id) for id in [*ids, other]] == [state, state, "dead"]


def test_cancel_asks_running_jobs_to_stop_and_keeps_dead_letters():
    letter, (running, ready) = dead(jobs.fails), queueing.put(2)
    queueing.claim(limit=1)
    result = document("cancel", "--all", "--yes")
    assert (result["discarded"], result["stop_requested"]) == (1, 1)
    assert [queueing.state(id) for id in (letter, running, ready)] == ["dead", "running", "discarded"]


def test_run_makes_delayed_jobs_due_and_leaves_dead_letters():
    letter, id = dead(jobs.fails), int(jobs.noop.using(run_after=timedelta(hours=1)).enqueue().id)
    assert document("run", "--group", document("errors")["groups"][0]["id"], "--yes")["matched"] == 0
    assert document("run", letter, code=1)["unchanged"] == 1
    assert document("run", "--all", "--yes")["made_due"] == 1
    assert (queueing.state(id), queueing.state(letter)) == ("ready", "dead")


@pytest.mark.parametrize("verb", ["run", "retry"])
@pytest.mark.usefixtures("script")
def test_a_sleeping_workflow_is_not_reported_as_due(verb):
    result = document(verb, start(lambda: workflows.sleep("nap", 900)).id)
    assert (result["made_due"], result["rechecked"]) == (0, 1)


def test_requeue_leaves_a_run_that_began_during_the_question(monkeypatch):
    first, second = queueing.put(2)
    queueing.claim()

    def reclaim():
        operations.requeue_running([second])
        queueing.claim()

    monkeypatch.setattr("sys.stdin", Keyboard("y\n", reclaim))
    assert document("requeue", "--all", code=1)["requeued"] == 1
    assert (queueing.state(first), queueing.state(second)) == ("ready", "running")


def test_on_call_stop_a_running_job():
    (id,) = queueing.put()
    queueing.claim()
    for flags, interrupted in (([], set()), (["--force"], {id})):
        assert document("cancel", id, *flags)["stop_requested"] == 1
        assert queue_stats.interrupted_ids([id]) == interrupted
        assert document("cancel", id, *flags)["stop_requested"] == 0, "a repeated request changes nothing"


@pytest.mark.usefixtures("script")
def test_cancel_says_what_is_lost():
    start(lambda: workflows.sleep("nap", 900))
    start(lambda: (workflows.on_cancel("undo", echo), workflows.sleep("nap", 900)))
    start([echo, echo, echo])
    workflows.chain(echo.using(max_attempts=2), echo).enqueue()
    workflows.chain(echo, echo).enqueue()
    echo.enqueue({"chain": {"ids": [1], "next": [{}]}})
    found = workflow_stats.at_stake(listed())
    assert (found.workflows, found.compensated, found.members, found.links, found.partial) == (2, 1, 3, 2, False)
    assert pgbus("cancel", "--all", "--dry-run").err.splitlines() == losses(listed())
    assert len(losses(listed())) == 4


def test_purge_reports_what_remains():
    queueing.put(3)
    queueing.claim(limit=1)
    other = queueing.put(queue="mail")
    result = document("purge", "default", "--yes")
    assert (result["discarded"], result["running"]["number"]) == (2, 1)
    assert listed("--state", "ready") == other


@pytest.mark.parametrize("command", BULK)
def test_nothing_changes_without_consent(command, monkeypatch):
    ids = queueing.put(2)
    assert pgbus(*command).code == 2  # no terminal
    assert pgbus(*command, "--dry-run", "--yes").code == 0
    for answer in ("n\n", "\n", ""):
        monkeypatch.setattr("sys.stdin", Keyboard(answer))
        assert pgbus(*command).code == 1
    assert [queueing.state(id) for id in ids] == ["ready", "ready"]


@pytest.mark.parametrize("command", BULK)
def test_jobs_that_arrive_during_the_question_are_kept(command, monkeypatch):
    ids = queueing.put(2)
    monkeypatch.setattr("sys.stdin", Keyboard("y\n", lambda: ids.extend(queueing.put())))
    assert document(*command)["discarded"] == 2
    assert [queueing.state(id) for id in ids] == ["discarded", "discarded", "ready"]


def test_a_job_that_leaves_the_selected_state_during_the_question_is_kept(monkeypatch):
    (id,) = queueing.put()
    monkeypatch.setattr("sys.stdin", Keyboard("y\n", queueing.claim))
    assert document("cancel", "--state", "ready", code=1)["unchanged"] == 1
    assert not document("show", id)["status"].startswith("discard")


def test_progress_goes_to_stderr(monkeypatch):
    monkeypatch.setattr(changes, "JOBS_PER_TRANSACTION", 2)
    queueing.put(5)
    ran = pgbus("cancel", "--all", "--yes", "--json", stream=Screen)
    assert ran.out.count("\n") == 1
    assert all(f"{done} of 5" in ran.err for done in (2, 4, 5))


def test_an_interruption_keeps_the_finished_batches(monkeypatch):
    monkeypatch.setattr(changes, "JOBS_PER_TRANSACTION", 1)
    first, second = queueing.put(2)
    discard = lifecycle.discard

    def interrupted(ids, **options):
        if second in ids:
            raise KeyboardInterrupt
        return discard(ids)

    monkeypatch.setattr(operations, "cancel", interrupted)
    with pytest.raises(KeyboardInterrupt):
        pgbus("cancel", "--all", "--yes")
    assert (queueing.state(first), queueing.state(second)) == ("discarded", "ready")


def test_pause_and_resume():
    assert pgbus("pause", "mail").code == 1
    assert document("pause", "mail", "--force", "--until", "10m")["paused_until"]
    assert "mail" in queue_stats.pauses().queues
    assert document("resume", "mail")["was_paused"]
    assert "mail" not in queue_stats.pauses().queues


@pytest.mark.parametrize(
    "command",
    [
        ("cancel", "--yes"),
        ("cancel", "--task", "", "--yes"),
        ("cancel", "--state", "", "--yes"),
        ("cancel", "1", "--queue", "default", "--yes"),
        ("cancel", "--group", "x", "--yes"),
        ("cancel", "--worker", "nobody", "--yes"),
        ("retry", "--state", "succeeded"),
        ("retry", "9" * 30),
        ("show", "x"),
        ("jobs", "--since", "yesterday"),
        ("jobs", "--since", "1h", "--until", "2h"),
        ("jobs", "--limit", "0"),
        ("jobs", "--cursor", "x"),
        ("jobs", "--search", "\udcff"),
        ("jobs", "--database", "nowhere"),
        ("errors", "--cursor", "x"),
        ("status", "--watch", "0"),
        ("purge", "a*", "--yes"),
        ("pause", "default", "--until", "400d"),
        ("pause", "default", "--until", "2001-01-01"),
        ("enqueue", "tests.storage.jobs.missing"),
        ("enqueue", "os.getcwd"),
        ("enqueue", "tests.storage.jobs.note"),
        ("enqueue", "tests.storage.jobs.noop", "--args", "{}"),
        ("enqueue", "tests.storage.jobs.noop", "--args", "[NaN]"),
        ("enqueue", "tests.storage.jobs.noop", "--args", "[" * 100_000),
        ("enqueue", "tests.storage.jobs.noop", "--queue", "a,b"),
        ("enqueue", "tests.storage.jobs.noop", "--run-after", "soon"),
    ],
    ids=lambda command: ascii(" ".join(command)[:50]),
)
def test_bad_input_is_a_usage_error(command):
    ids = queueing.put()
    assert pgbus(*command)[:2] == (2, "")
    assert listed("--state", "ready") == ids
    assert not queue_stats.pauses().queues


def test_a_search_of_several_words_cancels_only_jobs_with_the_whole_phrase():
    meant, other = (jobs.noop.enqueue(text) for text in ("customer 7", "customer 8 owes 700"))
    assert len(document("jobs", "--search", "customer 7")["jobs"]) == 2
    assert document("cancel", "--search", "customer 7", "--yes")["discarded"] == 1
    assert [document("show", job.id)["state"] for job in (meant, other)] == ["discarded", "ready"]
