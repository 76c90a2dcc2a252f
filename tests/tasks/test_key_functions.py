"""A key function gets a task's arguments by name, however the call was spelled, or its declaration is refused."""

from __future__ import annotations

import contextlib
import functools
import inspect
import json
import operator
import random
import traceback
from dataclasses import dataclass
from datetime import UTC, date, datetime
from uuid import UUID

import pytest
import sentry_sdk
from django.db import transaction
from django.views.decorators.debug import sensitive_variables

from django_pgbus import (
    Batch,
    Limit,
    circuit_breaker,
    debounce,
    enqueue_many,
    ensures_uniqueness,
    limits_concurrency,
    limits_rate,
    recurring,
    remote,
    task,
    workflows,
)
from django_pgbus.compat import InvalidTask
from django_pgbus.exceptions import InvalidKey
from django_pgbus.models import Semaphore, UniquenessKey
from django_pgbus.tasks import shared_keys
from django_pgbus.tasks.registry import task_modules, task_rules
from django_pgbus.tasks.task import internal_task
from django_pgbus.testing import fire_schedules, run_enqueued
from tests.schedules.rows import no_schedules_in_code
from tests.support.transports import MEMORY_TRANSPORT

RULES = {
    "unique": ensures_uniqueness,
    "limit": functools.partial(limits_concurrency, to=1),
    "rate": functools.partial(limits_rate, to=1, per=1),
    "debounce": functools.partial(debounce, wait=1),
    "breaker": functools.partial(circuit_breaker, on=OSError),
}


@pytest.fixture(autouse=True)
def fresh_process(monkeypatch):
    monkeypatch.setattr(shared_keys, "_reported_task_pairs", set())
    yield
    for registry in (task_modules, *task_rules.values()):
        registry.pop(f"{__name__}.made", None)


@ensures_uniqueness(key=lambda customer_id: f"customer-{customer_id}", on_conflict="discard")
@task
def sync(order_id, customer_id, full=False): ...


@task(takes_context=True)
@ensures_uniqueness(key=lambda customer_id: f"customer-{customer_id}", on_conflict="discard")
def greet(context, customer_id, language="en"): ...


old_sync = sync


def function(parameters, body="None"):
    namespace = {"__name__": __name__}
    exec(f"def made({parameters}): return {body}", namespace)
    return namespace["made"]


def key_of(key, func, /, *args, **kwargs):
    return Limit(to=1, key=key).key_of(internal_task()(func), args, kwargs)


@dataclass
class Unhashable:
    def __call__(self, customer_id):
        return f"{customer_id}"


@pytest.mark.parametrize("rule", RULES)
@pytest.mark.parametrize(
    ("key", "expected"),
    [
        (lambda: "all", "all"),
        (lambda customer_id: f"{customer_id}", "7"),
        (lambda customer_id, order_id: f"{order_id}-{customer_id}", "1-7"),
        (lambda *, full, customer_id: f"{customer_id}-{full}", "7-False"),
        (lambda order_id, customer_id, full: f"{customer_id}-{full}", "7-False"),
        (lambda order_id, full=None: f"{order_id}-{full}", "1-False"),
        (lambda order, customer: f"{order}-{customer}", "1-7"),
        (lambda pk, *args: f"{pk}", "1"),
        (
            lambda customer_id, *args, **kwargs: f"{customer_id}{args}{kwargs}",
            "7(1, False){'order_id': 1, 'full': False}",
        ),
        (lambda *args, **kwargs: f"{kwargs.get('order_id')}-{args[1]}", "1-7"),
        ("order-{order_id}".format, "order-1"),
        (lambda customer_id, **kwargs: f"{kwargs}", "{'order_id': 1, 'full': False}"),
        (lambda customer_id, *, prefix="c": f"{prefix}{customer_id}", "c7"),
        (functools.partial(lambda prefix, customer_id: f"{prefix}{customer_id}", "c"), "c7"),
        (functools.cache(lambda customer_id: f"{customer_id}"), "7"),
        ("{}-{}".format, "1-7"),
        (Unhashable(), "7"),
    ],
)
def test_every_spelling_of_a_call_gets_the_same_key(rule, key, expected):
    declared = RULES[rule](key=key)(task(function("order_id, customer_id, full=False")))
    for args, kwargs in [
        ([1, 7], {}),
        ([1, 7, False], {}),
        ([1], {"customer_id": 7}),
        ([], {"full": False, "customer_id": 7, "order_id": 1}),
    ]:
        assert getattr(declared, rule).key_of(declared, args, kwargs) == expected


