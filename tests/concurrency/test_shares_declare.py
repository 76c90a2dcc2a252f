"""Shares can be declared wherever a limit can, and what cannot work is refused at the declaration."""

from __future__ import annotations

import functools
from datetime import UTC, datetime, timedelta
from enum import Enum
from unittest import mock
from uuid import UUID

import pytest
from django.contrib.auth.models import Group
from django.utils.functional import SimpleLazyObject

import django_pgbus as pgbus
from django_pgbus import InvalidHandler, InvalidKey, Limit, limits_concurrency, publish, subscribe, task, workflows
from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.inbox import receiving
from django_pgbus.checks import check_project
from django_pgbus.compat import InvalidTask
from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.concurrency.tenants import DeclaredLimit
from django_pgbus.events.declarations import HANDLERS
from django_pgbus.events.handlers import handlers
from django_pgbus.limits import checks
from django_pgbus.models import Archived, BlockedExecution, DeadLetter, Message, Slot
from django_pgbus.storage.jobs import constraints
from django_pgbus.tasks import rules
from django_pgbus.tasks.declarations import TASKS
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.registry import task_rules
from django_pgbus.testing import deliver_published, fire_schedules, run_enqueued, run_workflow
from tests.brokers import inbox_tasks
from tests.support import tenants
from tests.support.constrained import make_parked_due, parked
from tests.support.transports import MEMORY_TRANSPORT

KEY = "declared-shares"
committed = pytest.mark.django_db(transaction=True)
either_case = pytest.mark.parametrize(
    "case",
    [pytest.param("TestCase", marks=pytest.mark.django_db), pytest.param("TransactionTestCase", marks=committed)],
)
ran = []
errors = []  # The next runs raise these.

LIMIT = Limit(to=3, key=KEY, share_by=lambda customer: customer, each=2)
shared = limits_concurrency(to=3, key=KEY, share_by=lambda customer: customer, each=2)
shared_events = limits_concurrency(to=3, key=KEY, share_by=lambda event: event.payload["customer"], each=2)


@pytest.fixture(autouse=True)
def _clean():
    ran.clear()
    errors.clear()
    with mock.patch.dict(task_rules["limit"]), mock.patch.dict(handlers):
        yield


def work(customer):
    ran.append(customer)
    if errors:
        raise errors.pop(0)


