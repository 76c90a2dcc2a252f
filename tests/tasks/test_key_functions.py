"""A key function names only the arguments that it needs, and mistakes with rules and keys are reported."""

from __future__ import annotations

import functools
import inspect
import random
import re
import sys
from weakref import WeakSet

import pytest
from django.core.checks import run_checks
from django.db import transaction

from django_pgbus import (
    Limit,
    circuit_breaker,
    debounce,
    ensures_uniqueness,
    limits_concurrency,
    limits_rate,
    task,
)
from django_pgbus.exceptions import InvalidKey
from django_pgbus.models import UniquenessKey
from django_pgbus.tasks import checks, key_arguments, key_mistakes, lookup, shared_keys, unused_rules
from django_pgbus.tasks.task import changed, internal_task
from django_pgbus.worker import stages


@pytest.fixture(autouse=True)
def fresh_process(monkeypatch):
    monkeypatch.setattr(unused_rules, "_unused", WeakSet())
    monkeypatch.setattr(shared_keys, "_reported_task_pairs", set())
    monkeypatch.setattr(lookup, "_is_worker", False)
    monkeypatch.setattr(checks, "task_modules", {sync.module_path: __name__})


@ensures_uniqueness(key=lambda customer_id: f"customer-{customer_id}", on_conflict="discard")
@task
def sync(order_id, customer_id, full=False): ...


@task(takes_context=True)
@ensures_uniqueness(key=lambda customer_id: f"customer-{customer_id}", on_conflict="discard")
def greet(context, customer_id, language="en"): ...


old_sync = sync


def function(parameters, body="None"):
    return eval(f"lambda {parameters}: {body}", {"__name__": __name__})


def key_of(key, func, /, *args, **kwargs):
    return Limit(to=1, key=key).key_of(internal_task()(func), args, kwargs)


def warnings(id):
    return [f"{one.msg} {one.hint}" for one in run_checks() if one.id == id]


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        (lambda: "all", "all"),
        (lambda customer_id: f"{customer_id}", "7"),
        (lambda *, full, customer_id: f"{customer_id}-{full}", "7-False"),
        (lambda order_id, customer_id, full: f"{customer_id}-{full}", "7-False"),
        (lambda order, customer: f"{order}-{customer}", "1-7"),
        (lambda *args: f"{args[1]}", "7"),
        (lambda **kwargs: f"{kwargs['customer_id']}", "7"),
        (functools.cache(lambda customer_id: f"{customer_id}"), "7"),
    ],
)
def test_every_spelling_of_a_call_gets_the_same_key(key, expected):
    assert key_of(key, sync.func, 1, 7) == expected
    assert key_of(key, sync.func, 1, 7, False) == expected
    assert key_of(key, sync.func, 1, customer_id=7) == expected
    assert key_of(key, sync.func, full=False, customer_id=7, order_id=1) == expected


def test_a_default_arrives_as_a_passed_value_would():
    assert key_of(lambda sizes: f"{sizes}", lambda sizes=(1, 2), unstorable=object: None) == "[1, 2]"


def test_an_argument_that_the_function_does_not_name_does_not_change_its_defaults():
    key = function("a, full=None", "f'{a}-{full}'")
    func = function("a, full=False, extra=0")
    assert key_of(key, func, 1) == key_of(key, func, 1, extra=1)


@pytest.mark.parametrize(
    ("key", "func", "is_reported"),
    [
        ("a, full=None", "a, full=False", True),
        ("a, full=False", "a, full=False", False),
        ("customer", "order_id, customer_id=1", True),
        ("customer", "order_id, customer_id, **more", True),
        ("pk", "order_id, customer_id=1", False),
    ],
)
def test_other_defaults_and_misspellings_are_reported(key, func, is_reported):
    problem = key_mistakes.problem(inspect.signature(function(key)), inspect.signature(function(func)))
    assert bool(problem) is is_reported


def test_a_misspelled_name_does_not_get_the_first_argument():
    with pytest.raises(InvalidKey):
        key_of(lambda customer: f"{customer}", sync.func, 1, 7)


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


def random_calls(seed):
    """Yield a key function that shows all that it receives, a task's function, and a valid call of the latter."""
    rng = random.Random(seed)
    for _ in range(400):
        key = function(random_parameters(rng, "abcde"), "repr(locals())")
        func = function(random_parameters(rng, "abcd"), "dict(locals())")
        for _ in range(12):
            args = list(range(100, 100 + rng.randint(0, 4)))
            kwargs = {name: name.upper() for name in rng.sample("abcd", rng.randint(0, 3))}
            try:
                func(*args, **kwargs)
                inspect.signature(func).bind(*args, **kwargs)
            except TypeError:
                continue
            yield key, func, args, kwargs


@pytest.mark.parametrize("seed", range(3))
def test_no_key_of_0_5_0_changes(seed):
    compared = 0
    for key, func, args, kwargs in random_calls(seed):
        try:
            released = key(*args, **kwargs)  # how 0.5.0 computes a key
        except TypeError:
            continue
        assert key_of(key, func, *args, **kwargs) == released
        compared += 1
    assert compared > 100


def test_the_suggested_lambda_gets_the_arguments_that_it_names():
    for key, func, args, kwargs in random_calls(0):
        received = func(*args, **kwargs)
        if received.get("args") or received.get("kwargs"):
            continue
        suggested = key_mistakes.suggestion(inspect.signature(key), inspect.signature(func))
        fixed = function(suggested.removeprefix("lambda"), "dict(locals())")
        assert key_arguments.call(fixed, internal_task()(func), args, kwargs).items() <= received.items()


