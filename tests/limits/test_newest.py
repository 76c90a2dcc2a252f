"""With `debounce` or `keep_last`, the jobs of a key never overlap, and an older one never runs after a newer one."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.urls import reverse

from django_pgbus import (
    Batch,
    Limit,
    Unique,
    cancel,
    enqueue_many,
    limits_concurrency,
    limits_rate,
    set_concurrency_limit,
    set_rate_limit,
    signals,
    task,
    workflows,
)
from django_pgbus.compat import InvalidTask
from django_pgbus.limits.newest import reading, sql, starting
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Delayed, Message, Slot, UniquenessKey
from django_pgbus.storage.formats.document import PLAIN
from django_pgbus.storage.formats.payload import prepare
from django_pgbus.storage.jobs.claim import pick_up
from django_pgbus.tasks.middleware import TenantAware
from django_pgbus.testing import enqueued, run_enqueued
from django_pgbus.uniqueness.keys import discard_lock
from tests.limits import rated
from tests.limits.newest import (
    afterwards,
    both_rules,
    call,
    claim_and_pick_up,
    debounced,
    debounced_in_a_slot,
    debounced_workflow,
    debounces,
    keeps_last,
    kept,
    kept_in_a_slot,
    kept_releasing,
    kept_workflow,
    replaced_ids,
    start,
    start_next,
    steps,
    twins,
    values,
)
from tests.support.queueing import complete, dead_letter, expire_leases, fail, requeue, requeue_expired, snooze, state
from tests.support.sessions import execute
from tests.support.terminal import Keyboard, pgbus

pytestmark = pytest.mark.django_db


def assert_nothing_is_left():
    assert (enqueued(), Slot.objects.count(), UniquenessKey.objects.count()) == ([], 0, 0)


def assert_merged(declared, most=2):
    """Only the oldest and the newest job are left, unless the enqueue has parked them for a slot and no worker saw them."""
    assert declared is kept_in_a_slot or len(enqueued()) <= most


@twins
def test_a_backlog_runs_once(declared, monkeypatch):
    monkeypatch.setattr(reading, "PAGE_SIZE", 3)
    *older, _last = (call(declared, value) for value in range(12))
    assert values() == [11]
    assert replaced_ids() == older
    assert_nothing_is_left()  # No `on_failure` task was enqueued either.


@twins
def test_a_bulk_enqueue_runs_once_for_each_key(declared):
    enqueue_many(declared, [(["ab"[value % 2], value], {}) for value in range(6)])
    assert sorted(values(include_delayed=True)) == [4, 5]


@twins
def test_calls_during_a_run_wait_and_run_once(declared):
    running = start(declared)
    for value in range(4):
        call(declared, value)
        assert values() == []
    assert_merged(declared, most=2 if declared.limit else 1)
    complete(running)
    assert values() == [3]
    assert_nothing_is_left()


@twins
@pytest.mark.parametrize("wait", [fail, snooze])
def test_a_newer_call_takes_over_a_wait_and_its_attempts(declared, wait):
    wait(start(declared, "old"), delay=60)
    for value in range(4):
        call(declared, value)
        assert values() == []  # The calls do not end the backoff.
    assert_merged(declared)
    (ran,) = run_enqueued(include_delayed=True)
    failures = int(wait is fail)
    assert (ran.args[1], ran.attempts, len(ran.errors)) == (3, failures + 1, failures)
    assert_nothing_is_left()


@twins
def test_a_requeued_job_is_replaced(declared):
    requeue(start(declared, "old"))
    call(declared, "new")
    assert values() == ["new"]


@keeps_last
@task(max_attempts=3, backoff=60)
def kept_and_failing(key, value=None):
    raise ConnectionError


@debounces
@task(max_attempts=3, backoff=60)
def debounced_and_failing(key, value=None):
    raise ConnectionError


@pytest.mark.parametrize("declared", [kept_and_failing, debounced_and_failing])
def test_steady_calls_do_not_hide_an_outage(declared):
    for value in range(3):
        execute("UPDATE pgbus_delayed SET due_at = now()")
        call(declared, value)
        assert values(raise_failures=False) == [value]
    letter = DeadLetter.objects.get()
    assert (letter.attempts, declared.get_result(str(letter.id)).args[1]) == (3, 2)
    assert_nothing_is_left()


@twins
def test_the_successor_keeps_the_place_in_the_queue(declared):
    call(declared, "old")
    call(declared, "other", key="b")
    call(declared, "new")
    assert values() == ["new", "other"]


def test_an_urgent_call_overtakes_more_than_a_page_of_calls_that_cannot_merge():
    for priority in range(reading.FIRST_PAGE_SIZE + 1):
        call(kept.using(priority=-1 - priority), "old")
    urgent = call(kept, "urgent")
    assert [job.id for job in claim_and_pick_up(limit=1).taken] == [urgent]
    assert Message.objects.count() == 1


@pytest.mark.parametrize("declared", [kept_in_a_slot, debounced_in_a_slot])
def test_steady_calls_keep_the_place_in_the_line_for_a_slot(declared):
    running = start(declared, key="busy")
    for key, value in [("a", "old"), ("b", "other"), ("a", "newer"), ("a", "new")]:
        call(declared, value, key)
        assert values() == []
    complete(running)
    assert values() == ["new", "other"]


@keeps_last
@limits_rate(to=1, per=3600)
@task
def hourly(key, value=None): ...


def test_the_successor_gets_the_rate_token():
    for key, value in [("a", "old"), ("b", "other"), ("a", "new")]:
        call(hourly, value, key)
    assert values() == ["new"]
    rated.let_pass(2 * 3600)
    assert values() == ["other"]


@both_rules
def test_a_job_that_has_crashed_runs_again_first(declared):
    running = start(declared, "old")
    call(declared, "new")
    execute("UPDATE pgbus_messages SET started = true WHERE id = %s", [running.id])
    expire_leases(running.id)
    requeue_expired(running.id)
    assert values() == ["old", "new"]


@both_rules
def test_a_job_with_other_max_attempts_inherits_no_attempts(declared):
    fail(start(declared, "old"), delay=60)
    call(declared.using(max_attempts=1), "new")
    assert values(include_delayed=True) == ["old", "new"]


def in_batch(declared, value):
    with Batch():
        declared.enqueue("a", value)


@both_rules
def test_a_member_of_a_batch_is_kept_and_keeps_its_turn(declared):
    in_batch(declared, "member")
    fail(*start_next(), delay=60)
    call(declared, "newer")
    call(declared, "new")
    in_batch(declared, "last member")
    assert values() == []
    assert values(include_delayed=True) == ["member", "new", "last member"]


def test_the_first_link_of_a_chain_is_kept():
    call(kept, "old")
    workflows.chain(kept, afterwards).enqueue("a", "link")
    call(kept, "new")
    assert [job.args[1] for job in run_enqueued() if job.task.name == "kept"] == ["old", "link", "new"]


def test_scheduled_jobs_of_a_debounced_task_keep_their_order():
    backend = debounced_and_failing.get_backend()
    backend.enqueue_payloads(debounced_and_failing, [prepare(["a", value], {}) for value in (1, 2)], [PLAIN] * 2)
    assert values(raise_failures=False) == [1]


@pytest.mark.parametrize("declared", [kept_workflow, debounced_workflow])
def test_a_workflow_with_a_stored_step_ends_before_the_newest_call_starts(declared):
    steps.clear()
    for value in (1, 2, 3):
        call(declared, value)
        run_enqueued()
    run_enqueued(include_delayed=True)
    assert steps == ["built 1", "announced 1", "built 3", "announced 3"]


def test_a_child_does_not_wait_for_its_workflow():
    steps.clear()
    call(kept_workflow, "parent")
    run_enqueued(include_delayed=True)
    assert steps == ["built parent", "built child", "announced child", "announced parent"]


@pytest.mark.parametrize("options", [{"queue_name": "mail"}, {"priority": -5}, {"expires": 60}])
def test_a_job_is_not_replaced_by_one_that_may_run_later_or_never(options):
    call(kept, "old")
    call(kept.using(**options), "new")
    assert values(queues=["default", "mail"]) == ["old", "new"]


@pytest.mark.parametrize("options", [{"queue_name": "mail"}, {"priority": -5}])
def test_a_claimed_job_does_not_wait_for_an_older_one_in_a_slower_place(options):
    call(kept.using(**options), "old")
    call(kept, "newer")
    call(kept, "new")
    assert values(queues="default") == ["new"]
    assert_nothing_is_left()


@pytest.mark.parametrize("declared", [kept, kept_releasing])
def test_a_job_that_is_not_due_takes_no_part(declared):
    call(declared, "old")
    call(declared.using(run_after=timedelta(hours=1)), "later")
    call(declared, "new")
    assert values(include_delayed=True) == ["new", "later"]


@keeps_last
@limits_concurrency(to=2, key=lambda region: region)
@task
def limited_by_region(key, region): ...


@keeps_last
@limits_rate(to=1, per=3600, key=lambda region: region)
@task
def rated_by_region(key, region): ...


@pytest.mark.parametrize(
    ("regional", "set_limit"), [(limited_by_region, set_concurrency_limit), (rated_by_region, set_rate_limit)]
)
def test_a_job_of_a_paused_limit_replaces_only_jobs_of_that_limit(regional, set_limit):
    set_limit("paused", 0)
    ids = [call(regional, region) for region in ("eu", "eu", "us", "paused", "paused")]
    assert values() == ["us"]
    assert replaced_ids() == [ids[0], ids[1], ids[3]]


@keeps_last
@task
def other_task(key, value=None): ...


def test_keys_with_any_characters_and_tasks_are_merged_separately():
    keys = ["a", 'a", "name": "', '"debounce": {"key": ', "a\\", "ü😀%s", "x" * 5000, "x" * 5001]
    call(other_task)
    older, _ = ([call(kept, key=key) for key in keys] for _ in range(2))
    claim_and_pick_up()
    assert replaced_ids() == older


class Tenant(TenantAware):
    name = "tenant"
    selected = None

    def capture(self):
        return self.selected


@both_rules
def test_each_tenant_has_its_own_keys(declared, settings, monkeypatch):
    settings.PGBUS = {"MIDDLEWARE": [f"{__name__}.Tenant"]}
    ids = []
    for tenant in ("acme", "globex") * 2:
        monkeypatch.setattr(Tenant, "selected", tenant)
        ids.append(call(declared))
    monkeypatch.setattr(Tenant, "selected", None)  # A worker claims jobs outside any tenant.
    assert [job.id for job in claim_and_pick_up().taken] == ids[2:]


@both_rules
def test_only_a_replaced_keep_last_job_counts_as_dropped(declared, request):
    sent = []

    def receiver(holder, policy, **named):
        sent.append((holder, policy))

    signals.job_not_unique.connect(receiver)
    request.addfinalizer(lambda: signals.job_not_unique.disconnect(receiver))
    old, new = call(declared), call(declared)
    run_enqueued()
    expected = ("FAILED", [(new, "keep_last")]) if declared is kept else ("SUCCESSFUL", [])
    assert (declared.get_result(str(old)).status, sent) == expected
    assert str(new) in Archived.objects.get(id=old).note


@pytest.mark.parametrize("declared", [kept_releasing, debounced], ids=lambda declared: declared.name)
def test_the_newer_job_goes_on_if_the_older_is_cancelled(declared):
    old = start(declared, "old")
    fail(old, delay=60)
    call(declared, "new")
    assert values() == []
    cancel(old.id)
    assert [job.args[1] for job in run_enqueued() if job.task.name == declared.name] == ["new"]


@both_rules
def test_releasing_the_key_of_a_hung_job_lets_the_next_run(declared):
    hung = start(declared)
    execute("UPDATE pgbus_messages SET started = true")
    call(declared, "new")
    assert values() == []
    assert discard_lock(UniquenessKey.objects.get().key, hung.id)
    assert values() == ["new"]


def test_a_slow_merge_stops_before_the_leases_end(monkeypatch):
    monkeypatch.setattr(reading, "PAGE_SIZE", 4)
    monkeypatch.setattr(starting, "MAX_LEASE_SHARE", 0)
    for value in range(6):
        call(kept, value)
    assert values() == [3, 5]


@pytest.fixture
def rows_read(monkeypatch):
    """Record how many jobs each read of some keys' pages has returned."""
    counts = []
    statement = sql.JOBS_OF_KEYS

    def rows(**params):
        found = statement.rows(**params)
        counts.append(len(found))
        return found

    monkeypatch.setattr(sql, "JOBS_OF_KEYS", SimpleNamespace(rows=rows))
    return counts


