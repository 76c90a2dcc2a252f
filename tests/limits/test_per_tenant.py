"""A concurrency limit with `per_tenant=True` gives each tenant its own keys."""

from __future__ import annotations

from contextlib import contextmanager, nullcontext
from unittest import mock

import pytest

from django_pgbus import (
    CircuitBreaker,
    InvalidKey,
    Limit,
    concurrency,
    limits_concurrency,
    publish,
    set_concurrency_limit,
    set_rate_limit,
    subscribe,
    task,
)
from django_pgbus.compat import InvalidTask
from django_pgbus.concurrency import key_shapes, tenants
from django_pgbus.conf import TENANT_MIDDLEWARE
from django_pgbus.events import subscriptions
from django_pgbus.events.declarations import HANDLERS
from django_pgbus.events.handlers import handlers
from django_pgbus.limits import checks
from django_pgbus.limits.overrides.models import LimitOverride
from django_pgbus.models import BlockedExecution, Message, Slot, Subscription
from django_pgbus.tasks.declarations import TASKS
from django_pgbus.tasks.middleware import TenantAware
from django_pgbus.testing import deliver_published, run_enqueued

pytestmark = pytest.mark.django_db(transaction=True)

TENANTS = ["acme", "globex", None]
ran = []


class Tenant(TenantAware):
    name = "tenant"
    selected = None

    def capture(self):
        return Tenant.selected

    @contextmanager
    def wrap(self, context, job):
        with inside(context):
            yield


def inside(tenant):
    return mock.patch.object(Tenant, "selected", tenant)


@pytest.fixture(autouse=True)
def with_tenants(settings):
    settings.PGBUS = {"MIDDLEWARE": [f"{__name__}.Tenant"]}
    ran.clear()


def slots():
    return set(Slot.objects.values_list("key", flat=True))


@limits_concurrency(to=1, key=lambda id: f"own-ledger-{id}", ordered=True, per_tenant=True)
@task(max_attempts=1)
def book(id, *, fails=False):
    if fails:
        raise ValueError
    ran.append(Tenant.selected)


@limits_concurrency(to=1, key=lambda id: f"own-seat-{id}", per_tenant=True)
@task
def seat(id):
    ran.append(slots())


@limits_concurrency(to=1, key=lambda event: f"own-seat-{event.payload['id']}", per_tenant=True)
@subscribe("own.seat")
def on_seat(event):
    ran.append(slots())


@limits_concurrency(to=1, on_conflict="discard", per_tenant=True)
@task
def export(): ...


@limits_concurrency(to=1, key=lambda id: f"common-line-{id}", ordered=True, per_tenant=False)
@task
def dial(id): ...


def test_a_dead_letter_halts_only_the_key_of_its_tenant():
    with inside("acme"):
        book.enqueue(1, fails=True)
    for tenant in TENANTS:
        with inside(tenant):
            book.enqueue(1)
    run_enqueued(raise_failures=False)
    assert ran == ["globex", None]


def test_a_full_key_drops_only_the_jobs_of_its_tenant():
    for tenant in TENANTS * 2:
        with inside(tenant):
            export.enqueue()
    assert Message.objects.count() == 3
    with inside("acme"):
        assert len(concurrency.jobs(export.module_path)) == 1


def test_a_shared_key_has_no_prefix_in_any_call():
    for tenant in TENANTS:
        with inside(tenant):
            dial.enqueue(1)
    assert slots() == {"common-line-1"}
    with inside("globex"):
        set_concurrency_limit("common-line-1", 0)
        set_rate_limit("own-seat-1", 0)
        assert len(concurrency.jobs("common-line-1")) == 1
    assert set(LimitOverride.objects.values_list("key", flat=True)) == {"common-line-1", "own-seat-1"}


@pytest.mark.parametrize("id", [1, "long" * 100], ids=["plain", "hashed"])
@pytest.mark.parametrize(("caller", "prefix"), [("acme", ""), (None, "acme:")])
def test_a_pause_holds_back_one_tenant(caller, prefix, id):
    with inside(caller):
        set_concurrency_limit(f"{prefix}own-ledger-{id}", 0)
    for tenant in TENANTS:
        with inside(tenant):
            book.enqueue(id)
    run_enqueued()
    assert ran == ["globex", None]
    with inside(caller):
        set_concurrency_limit(f"{prefix}own-ledger-{id}", None)
    run_enqueued()
    assert ran == ["globex", None, "acme"]


def test_a_tenant_finds_releases_and_discards_only_its_own_jobs():
    ids = {}
    for tenant in TENANTS:
        with inside(tenant):
            ids[tenant] = [seat.enqueue(1).id for _ in range(2)]
    with inside("acme"):
        assert [job.id for job in concurrency.jobs("own-seat-1")] == ids["acme"]
        assert concurrency.discard_parked("own-seat-1") == 1
        assert concurrency.release("own-seat-1") == 1
    assert {str(job.id) for job in BlockedExecution.objects.all()} == {ids["globex"][1], ids[None][1]}
    assert slots() >= {"globex:own-seat-1", "own-seat-1"}


def test_a_handler_shares_its_tenants_key_with_a_task():
    Subscription.objects.all().delete()
    subscriptions.declare([handlers[f"{__name__}.on_seat"]])
    with inside("acme"):
        publish("own.seat", {"id": 1})
    with inside("globex"):
        deliver_published()
    with inside("acme"):
        seat.enqueue(1)
    run_enqueued()
    assert ran == [{"acme:own-seat-1"}] * 2