@pytest.mark.parametrize(
    ("key", "func", "args", "kwargs", "expected"),
    [
        ("pk", "order, full=False", [1, True], {}, {"pk": 1}),
        ("pk", "*, order", [], {"order": 1}, {"pk": 1}),
        ("pk, prefix='p'", "order, *, full=False", [1], {"full": True}, {"pk": 1, "prefix": "p"}),
        ("region", "reason, region='eu'", ["import"], {}, {"region": "eu"}),
        ("order, first", "order, *items", [1, 2, 3], {}, {"order": 1, "first": 2}),
        ("order, *items", "order, *items", [1, 2, 3], {}, {"order": 1, "items": (2, 3)}),
        ("region", "order, **options", [1], {"region": "eu"}, {"region": "eu"}),
        ("order, region=None", "order, shop, **options", [1, 2], {}, {"order": 1, "region": None}),
        ("a, /, **options", "a, /, **options", [1], {"a": 2}, {"a": 1, "options": {"a": 2}}),
        ("sizes", "sizes=(1, 2)", [], {}, {"sizes": [1, 2]}),
        ("*args, **kwargs", "a, b=object(), *, c=object()", [1], {}, {"args": (1,), "kwargs": {"a": 1}}),
    ],
)
def test_what_a_key_function_receives(key, func, args, kwargs, expected):
    received = key_of(function(key, "repr(sorted(locals().items()))"), function(func), *args, **kwargs)
    assert received == repr(sorted(expected.items()))


def test_a_built_in_gets_no_defaults():
    assert key_of(str, function("order, full=False"), order=1) == "1"


@pytest.mark.parametrize("rule", RULES)
@pytest.mark.parametrize("key", ["customer", "order, customer_id", "order_id, customer=1", "a, b, c, d", "*, pk"])
def test_a_mismatch_is_refused_with_the_names_to_use(rule, key):
    with pytest.raises(InvalidTask, match="order_id, customer_id, full"):
        RULES[rule](key=function(key))(task(function("order_id, customer_id, full=False")))


def test_remote_refuses_a_mismatch_with_the_names_to_use():
    with pytest.raises(InvalidKey, match="order_id, customer_id, full"):
        remote(sync, to="warehouse", key=lambda customer: customer)


def test_the_context_is_no_argument():
    with pytest.raises(InvalidTask, match="names: order"):
        task(takes_context=True, limit=Limit(to=1, key=function("context, order")))(function("context, order"))


@pytest.mark.parametrize("key", [lambda region: region, lambda order: 1 / 0])
def test_the_frames_of_a_failed_key_show_no_default_that_it_does_not_take(key):
    func = function("order, shop, pin='s3cr3t', **options")
    with pytest.raises(InvalidKey) as raised:
        key_of(key, func, 1, 2)
    shown = traceback.TracebackException.from_exception(raised.value.__cause__, capture_locals=True)
    assert "s3cr3t" not in "".join(shown.format())


def random_parameters(rng, pool):
    names = rng.sample(pool, rng.randint(0, 4))
    count = rng.randint(0, len(names))
    required = rng.randint(0, count)
    parts = names[:required] + [f"{name}={rng.randrange(100)}" for name in names[required:count]]
    if parts and rng.random() < 0.2:
        parts.insert(rng.randint(1, count), "/")
    if rng.random() < 0.3:
        parts.append("*args")
    elif names[count:]:
        parts.append("*")
    parts += [name + rng.choice(["", "=0"]) for name in names[count:]]
    if rng.random() < 0.3:
        parts.append("**kwargs")
    return ", ".join(parts)