def test_a_claim_reads_a_bounded_number_of_jobs_at_a_time_for_all_its_keys(rows_read, monkeypatch):
    monkeypatch.setattr(reading, "PAGE_SIZE", 10)
    monkeypatch.setattr(reading, "MAX_ROWS", 20)
    monkeypatch.setattr(starting, "MAX_MERGE_SECONDS", 3600)
    results = enqueue_many(kept, [([key, value], {}) for value in range(25) for key in range(6)])
    taken = claim_and_pick_up(limit=6).taken
    assert sorted(job.id for job in taken) == [int(result.id) for result in results[-6:]]
    assert max(rows_read) == 20


@both_rules
def test_a_long_merge_pauses_and_keeps_its_claim(declared, monkeypatch):
    monkeypatch.setattr(starting, "MAX_MERGE_SECONDS", 0)
    *_, last = (call(declared, value) for value in range(reading.FIRST_PAGE_SIZE + 3))
    other = call(declared, key="b")
    paused = claim_and_pick_up(limit=1)
    assert (paused.taken, len(replaced_ids())) == ([], reading.FIRST_PAGE_SIZE - 1)
    assert [(job.id, job.attempts) for job in pick_up(paused.contested).taken] == [(last, 1)]
    assert state(other) == "ready"


@twins
def test_the_test_helpers_finish_a_merge_that_pauses(declared, monkeypatch):
    monkeypatch.setattr(starting, "MAX_MERGE_SECONDS", 0)
    for value in range(20):
        call(declared, value)
    assert values() == [19]
    assert_nothing_is_left()