def logged(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


@shared
@task(max_attempts=2, backoff=60)
def plain(number, customer="default"):
    work(customer)


@shared
@task
async def coroutine(number, customer):
    work(customer)


@task
@shared
@logged
def decorated(number, customer):
    work(customer)


@task(limit=LIMIT)
def by_option(number, customer):
    work(customer)


@pgbus.ensures_uniqueness(key=lambda number: f"shares-unique-{number}")
@shared
@task
def unique(number, customer):
    work(customer)


@pgbus.debounce(key=lambda number: f"shares-debounced-{number}", wait=1)
@shared
@task
def debounced(number, customer):
    work(customer)


@task
def first_link(number):
    return number


@task
def parent(number, customer):
    workflows.gather("child", [(plain, [number, customer])])


@shared
@task
def limited_workflow(number, customer):
    workflows.step("work", lambda: work(customer))


@shared_events
@subscribe("shares.declared.plain", max_attempts=1)
def on_plain(event):
    work(event.payload["customer"])


@subscribe("shares.declared.idempotent", idempotent=True, max_attempts=2, backoff=60)
@shared_events
def on_idempotent(event):
    work(event.payload["customer"])


@limits_concurrency(to=3, key="declared-own-shares", share_by=lambda customer: customer, each=2, per_tenant=True)
@task
def of_tenant(number, customer): ...


def enqueueing(a_task):
    return lambda calls: [a_task.enqueue(*call) for call in calls]


def publishing(topic):
    return lambda calls: [publish(topic, {"customer": customer}) for _, customer in calls]


def in_bulk(calls):
    pgbus.enqueue_many(plain, [(call, {}) for call in calls])


def in_batch(calls):
    with pgbus.Batch():
        enqueueing(plain)(calls)


def in_chains(calls):
    for number, customer in calls:
        workflows.chain(first_link, (plain, [customer])).enqueue(number)


def scheduled(calls):
    for call in calls:
        pgbus.schedule(f"shares-{call[0]}", plain, cron="0 * * * *", args=call)
    fire_schedules(datetime.now(UTC).replace(minute=0, second=0, microsecond=0) + timedelta(hours=1))


def from_another_project(calls):
    """Store the messages that `remote()` sends."""
    messages = [inbox_tasks.message(f"call-{call[0]}", inbox_tasks.job(plain, *call)) for call in calls]
    receiving.store(get_config().inboxes["default"], messages)


def run_all():
    deliver_published(raise_failures=False)
    run_enqueued(include_delayed=True, raise_failures=False)


def shares_in(model):
    texts = model.objects.order_by("id").values_list("constraints", flat=True)
    return [limit.share_name for text in texts if (limit := constraints.read(text).get(BoundLimit))]


def share_of(a_task, *args, **kwargs):
    return rules.bind(a_task, args, kwargs).get(BoundLimit)


WAYS = {
    "sync": enqueueing(plain),
    "async": enqueueing(coroutine),
    "decorated": enqueueing(decorated),
    "limit=": enqueueing(by_option),
    "unique": enqueueing(unique),
    "debounced": enqueueing(debounced),
    "delayed": lambda calls: enqueueing(plain.using(run_after=timedelta(seconds=60)))(calls),
    "scheduled": scheduled,
    "bulk": in_bulk,
    "batch": in_batch,
    "chain": in_chains,
    "workflow": enqueueing(limited_workflow),
    "child of a workflow": enqueueing(parent),
    "remote": from_another_project,
    "handler": publishing("shares.declared.plain"),
    "idempotent handler": publishing("shares.declared.idempotent"),
}


@either_case
@pytest.mark.parametrize("send", WAYS.values(), ids=WAYS)
def test_a_small_customer_overtakes_a_backlog(settings, send, case):
    settings.PGBUS = inbox_tasks.inbox_settings({"TRANSPORT": MEMORY_TRANSPORT}, TASKS=[plain.module_path])
    pgbus.set_concurrency_limit(KEY, 0)
    send(list(enumerate(["big"] * 4 + ["small"])))
    run_all()
    assert (ran, sorted(shares_in(BlockedExecution))) == ([], ["big"] * 4 + ["small"])

    make_parked_due(*parked())
    pgbus.set_concurrency_limit(KEY, 1)  # This is below `each`.
    run_all()
    assert sorted(ran[:2]) == ["big", "small"]
    assert len(ran) == 5
    assert not Slot.objects.exists()


@either_case
@pytest.mark.parametrize("way", ["sync", "async", "decorated", "limit=", "unique", "bulk", "batch", "remote"])
def test_both_caps_hold_at_enqueue(settings, way, case):
    settings.PGBUS = inbox_tasks.inbox_settings({"TRANSPORT": MEMORY_TRANSPORT}, TASKS=[plain.module_path])
    WAYS[way](list(enumerate("aaabb")))
    assert Slot.objects.count() <= 3
    assert shares_in(Message).count("a") <= 2
    run_enqueued()
    assert sorted(ran) == list("aaabb")


@either_case
def test_run_workflow_runs_a_child_with_a_share(case):
    run_workflow(parent.enqueue(1, "a"))
    assert ran == ["a"]


@committed
@pytest.mark.parametrize("way", ["sync", "idempotent handler"])
@pytest.mark.parametrize("error", [ValueError(), pgbus.Snooze(60)], ids=["failed", "snoozed"])
def test_a_job_that_waits_for_another_run_frees_its_slot(way, error):
    errors.append(error)
    WAYS[way]([(1, "a")])
    deliver_published(raise_failures=False)
    run_enqueued(raise_failures=False)
    assert (ran, Slot.objects.count()) == (["a"], 0)
    deliver_published(include_delayed=True)
    run_all()
    assert ran == ["a", "a"]


@committed
@pytest.mark.parametrize("send", [WAYS["sync"], enqueueing(of_tenant), WAYS["handler"]], ids=["task", "own", "handler"])
def test_each_tenant_has_its_own_shares(settings, send):
    settings.PGBUS = {"MIDDLEWARE": tenants.MIDDLEWARE}
    for name in ("acme", "globex", None):
        with tenants.tenant(name):
            pgbus.set_concurrency_limit(KEY, 0)
            pgbus.set_concurrency_limit("declared-own-shares", 0)
            send([(1, 7)])
    run_all()
    assert sorted(shares_in(BlockedExecution)) == ["7", "acme:7", "globex:7"]


# --- what share_by gets and returns ---------------------------------------------------------------------


def test_every_spelling_of_a_call_has_one_share():
    assert share_of(plain, 1, 7) == share_of(plain, 2, "7") == share_of(plain, customer=7, number=3)
    assert share_of(plain, 1, UUID(int=7)) == share_of(plain, 1, str(UUID(int=7)))
    assert share_of(plain, 1) == share_of(plain, 1, "default")
    assert share_of(plain, 1, "x" * 500 + "a").share != share_of(plain, 1, "x" * 500 + "b").share


def call_vendor(customer): ...


results = []


@task(limit=Limit(to=1, share_by=lambda: results.pop()))
def with_any_share(): ...


@task(limit=Limit(to=1, share_by=lambda pin: int(pin)), sensitive=["pin"])
def failing(customer, pin): ...


@limits_concurrency(to=1, share_by=lambda event: results.pop())
@subscribe("shares.declared.any", max_attempts=1)
def on_any_share(event): ...


INVALID_SHARES = {repr(value): [value] for value in (True, None, Group(pk=1), 1.5, (1, 2), "", "a\x00")} | {
    "lazy string": [SimpleLazyObject(lambda: "acme")],
    "lazy integer": [SimpleLazyObject(lambda: 7)],
    "huge integer": [10**5000],
    "generator": [(name for name in ["acme"])],
}


@pytest.mark.parametrize("name", INVALID_SHARES)
def test_an_invalid_share_is_refused_before_any_sql(name):
    results[:] = INVALID_SHARES[name]
    with pytest.raises(InvalidKey, match="share_by"):  # This test has no access to the database.
        with_any_share.enqueue()


@committed
@pytest.mark.parametrize("name", INVALID_SHARES)
def test_an_invalid_share_of_an_event_is_refused(name):
    results[:] = INVALID_SHARES[name]
    publish("shares.declared.any", {})
    with pytest.raises(InvalidKey, match="share_by computed by"):
        deliver_published()


def test_a_lazy_key_is_refused_too():
    lazy = task(limit=Limit(to=1, key=lambda customer: SimpleLazyObject(lambda: customer)))(call_vendor)
    with pytest.raises(InvalidKey, match="got SimpleLazyObject"):
        share_of(lazy, "acme")


class Plan(str, Enum):  # noqa: UP042 - Unlike a StrEnum, this does not print as its value.
    GOLD = "gold"


@committed
def test_a_member_of_an_enum_is_the_share_of_its_value():
    results[:] = [Plan.GOLD, Plan.GOLD, "gold"]
    assert share_of(with_any_share) == share_of(with_any_share)

    pgbus.set_concurrency_limit(f"{__name__}.on_any_share", 0)
    publish("shares.declared.any", {})
    deliver_published()
    assert shares_in(BlockedExecution) == ["gold"]


def test_a_failing_share_by_is_named_and_its_secrets_are_masked():
    secret = "open-sesame"
    with pytest.raises(InvalidKey, match="share_by") as caught:
        failing.enqueue(1, secret)
    assert secret not in f"{caught.value} {caught.value.__cause__}"


def with_options(customer, **options): ...


@pytest.mark.parametrize("kwargs", [{"pin": "open-sesame"}, {}], ids=["argument", "default"])
def test_a_secret_is_masked_in_the_name_of_a_share(kwargs):
    limit = Limit(to=1, share_by=lambda customer, pin="fall-back-pin": f"of-{pin}")
    secretive = task(limit=limit, sensitive=["pin"])(with_options)
    assert share_of(secretive, 1, **kwargs).share_name == f"of-{MASK}"


@committed
@pytest.mark.parametrize("payload", [{}, {"customer": None}, {"customer": True}])
def test_an_event_without_a_valid_share_fails_alone(payload):
    publish("shares.declared.plain", payload)
    publish("shares.declared.plain", {"customer": 7})
    with pytest.raises(InvalidKey, match="share_by"):
        deliver_published()
    run_all()
    assert (ran, DeadLetter.objects.count(), Archived.objects.count(), Slot.objects.count()) == ([7], 1, 1, 0)


# --- declarations ---------------------------------------------------------------------------------------


async def awaiting(customer):
    return customer


def yielding(customer):
    yield customer


async def awaiting_and_yielding(customer):
    yield customer


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"to": 1, "ordered": True}, "ordered"),
        ({"on_conflict": "discard"}, "discard"),
        ({"on_conflict": "raise"}, "raise"),
        ({"on_retry": "hold"}, "hold"),
        ({"each": 4}, "to=3"),
        ({"each": 0}, "each"),
        ({"each": True}, "each"),
        ({"each": 2, "share_by": None}, "each requires share_by"),
        ({"share_by": "customer"}, "share_by must be a function"),
        ({"share_by": awaiting}, "share_by must return"),
        ({"share_by": yielding}, "share_by must return"),
        ({"share_by": awaiting_and_yielding}, "share_by must return"),
        ({"share_by": lambda customer, region: region}, "share_by function"),
    ],
)
def test_what_cannot_work_is_refused(options, named):
    options = {"to": 3, "share_by": lambda customer: customer, **options}
    with pytest.raises(InvalidTask, match=named):
        limits_concurrency(**options)(task(call_vendor))
    with pytest.raises((InvalidTask, InvalidHandler), match=named):
        subscribe("shares.declared.refused")(limits_concurrency(**options)(new_handler()))