@pytest.mark.parametrize("seed", range(3))
def test_a_key_function_gets_what_the_task_gets_under_each_name(seed):
    rng = random.Random(seed)
    compared = 0
    for _ in range(400):
        key = function(random_parameters(rng, "abcd"), "json.dumps(locals())")
        key.__globals__["json"] = json
        func = function(random_parameters(rng, "abcd"), "dict(locals())")
        for _ in range(12):
            args = list(range(100, 100 + rng.randint(0, 4)))
            kwargs = {name: name.upper() for name in rng.sample("abcd", rng.randint(0, 3))}
            try:
                of_task = func(*args, **kwargs)
            except TypeError:
                continue
            names = set(inspect.signature(key).parameters) - {"args", "kwargs"}
            if names <= set(of_task) and not names & set(of_task.get("kwargs", ())):
                of_key = json.loads(key_of(key, func, *args, **kwargs))
                assert {name: of_key[name] for name in names} == {name: of_task[name] for name in names}
                compared += 1
    assert compared > 100


@pytest.mark.django_db
def test_a_drop_for_another_task_is_logged_once(caplog):
    caplog.set_level("WARNING")
    first = sync.enqueue(1, 7)
    sync.enqueue(2, customer_id=7, full=True)
    assert not caplog.messages
    assert greet.enqueue(7, "de").id == first.id
    greet.enqueue(7)
    [line] = caplog.messages
    assert sync.module_path in line
    assert greet.module_path in line
    assert UniquenessKey.objects.get().key == "customer-7"


def test_a_renamed_task_is_not_another_task(caplog):
    shared_keys.report_if_key_is_shared(sync.module_path, 1, f"{__name__}.old_sync")
    assert not caplog.messages


# --- other decorators -----------------------------------------------------------------------------


def with_client(func):
    return functools.wraps(func)(lambda *args, **kwargs: func("client", *args, **kwargs))


def with_declared_client(func):
    wrapper = with_client(func)
    wrapper.__signature__ = inspect.Signature(list(inspect.signature(func).parameters.values())[1:])
    return wrapper


def with_client_by_name(func):
    return functools.wraps(func)(lambda order, currency="EUR": func("client", order, currency))


def in_shop(func):
    return functools.wraps(func)(lambda shop, *args, **kwargs: func(*args, **kwargs))


def in_unnamed_shop(func):
    return functools.wraps(func)(lambda *args: func(*args[1:]))


def with_order_last(func):
    return functools.wraps(func)(lambda order, *args: func(*args, order))


def logged(func):
    return functools.wraps(func)(lambda *args, **kwargs: func(*args, **kwargs))


CHARGE = "client, order, currency='EUR'"


@pytest.mark.parametrize(
    ("decorators", "parameters", "key", "args", "is_refused"),
    [
        ([transaction.atomic], CHARGE, "order", ["client", 7], False),
        ([transaction.atomic(durable=True)], CHARGE, "order", ["client", 7], False),
        ([with_declared_client], CHARGE, "order", [7, "USD"], False),
        ([with_declared_client, transaction.atomic], CHARGE, "order", [7, "USD"], False),
        ([with_client_by_name], CHARGE, "order", [7, "USD"], False),
        ([with_declared_client, logged], CHARGE, "order, *args", [7, "USD"], False),
        ([with_client_by_name, logged], CHARGE, "order", [7, "USD"], False),
        ([with_client], "client, order", "order", [7], False),
        ([with_client], "client, order, currency", "order, *args, **kwargs", [7, "USD"], False),
        ([in_shop], "order, full=False, **options", "shop, order", ["shop", 7], False),
        ([in_unnamed_shop], "order, full=False", "shop, order", ["shop", 7], False),
        ([with_order_last], "shop, order", "order, *args", [7, "shop"], False),
        ([with_order_last, logged], "shop, order", "order, *args", [7, "shop"], False),
        ([logged], "shop, full=False, order=7", "shop, order", ["shop", True], False),
        ([logged], "shop, full=False, *, order=7", "order", ["shop", True], False),
        ([in_shop], "order", "shop, order", ["shop", 7], False),
        ([in_unnamed_shop], "order", "shop, order", ["shop", 7], False),
        ([with_client], "client, order, currency", "order", [7, "USD"], True),
        ([with_client], "client, shop, order", "order, shop", ["shop", 7], True),
        ([with_client], CHARGE, "*, order, **kwargs", [7, "USD"], True),
        ([in_shop], "order, full=False", "order", ["shop", 7], True),
        ([with_declared_client, in_shop], CHARGE, "order", ["shop", 7], True),
    ],
)
def test_under_a_decorator_the_key_is_right_or_refused(decorators, parameters, key, args, is_refused):
    func = function(parameters)
    for decorator in decorators:
        func = decorator(func)
    if is_refused:
        with pytest.raises(InvalidKey, match="as it was written"):
            key_of(function(key, "str(order)"), func, *args)
    else:
        assert key_of(function(key, "str(order)"), func, *args) == "7"