def test_jobs_that_cannot_merge_are_read_only_a_few_at_a_time(rows_read):
    with Batch():
        enqueue_many(kept, [(["a", value], {}) for value in range(20)])
    assert values() == list(range(20))
    assert max(rows_read) == reading.FIRST_PAGE_SIZE


def test_a_child_behind_many_other_jobs_does_not_wait_for_its_workflow():
    steps.clear()
    call(kept_workflow, "parent")
    run_enqueued()
    for value in range(reading.FIRST_PAGE_SIZE):
        workflows.chain(kept_workflow, afterwards.using(queue_name="mail")).enqueue("a", value)
    run_enqueued(queues="default", include_delayed=True)
    assert steps[:4] == ["built parent", "built child", "announced child", "announced parent"]


@both_rules
def test_a_rerun_replaces_no_newer_call(declared):
    complete(old := start(declared, "old"))
    call(declared, "new")
    assert not pgbus("rerun", old.id).code
    assert values() == ["new", "old"]


@both_rules
def test_a_retried_dead_letter_gives_way_to_a_waiting_call(declared):
    dead_letter(old := start(declared, "old"))
    Message.objects.all().delete()  # its `on_failure` task
    call(declared, "new")
    assert not pgbus("retry", old.id).code
    assert values() == ["new"]