@pytest.mark.parametrize(
    ("parameters", "remedy"),
    [
        ("customer_id", None),
        ("order, customer", None),
        ("order_id, *args, **kwargs", None),
        ("customer_id, *args", "lambda customer_id:"),
        ("customer_id, full", "lambda *, customer_id, full:"),
        ("customer_id, order_id", "lambda order_id, customer_id:"),
        ("customer", "lambda order_id, customer_id, full:"),
    ],
)
def test_check_gives_the_right_lambda(monkeypatch, parameters, remedy):
    monkeypatch.setattr(sys.modules[__name__], "sync", changed(sync, limit=Limit(to=1, key=function(parameters))))
    assert [remedy in text for text in warnings("pgbus.W039")] == ([True] if remedy else [])


@pytest.mark.parametrize(
    "decorator",
    [
        limits_concurrency(to=1),
        limits_rate(to=1, per=1),
        ensures_uniqueness(),
        debounce(wait=1),
        circuit_breaker(on=OSError),
    ],
)
def test_check_names_a_rule_that_no_task_uses(decorator):
    @decorator
    def handler(): ...

    [text] = warnings("pgbus.W038")
    assert handler.__qualname__ in text


def test_a_rule_below_a_wrapper_and_task_is_used():
    inner = ensures_uniqueness()(function(""))
    task(functools.wraps(inner)(function("")))
    assert not warnings("pgbus.W038")


@pytest.mark.parametrize("silenced", [[], ["pgbus.W038"]])
def test_a_starting_worker_logs_an_unused_rule(caplog, monkeypatch, settings, silenced):
    @limits_concurrency(to=1)
    def handler(): ...

    settings.SILENCED_SYSTEM_CHECKS = silenced
    monkeypatch.setattr(stages.Current, "entered", set())
    stages.enter(stages.READY, "worker")
    assert (handler.__qualname__ in caplog.text) == (not silenced)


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
    shared_keys.report_drop(sync.module_path, 1, f"{__name__}.old_sync")
    assert not caplog.messages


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


def logged(func):
    return functools.wraps(func)(lambda *args, **kwargs: func(*args, **kwargs))


def check_key(monkeypatch, key, func):
    monkeypatch.setitem(globals(), "sync", changed(internal_task()(func), limit=Limit(to=1, key=key)))
    return [one.hint for one in checks.check_rules() if one.id == "pgbus.W039"]


CHARGE = "client, order, currency='EUR'"


@pytest.mark.parametrize(
    ("decorators", "parameters", "key", "is_reported"),
    [
        ([with_client], CHARGE, "order", True),
        ([with_client], CHARGE, "*, order", True),
        ([with_client], CHARGE, "order, currency", True),
        ([with_client], CHARGE, "order, currency='EUR'", False),
        ([with_client, transaction.atomic], CHARGE, "order", True),
        ([transaction.atomic, with_client], CHARGE, "order", True),
        ([transaction.atomic], CHARGE, "order", False),
        ([transaction.atomic(durable=True)], CHARGE, "order", False),
        ([with_declared_client], CHARGE, "order", False),
        ([with_declared_client, in_shop], CHARGE, "order", True),
        ([with_client_by_name], CHARGE, "order", True),
        ([in_shop], "order", "shop, order", False),
        ([in_shop], "order, full=False", "order", True),
        ([in_unnamed_shop], "order", "shop, order", False),
        ([logged], "order", "order", False),
        ([logged], "order", "pk", False),
        ([logged], "order", "", False),
        ([logged], "order, *, shop", "*, shop", False),
        ([logged], "order, shop", "shop, order", True),
    ],
)
def test_check_reports_a_guess_under_a_decorator(monkeypatch, decorators, parameters, key, is_reported):
    func = function(parameters)
    for decorator in decorators:
        func = decorator(func)
    assert bool(check_key(monkeypatch, function(key), func)) is is_reported


@pytest.mark.parametrize(
    ("decorator", "choice", "args"),
    [
        (logged, 0, ["client", 7, "USD"]),
        (with_client, 1, [7, "USD"]),
        (with_client_by_name, 0, [7, "USD"]),
        (in_shop, 0, ["shop", "client", 7]),
    ],
)
def test_the_remedy_for_a_guess_gives_the_right_key_and_no_warning(monkeypatch, decorator, choice, args):
    func = decorator(function(CHARGE))
    [hint] = check_key(monkeypatch, function("order"), func)
    key = function(re.findall(r"lambda (.*?):", hint)[choice], "str(order)")
    assert key_of(key, func, *args) == "7"
    assert not check_key(monkeypatch, key, func)


def key_without_force(order, force=None):
    return f"force-{order}"


@pytest.mark.parametrize("decorator", [transaction.atomic, logged])
@pytest.mark.parametrize(
    ("key", "is_reported"),
    [
        (key_without_force, False),
        (lambda order, force=None: f"{order}", False),
        (lambda order, force=None: f"{order}-{force}", True),
        (lambda order, force=None: "{order}-{force}".format(**locals()), True),
        (function("order, force=None", "str(force)"), True),  # It has no source.
    ],
)
def test_another_default_is_reported_only_if_it_may_be_used(monkeypatch, decorator, key, is_reported):
    assert bool(check_key(monkeypatch, key, decorator(function("order, force=False")))) is is_reported