def test_under_a_decorator_a_function_without_parameters_gets_none():
    assert key_of(lambda: "all", with_client(function(CHARGE)), 7) == "all"


def test_swapped_names_are_refused_if_no_call_is_matched_by_name():
    with pytest.raises(InvalidTask, match=r"has \(order, shop\)"):
        task(limit=Limit(to=1, key=function("region, shop, order")))(logged(function("order, shop")))


@pytest.mark.parametrize("rule", RULES)
@pytest.mark.parametrize("decorator", [logged, sensitive_variables("card"), functools.cache])
@pytest.mark.parametrize(
    ("parameters", "key", "expected"),
    [
        ("order_id, customer_id", lambda customer_id: f"{customer_id}", "7"),
        ("order_id, customer_id", lambda customer_id, *args, **kwargs: f"{customer_id}", "7"),
        ("order_id, customer_id", lambda *args, customer_id=None, **kwargs: f"{customer_id}", "7"),
        ("order_id, customer_id", lambda customer_id, *, prefix="c": f"{prefix}{customer_id}", "c7"),
        ("order_id, customer_id, *, full=False", lambda customer_id, full: f"{customer_id}-{full}", "7-False"),
        ("order_id, customer_id, full=False", lambda order_id: f"{order_id}", "1"),
        ("order_id, customer_id, full=False", lambda customer_id, order_id: f"{order_id}-{customer_id}", "1-7"),
        ("order_id, customer_id, full=False", lambda order_id, customer_id, full=None: f"{full}", "False"),
    ],
)
def test_under_a_wrapper_a_call_that_fits_is_matched_by_name(rule, decorator, parameters, key, expected):
    declared = RULES[rule](key=key)(task(logged(decorator(function(parameters)))))
    for args, kwargs in [([1, 7], {}), ([1], {"customer_id": 7}), ([], {"customer_id": 7, "order_id": 1})]:
        assert getattr(declared, rule).key_of(declared, args, kwargs) == expected


@task
@logged
def ship(order, shop): ...


def test_under_a_wrapper_remote_matches_by_name():
    sender = remote(ship, to="warehouse", key=lambda shop: shop)
    assert sender.key([1, 7], {}) == sender.key([], {"shop": 7, "order": 1}) == 7


def test_under_a_wrapper_the_context_is_no_argument():
    func = function("context, order_id, customer_id")
    declared = task(takes_context=True)(functools.wraps(func)(lambda ctx, *args: func(ctx, *args)))
    assert Limit(to=1, key=lambda customer_id: f"{customer_id}").key_of(declared, [1, 7], {}) == "7"


@pytest.mark.parametrize(
    ("key", "args", "kwargs", "expected"),
    [
        (lambda order, *args, **kwargs: f"{order}{args}{kwargs}", [1, 7], {}, "1(7,){}"),
        (lambda order, *args, **kwargs: f"{order}{args}{kwargs}", [1], {"shop": 7}, "1(){'shop': 7}"),
        (lambda *args, **kwargs: f"{args}{kwargs}", [1], {"shop": 7}, "(1,){'shop': 7}"),
        (lambda _, shop: f"{shop}", [1, 7], {}, "7"),
        (lambda *, shop, **kwargs: f"{shop}{kwargs}", [], {"order": 1, "shop": 7}, "7{'order': 1}"),
        (lambda order, shop, tags=(), *args: f"{tags}{args}", [1, 7], {}, "()()"),
        (lambda order, shop, tags=(), client=None: f"{client}", [1, 7], {}, "None"),
    ],
)
def test_under_a_wrapper_a_call_that_is_right_as_written_keeps_its_key(key, args, kwargs, expected):
    assert key_of(key, logged(function("order, shop, tags=(), client=object()")), *args, **kwargs) == expected