def superseded_letter(declared):
    dead_letter(old := start(declared, "old"))
    new = call(declared, "new")
    run_enqueued()
    Archived.objects.all().delete()  # The warning outlasts the newer job.
    return old.id, f"superseded by job {new}"


@both_rules
def test_the_command_warns_before_it_retries_a_superseded_dead_letter(declared, monkeypatch):
    id, warning = superseded_letter(declared)
    monkeypatch.setattr("sys.stdin", Keyboard("n\n"))
    assert warning in pgbus("retry", id).err
    assert state(id) == "dead"
    assert warning in pgbus("retry", "--all", "--yes").err
    assert values() == ["old"]


def test_a_script_that_retries_one_superseded_dead_letter_is_only_warned():
    id, warning = superseded_letter(kept)
    assert warning in pgbus("retry", id).err
    assert state(id) == "ready"


@both_rules
def test_the_admin_warns_before_it_retries_a_superseded_dead_letter(declared, admin_client):
    id, warning = superseded_letter(declared)
    assert warning in admin_client.get(reverse("admin:pgbus_deadletter_redrive", args=[id])).text


@both_rules
def test_the_tools_explain_a_job_that_waits_for_an_older_one(declared, admin_client):
    fail(start(declared), delay=60)
    id = call(declared)
    assert values() == []
    assert "older job" in pgbus("show", id).out
    assert "older job" in admin_client.get(reverse("admin:pgbus_blockedexecution_change", args=[id])).text
    assert admin_client.get(reverse("admin:pgbus_blockedexecution_changelist")).status_code == 200
    assert not pgbus("locks").code


@pytest.mark.parametrize(
    "key", [r'"\u0000"', r'"\ud800"', "1e999999", str(list(range(9000)))], ids=["NUL", "surrogate", "number", "long"]
)
@pytest.mark.parametrize("text", ['{"unique": {"key": %s, "unstarted_delivery": 0}}', '{"debounce": {"key": %s}}'])
def test_the_indexes_accept_any_stored_value(key, text):
    call(kept)
    call(kept_in_a_slot)
    debounced_in_a_slot.enqueue("a")
    for model in (Message, Delayed, BlockedExecution):
        assert model.objects.update(constraints=text % key, task=key)


def undeclared(key): ...


@pytest.mark.parametrize(
    "options",
    [
        {"unique": Unique(key="index", on_conflict="keep_last")},
        {"unique": kept.unique, "limit": Limit(to=2, on_conflict="discard")},
        {"unique": kept.unique, "limit": Limit(to=2, on_conflict="raise")},
        {"unique": kept.unique, "limit": Limit(to=1, ordered=True)},
    ],
    ids=["until_executed", "discard", "raise", "ordered"],
)
def test_a_combination_that_could_lose_the_last_call_is_refused(options):
    with pytest.raises(InvalidTask):
        task(**options)(undeclared)