def new_handler():
    def made(event): ...

    made.__qualname__ = "made"
    return made


def test_a_second_limit_is_refused_with_the_form_for_shares():
    with pytest.raises(InvalidTask, match=r"share_by=.*each=2"):
        limits_concurrency(to=2)(plain)
    with pytest.raises((InvalidTask, InvalidHandler), match=r"share_by=.*each=2"):
        limits_concurrency(to=2)(shared_events(subscribe("shares.declared.twice")(new_handler())))


@pytest.mark.parametrize("kind", [TASKS, HANDLERS], ids=["task", "handler"])
@pytest.mark.parametrize(
    ("key", "options", "is_refused"),
    [
        ("vendor", {"share_by": repr, "each": 2}, False),
        ("vendor", {"share_by": repr, "each": 1}, True),
        ("vendor", {"share_by": repr}, True),
        (lambda event: "vendor", {}, True),
        (lambda event: f"vendor-{event.payload['id']}", {}, True),
        ("another", {}, False),
    ],
)
def test_the_limits_of_a_key_must_agree_on_shares(monkeypatch, kind, key, options, is_refused):
    declared = [
        DeclaredLimit(TASKS, "shop.a", Limit(to=3, key="vendor", share_by=str, each=2)),
        DeclaredLimit(TASKS, "shop.b", Limit(to=3, key=lambda id: f"vendor-{id}", share_by=str, each=2)),
        DeclaredLimit(kind, "shop.c", Limit(to=3, key=key, **options)),
    ]
    monkeypatch.setattr(checks, "declared_limits", lambda: declared)
    assert [error.id for error in check_project(None)].count("pgbus.E047") == is_refused