@pytest.mark.parametrize("rule", RULES)
@pytest.mark.parametrize("key", ["order", "*, order", "order, *args, **kwargs"])
@pytest.mark.parametrize("parameters", [CHARGE, "client, order, *more", "client=None, order=None"])
@pytest.mark.parametrize("decorators", [[logged], [with_client, transaction.atomic], [transaction.atomic, with_client]])
def test_skipping_a_parameter_that_a_wrapper_may_supply_is_refused(rule, key, parameters, decorators):
    func = function(parameters)
    for decorator in decorators:
        func = decorator(func)
    with pytest.raises(InvalidTask, match=r"skips \(client\).*functions\.made.*name them.*__signature__"):
        RULES[rule](key=function(key))(task(func))


# --- a decorator that repeats the signature of the function that it wraps --------------------------


def traced(decorators, parameters):
    func = function(parameters)
    for decorator in decorators:
        func = decorator(func)
    return sentry_sdk.trace(func)


def with_client_keyword(func):
    return functools.wraps(func)(lambda *args, **kwargs: func(*args, client="client", **kwargs))


class WithClientProxy:
    """Poses as the function that it wraps, as wrapt's wrappers do."""

    def __init__(self, func):
        self.__wrapped__ = func

    @property
    def __class__(self):
        return self.__wrapped__.__class__

    def __getattr__(self, name):
        return getattr(self.__wrapped__, name)

    def __call__(self, *args, **kwargs):
        return self.__wrapped__("client", *args, **kwargs)


def declared_logged(func):
    wrapper = logged(func)
    wrapper.__signature__ = inspect.signature(func).replace()
    return wrapper


@pytest.mark.parametrize(
    ("decorators", "parameters", "key", "args"),
    [
        ([with_client], CHARGE, "order", [7, "USD"]),
        ([with_client], CHARGE, "*, order, **kwargs", [7, "USD"]),
        ([with_client], CHARGE, "currency", [7, "USD"]),
        ([with_client], "client, order=None", "order", [7]),
        ([with_client], "client, order, currency", "order", [7, "USD"]),
        ([with_client], "client, order, *more", "order", [7, 8, 9]),
        ([with_client, transaction.atomic], CHARGE, "order", [7, "USD"]),
        ([with_client, logged], CHARGE, "order", [7, "USD"]),
        ([with_client_by_name], CHARGE, "order", [7, "USD"]),
        ([WithClientProxy], CHARGE, "order", [7, "USD"]),
        ([with_declared_client], "client, shop, order", "order, *args", ["shop", 7]),
        ([in_shop], "order", "order", ["shop", 7]),
    ],
)
def test_under_trace_a_call_whose_arguments_may_shift_is_refused(decorators, parameters, key, args):
    with pytest.raises(InvalidKey, match=r"by keyword.*__signature__"):
        key_of(function(key, "'key'"), traced(decorators, parameters), *args)


@pytest.mark.parametrize(
    ("decorator", "parameters"),
    [(with_client, "client, order, currency"), (with_client, "client, shop, order"), (with_client_by_name, CHARGE)],
)
def test_under_trace_reading_a_shifted_argument_from_kwargs_is_refused(decorator, parameters):
    with pytest.raises(InvalidKey, match="by keyword"):
        key_of(lambda **kwargs: f"{kwargs.get('order')}", traced([decorator], parameters), 7, "USD")


@pytest.mark.parametrize("above", [transaction.atomic, declared_logged])
def test_a_decorator_above_trace_does_not_hide_the_shift(above):
    with pytest.raises(InvalidKey, match="by keyword"):
        key_of(lambda order: f"{order}", above(traced([with_client], CHARGE)), 7, "USD")


