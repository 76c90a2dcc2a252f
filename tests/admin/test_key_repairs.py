"""A halted key shows its repair everywhere, a released retry stays a retry, and Locks does not lose a stuck key."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.contrib.auth.models import Permission
from django.urls import reverse
from django.utils import timezone

from django_pgbus import Limit, concurrency, ensures_uniqueness, task
from django_pgbus.models import BlockedExecution, Delayed, Slot, UniquenessKey
from django_pgbus.operations.reporting.health.locks import stuck_keys
from django_pgbus.storage.jobs import recover
from django_pgbus.storage.jobs import stats as job_stats
from django_pgbus.storage.queues.requirements import UNREGISTERED_WORKER
from tests.support.constrained import claim_and_pick_up, enqueue, make_parked_due, one, parked, slots
from tests.support.guards import started
from tests.support.locks_page import address, confirm, limited, message_texts, unique_rows
from tests.support.queueing import claim_one, complete, dead_letter, fail, make_due
from tests.support.sessions import execute
from tests.support.terminal import document, pgbus

pytestmark = [pytest.mark.django_db(transaction=True)]


@task(limit=Limit(to=1, key=lambda key: key, ordered=True))
def push(key): ...


@task(limit=Limit(to=1, key=lambda key: key))
def broken(key): ...


@task(limit=Limit(to=1, key=lambda key, user: key, share_by=lambda key, user: user))
def shared(key, user): ...


@task(limit=Limit(to=3, key=lambda key, user: key, share_by=lambda key, user: user, each=1))
def capped(key, user): ...


@ensures_uniqueness(key=lambda key: key, strategy="while_executing")
@task
def alone(key): ...


@pytest.fixture
def halted():
    """Return the ids of a dead letter that halts the key "a", and of the first of three jobs behind it."""
    ids = [enqueue(push, "a") for _ in range(4)]
    dead_letter(claim_one(worker=UNREGISTERED_WORKER))
    return ids[:2]


PLACES = {
    "concurrency row": lambda behind: reverse("admin:pgbus_semaphore_changelist"),
    "search for the key": lambda behind: reverse("admin:pgbus_semaphore_changelist", query={"q": "a"}),
    "all jobs": lambda behind: reverse("admin:pgbus_message_changelist"),
    "parked jobs": lambda behind: reverse("admin:pgbus_blockedexecution_changelist"),
    "jobs of the key": lambda behind: reverse("admin:pgbus_blockedexecution_changelist", query={"key": "a"}),
    "parked job": lambda behind: reverse("admin:pgbus_blockedexecution_change", args=[behind]),
    "discard": lambda behind: address("discard_parked", key="a"),
    "release": lambda behind: address("release", key="a"),
    "set limit": lambda behind: address("set_limit", key="a", kind="semaphore"),
}


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize(
    ("lacks", "offered"),
    [
        ("", {"Retry", "Cancel"}),
        ("redrive_dead_letter", {"Cancel"}),
        ("discard_dead_letter", {"Retry"}),
        ("view_deadletter", set()),
    ],
)
def test_a_halted_key_offers_the_permitted_repairs(client, django_user_model, halted, place, lacks, offered):
    dead, behind = halted
    user = django_user_model.objects.create_user("operator", is_staff=True)
    user.user_permissions.set(Permission.objects.exclude(codename=lacks))
    client.force_login(user)

    response = client.get(PLACES[place](behind), follow=True)
    assert response.status_code == 200
    text = response.text.split('<section aria-labelledby="concurrency">')[-1]  # Stopped keys come before that.
    assert {label for label in ("Retry", "Cancel") if f">{label} job {dead}</a>" in text} == offered
    assert (reverse("admin:pgbus_deadletter_discard", args=[dead]) in text) == ("Cancel" in offered)


def test_discard_says_that_the_key_stays_halted(admin_client, halted):
    url, words = address("discard_parked", key="a"), f"stays halted by dead letter {halted[0]}"
    assert words in admin_client.get(url).text
    assert words in " ".join(message_texts(confirm(admin_client, url)))
    assert (parked(), slots("a")) == ([], {halted[0]: 1})


def test_discard_says_nothing_of_a_halt_for_a_key_that_is_only_busy(admin_client):
    enqueue(push, "a"), enqueue(push, "a")
    assert "halted" not in admin_client.get(address("discard_parked", key="a")).text
    assert message_texts(confirm(admin_client, address("discard_parked", key="a"))) == ["1 parked job was discarded."]


@pytest.mark.parametrize(
    "command",
    [
        "locks",
        "jobs --state parked",
        "show {behind}",
        "show {dead}",
        "release a --yes",
        "release a --discard-parked --dry-run",
        "release a --discard-parked --yes",
        "release a --discard-parked --yes --json",
    ],
)
def test_the_command_line_names_the_repairs(halted, command):
    dead, behind = halted
    result = pgbus(*command.format(dead=dead, behind=behind).split())
    text = " ".join((result.out + result.err).split())
    assert f"pgbus retry {dead}" in text
    assert f"pgbus cancel {dead}" in text
    assert ("stays halted" in text) == ("--discard-parked" in command)


def test_a_released_job_that_waits_for_a_retry_stays_on_errors(admin_client):
    running = started(broken, "a")
    fail(running, delay=600)
    failed = running.id
    due_at = Delayed.objects.get().due_at
    waiting = enqueue(broken, "a")
    confirm(admin_client, address("release", key="a"))

    assert (slots("a"), parked(), Delayed.objects.get(pk=failed).due_at) == ({waiting: 1}, [], due_at)
    assert job_stats.counts().retrying.number == 1
    assert document("show", failed)["status"] == "retrying"
    assert "broken" in pgbus("errors").out
    assert "1 job waiting for a retry" in admin_client.get(reverse("admin:pgbus_error_changelist")).text


def test_a_released_retry_runs_after_the_waiting_jobs_and_before_later_ones():
    failing = started(one, "a")
    fail(failing, delay=60)
    waiting = [enqueue(one, "a") for _ in range(3)]
    assert concurrency.release("a") == 1
    later = enqueue(one, "a")
    make_due(failing.id)

    order = []
    for _ in range(5):
        make_parked_due(*BlockedExecution.objects.exclude(due_at=None).values_list("id", flat=True))
        recover.move_due(["default"])
        order += complete(*claim_and_pick_up().taken)
    assert order == [*waiting, failing.id, later]


def test_a_released_retry_gets_a_free_slot_as_soon_as_it_is_due():
    failing = started(one, "a")
    fail(failing, delay=60)
    enqueue(one, "a")
    concurrency.release("a")
    complete(*claim_and_pick_up().taken)
    make_due(failing.id)
    recover.move_due(["default"])
    assert [(run.id, run.attempts) for run in claim_and_pick_up().taken] == [(failing.id, 2)]


def wait_24_minutes():
    then = timezone.now() - timedelta(minutes=24)
    BlockedExecution.objects.update(parked_at=then)
    Slot.objects.update(taken_at=then)
    UniquenessKey.objects.update(created_at=then)


def add_keys(number, *, jobs_each=2, due=False, age="1 hour", waits_for="semaphore", held=False):
    """Add keys that sort before "zz", and have more parked jobs."""
    execute(
        """
        INSERT INTO pgbus_blocked_executions (queue, task, payload, waits_for, key, due_at, parked_at)
        SELECT 'default', 't', '{}', %s, 'k' || n, CASE WHEN NOT %s THEN now() + interval '1 day' END, now() - %s::interval
        FROM generate_series(1, %s) AS n, generate_series(1, %s) AS each
        """,
        [waits_for, due, age, number, jobs_each],
    )
    if held:
        execute(
            "INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration) "
            "SELECT 1e9 + n, 'k' || n, 1, 60 FROM generate_series(1, %s) AS n",
            [number],
        )
    execute("ANALYZE pgbus_blocked_executions, pgbus_semaphore_slots")


CROWDS = {
    "not due": {"number": 120},
    "busy": {"number": 120, "due": True, "held": True},
    "100,000 not due": {"number": 100_000, "held": True},
    "100,000 busy": {"number": 100_000, "due": True, "held": True, "age": "1 minute"},
}


@pytest.mark.parametrize("crowd", CROWDS)
@pytest.mark.parametrize("has_shares", [False, True])
def test_a_stuck_key_is_among_the_first_hundred(admin_client, crowd, has_shares):
    for user in "xy":
        shared.enqueue("zz", user) if has_shares else broken.enqueue("zz")
    wait_24_minutes()
    add_keys(**CROWDS[crowd])

    for order in ("parked", "wait"):
        rows = limited(admin_client, order=order)
        assert len(rows) == 100
        assert "24" in rows["zz"]["stuck"]
    assert "zz" in [key["key"] for key in document("locks")["concurrency"]]
    assert [key.label for key in stuck_keys()] == ["zz"]


@pytest.mark.parametrize("number", [120, 100_000])
def test_a_key_whose_share_waits_at_its_cap_precedes_keys_without_due_jobs(admin_client, number):
    capped.enqueue("zz", "x"), capped.enqueue("zz", "x")
    wait_24_minutes()
    execute("UPDATE pgbus_semaphore_slots SET taken_at = now()")  # The share moves, so its key is not stuck.
    add_keys(number)
    assert limited(admin_client)["zz"]["stuck"] == ""


def test_a_stuck_uniqueness_key_is_among_the_first_hundred(admin_client):
    started(alone, "zz")
    enqueue(alone, "zz")
    claim_and_pick_up()
    wait_24_minutes()
    add_keys(30_000, waits_for="key")
    execute(
        "INSERT INTO pgbus_uniqueness_keys (key, message_id, queue, strategy) "
        "SELECT 'k' || n, 1e9 + n, 'default', 'until_executed' FROM generate_series(1, 30000) AS n"
    )
    assert "24" in unique_rows(admin_client)["zz"]["stuck"]