def test_an_older_job_gains_the_key_of_its_own_tenant():
    with inside("acme"):
        seat.enqueue(1)
    Slot.objects.all().delete()
    Message.objects.update(constraints=None)  # as if it had been enqueued before the limit was deployed
    with inside("globex"):
        run_enqueued()
    assert ran == [{"acme:own-seat-1"}]


@pytest.fixture
def declare(monkeypatch):
    monkeypatch.setattr(checks, "breakers", {})

    def declare(of_task, of_handler=None):
        declared = [tenants.DeclaredLimit(TASKS, "a.task", of_task)]
        if of_handler:
            declared.append(tenants.DeclaredLimit(HANDLERS, "a.handler", of_handler))
        for module in tenants, checks:
            monkeypatch.setattr(module, "declared_limits", lambda: declared)

    return declare


def account(id):
    return f"account-{id}"


@pytest.mark.parametrize(
    ("own", "shared", "meant"),
    [
        (account, str, "acme:account-1"),
        (str, account, "account-1"),
        (str, "gateway", "acme:account-1"),
        ("export", str, "account-1"),
        ("export", "gateway", "acme:account-1"),
        (str, repr, None),
        (account, lambda id: f"{id}-1", "acme:account-1"),
        (account, lambda id: f"acc{id}", "acme:account-1"),
        (account, account, None),
    ],
)
def test_the_limit_that_gives_a_key_decides_whose_it_is(declare, own, shared, meant):
    declare(Limit(to=1, key=own, per_tenant=True), Limit(to=1, key=shared))
    with inside("acme"), nullcontext() if meant else pytest.raises(InvalidKey):
        set_concurrency_limit("account-1", 0)
    assert [override.key for override in LimitOverride.objects.all()] == ([meant] if meant else [])


@pytest.mark.parametrize(
    ("key", "pattern"),
    [
        (account, "account-{}"),
        (lambda event: f"a-{event.payload['id']}-b-{str(event).join('xy')!r:>3}", "a-{}-b-{}"),
        (lambda id: f"{'-'.join(id)}-a", "{}-a"),
        (lambda id: f"{id}", None),
        (lambda id: f"a-{id}".upper(), None),
        (lambda id: "a-" + id, None),
        (lambda id: f"a-{id}" if id else f"b-{id}", None),
    ],
)
def test_a_pattern_has_only_text_that_every_key_has(key, pattern):
    assert key_shapes.pattern(Limit(to=1, key=key)) == pattern


@pytest.mark.parametrize(
    ("options", "is_refused"),
    [
        ({"key": account, "ordered": True}, True),
        ({"key": account, "on_conflict": "discard"}, True),
        ({"key": account, "on_conflict": "raise"}, True),
        ({"key": account, "ordered": True, "per_tenant": True}, False),
        ({"key": account, "ordered": True, "per_tenant": False}, False),
        ({"key": account}, False),
        ({"key": "gateway", "ordered": True}, True),
        ({"on_conflict": "discard"}, True),
    ],
)
def test_a_limit_that_can_halt_or_drop_must_say_whether_tenants_share_it(declare, settings, options, is_refused):
    settings.PGBUS = {"MIDDLEWARE": [TENANT_MIDDLEWARE]}
    declare(Limit(to=1, **options))
    assert [error.id for error in checks.check_tenants()] == ["pgbus.E045"] * is_refused
    settings.PGBUS = {}
    assert not list(checks.check_tenants())


@pytest.mark.parametrize(
    ("options", "is_refused"),
    [
        ({"key": account}, True),
        ({"key": account, "per_tenant": False}, False),
        ({"key": "gateway"}, False),
        ({}, False),
    ],
)
def test_a_breaker_with_a_key_function_must_say_whether_tenants_share_it(declare, settings, options, is_refused):
    settings.PGBUS = {"MIDDLEWARE": [TENANT_MIDDLEWARE]}
    declare(Limit(to=1))
    checks.breakers["shop.deliver"] = CircuitBreaker(on=OSError, **options)
    assert [error.id for error in checks.check_tenants()] == ["pgbus.E045"] * is_refused


@task(breaker=CircuitBreaker(on=OSError, key=lambda id: f"hook-{id}", after=1, per_tenant=True), max_attempts=1)
def deliver(id):
    if Tenant.selected == "acme":
        raise OSError
    ran.append(Tenant.selected)


def test_one_tenants_open_breaker_parks_no_job_of_another():
    for tenant in ("acme", "acme", "globex", None):
        with inside(tenant):
            deliver.enqueue(1)
    run_enqueued(raise_failures=False)
    assert ran == ["globex", None]
    assert BlockedExecution.objects.filter(key="acme:hook-1").exists()


@pytest.mark.parametrize("per_tenant", [True, False, None])
@pytest.mark.parametrize(
    ("of_task", "of_handler", "is_shared"),
    [
        ("gateway", lambda event: "gateway", True),
        (account, lambda event: f"account-{event.payload['id']}", True),
        (str, str, True),
        (account, lambda event: f"order-{event.payload['id']}", False),
        (None, None, False),
    ],
)
def test_limits_that_share_a_key_must_agree(declare, settings, of_task, of_handler, is_shared, per_tenant):
    settings.PGBUS = {"MIDDLEWARE": [TENANT_MIDDLEWARE]}
    declare(Limit(to=1, key=of_task, per_tenant=True), Limit(to=1, key=of_handler, per_tenant=per_tenant))
    assert len(list(checks.check_shared_by_tenants())) == (is_shared and not per_tenant)


def test_per_tenant_is_true_or_false():
    with pytest.raises(InvalidTask, match="per_tenant"):
        limits_concurrency(to=1, per_tenant="no")(task(account))