@pytest.mark.parametrize("rule", RULES)
def test_under_trace_every_rule_refuses_a_shifted_call_and_takes_keywords(rule):
    declared = RULES[rule](key=lambda order: f"{order}")(task(traced([with_client], CHARGE)))
    with pytest.raises(InvalidKey, match="by keyword"):
        getattr(declared, rule).key_of(declared, [7, "USD"], {})
    assert getattr(declared, rule).key_of(declared, [], {"order": 7, "currency": "USD"}) == "7"


@task
@sentry_sdk.trace
@with_client
def refund(client, order, currency="EUR"): ...


@pytest.mark.django_db
def test_under_trace_a_share_and_a_remote_key_refuse_a_shifted_call(settings):
    settings.PGBUS = {
        "ORIGIN": "shop",
        "BROKERS": {"default": {"TRANSPORT": MEMORY_TRANSPORT}},
        "REMOTES": {"warehouse": {"DATABASES": ["east"]}},
    }
    shared = limits_concurrency(to=2, key="traced-refunds", share_by=lambda order: f"{order}")(task(refund.func))
    with pytest.raises(InvalidKey, match=r"share_by.*by keyword"):
        shared.enqueue(7, "USD")
    with pytest.raises(InvalidKey, match="by keyword"):
        remote(refund, to="warehouse", key=lambda order: order).enqueue(7, "USD")


@pytest.mark.parametrize(
    ("decorators", "parameters", "key", "args", "kwargs"),
    [
        ([], CHARGE, lambda order: f"{order}", ["client", 7], {}),
        ([transaction.atomic], CHARGE, lambda order: f"{order}", ["client", 7], {}),
        ([logged], "shop, order", lambda order: f"{order}", ["shop", 7], {}),
        ([logged], "shop, order, *, full=False", lambda order: f"{order}", ["shop", 7], {}),
        ([logged], "order, full=False", lambda order: f"{order}", [7], {}),
        ([logged], CHARGE, lambda order: f"{order}", ["client", 7, "USD"], {}),
        ([logged], CHARGE, lambda order: f"{order}", ["client", 7], {"currency": "USD"}),
        ([logged], CHARGE, lambda order: f"{order}", ["client"], {"order": 7}),
        ([logged], CHARGE, lambda client, order: f"{order}", ["client", 7], {}),
        ([logged], CHARGE, lambda **kwargs: f"{kwargs.get('order')}", ["client", 7], {}),
        ([logged], "shop, full=False, order=None", lambda order: f"{order}", ["shop"], {"order": 7}),
        ([with_client], CHARGE, lambda first, second: f"{first}", [7, "USD"], {}),
        ([with_client], "client, order", lambda *args, **kwargs: f"{args[0]}", [7], {}),
        ([with_client], "client, shop, order", lambda **kwargs: f"{kwargs['order']}", ["shop"], {"order": 7}),
        ([with_client_keyword], "shop, order, client", lambda **kwargs: f"{sum(kwargs.values())}", [3, 4], {}),
        ([with_client_keyword], "order, client", lambda order, **kwargs: f"{order}", [7], {}),
        ([with_client_keyword], "shop, order, *, client", lambda **kwargs: f"{kwargs['order']}", ["shop", 7], {}),
        ([with_declared_client], CHARGE, lambda order, *args: f"{order}", [7, "USD"], {}),
    ],
)
def test_under_trace_other_calls_keep_their_keys(decorators, parameters, key, args, kwargs):
    assert key_of(key, traced(decorators, parameters), *args, **kwargs) == "7"


def timed(func):
    @functools.wraps(func)
    def wrapper(*args, **kwargs):
        with contextlib.nullcontext(func.__name__):
            return func(*args, **kwargs)

    return wrapper


def with_client_by_assignment(func):
    @functools.wraps(func)
    def wrapper(*args, **kwargs):
        args = ("client", *args)
        return func(*args, **kwargs)

    return wrapper


def with_client_if_missing(func):
    @functools.wraps(func)
    def wrapper(*args, **kwargs):
        return func(*args, **kwargs) if "client" in kwargs else functools.partial(func, "client")(*args, **kwargs)

    return wrapper


def retried(func):
    @functools.wraps(func)
    def wrapper(*args, **kwargs):
        print("Calling", func)
        return operator.call(func, *args, **kwargs)

    return wrapper


def updated(func):
    def wrapper(*args, **kwargs):
        return func(*args, **kwargs)

    return functools.update_wrapper(wrapper, func)


def with_client_first(func):
    @functools.wraps(func)
    def wrapper(*args, **kwargs):
        return func("client", *args, **kwargs)

    return wrapper


@pytest.mark.parametrize("key", [lambda **kwargs: f"{kwargs.get('order')}", lambda client, order: f"{order}"])
def test_under_trace_no_later_argument_is_read_if_the_source_shows_a_supplied_one(key):
    with pytest.raises(InvalidKey, match="by keyword"):
        key_of(key, traced([with_client_first, timed], CHARGE), 7, "USD")


@pytest.mark.parametrize("decorators", [[timed], [retried], [updated], [timed, transaction.atomic, timed]])
def test_under_trace_a_wrapper_that_passes_its_arguments_on_keeps_every_key(decorators):
    assert key_of(lambda order: f"{order}", traced(decorators, CHARGE), "client", 7) == "7"


@pytest.mark.parametrize("decorator", [with_client, with_client_by_assignment, with_client_if_missing])
def test_under_trace_a_timer_does_not_hide_the_shift(decorator):
    with pytest.raises(InvalidKey, match="by keyword"):
        key_of(lambda order: f"{order}", traced([decorator, timed], CHARGE), 7, "USD")


def test_a_declared_signature_above_trace_is_trusted():
    assert key_of(lambda order: f"{order}", with_declared_client(traced([logged], CHARGE)), 7, "USD") == "7"


# --- the suggested key ----------------------------------------------------------------------------


@pytest.mark.parametrize("rule", ["unique", "debounce"])
def test_the_suggested_key_tells_equal_calls_from_others(rule):
    func = function("json, day=None, *more, full=False, **options")
    with pytest.raises(InvalidTask) as raised:
        RULES[rule]()(task(func))
    key = eval(str(raised.value).partition("key=")[2].rstrip("."), {"json": json})

    first = key_of(key, func, [{"a": 1, "b": {"c": 2, "d": 3}}], x=1, y=2)
    assert first == key_of(key, func, y=2, x=1, full=False, json=[{"b": {"d": 3, "c": 2}, "a": 1}])
    others = [
        key_of(key, func, 1),
        key_of(key, func, "1"),
        key_of(key, func, UUID(int=1)),
        key_of(key, func, 1, date(2030, 1, 1)),
        key_of(key, func, 1, None, 2),
        key_of(key, func, 1, full=True),
        key_of(key, func, 1, x=1),
    ]
    assert len(set(others)) == len(others)


# --- every way to enqueue -------------------------------------------------------------------------


@limits_concurrency(to=1, key=lambda customer_id, order_id: f"charge-{order_id}")
@task
def charge(order_id, customer_id):
    return Semaphore.objects.get().key


@task(queue_name="first")
def parent():
    workflows.gather("charges", [(charge, [1, 7])])


@task(queue_name="first")
def first_link():
    return 1


def in_a_batch():
    with Batch():
        charge.enqueue(1, 7)


def by_a_schedule():
    with no_schedules_in_code():
        recurring(every=60, args=[1, 7])(charge)
        fire_schedules(datetime(2030, 1, 1, tzinfo=UTC))


def by_a_job(start):
    start()
    run_enqueued(["first"])


@pytest.mark.django_db
@pytest.mark.parametrize(
    "enqueue",
    [
        pytest.param(lambda: charge.enqueue(1, 7), id="enqueue"),
        pytest.param(lambda: enqueue_many(charge, [([1, 7], {})]), id="enqueue_many"),
        pytest.param(in_a_batch, id="batch"),
        pytest.param(by_a_schedule, id="schedule"),
        pytest.param(lambda: by_a_job(parent.enqueue), id="workflow"),
        pytest.param(lambda: by_a_job(workflows.chain(first_link, (charge, [7])).enqueue), id="chain"),
    ],
)
def test_every_way_to_enqueue_passes_arguments_by_name(enqueue):
    enqueue()
    assert "charge-1" in [result.return_value for result in run_enqueued()]
