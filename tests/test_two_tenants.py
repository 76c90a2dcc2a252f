"""
Through the public functions that take an id, a key or a payload, tenants share only what the manual calls shared.

`real_site/test_tenants.py` repeats these tests on the real django-tenants.
"""

from __future__ import annotations

import inspect
import re
import runpy
from contextlib import suppress
from datetime import timedelta
from importlib import import_module
from itertools import islice
from uuid import UUID

import pytest
from asgiref.sync import AsyncToSync, async_to_sync
from django.apps import apps
from django.db import connection
from django.test import RequestFactory, TestCase
from django.test.utils import CaptureQueriesContext

import django_pgbus as pgbus
from django_pgbus import Batch, Stream, exceptions, models, task, testing, workflows
from django_pgbus.compat import TaskResultDoesNotExist
from django_pgbus.storage.jobs import operations
from django_pgbus.streams import groups
from django_pgbus.streams.logs_sql import log_table
from django_pgbus.tasks import tenant_ids
from django_pgbus.tasks.registry import task_rules
from django_pgbus.tasks.rules import Rule
from tests.contrib.celery import tasks as celery_tasks
from tests.contrib.celery.app import app as celery_app
from tests.events import sample_handlers
from tests.support import queueing
from tests.support.factories import ConsumerGroupFactory, DeadEntryFactory, WorkerFactory
from tests.support.pages import DOCS, text_of
from tests.support.ranges import empty_registries
from tests.support.stream_rows import a_stream
from tests.support.tenants import MIDDLEWARE, create_tenant, replace_tenant, tenant, two_tenants
from tests.support.transports import MEMORY_TRANSPORT

__all__ = ["two_tenants"]

pytestmark = pytest.mark.django_db

PARAMETER = re.compile(r"(\w+_)?(ids?|key|name|stream|payloads?|args|rows|events|links)")
# These store and find nothing themselves, or work below the tenants, like test helpers and transports.
WITHOUT_TENANT = re.compile(
    r"(testing|embedded|observability|brokers\.transports)\..*|Middleware\..*|Event|Entry|Stream|run_command|tasks.task.PgbusTask.(call|using)"
    r"|workflows.(chain|ignore_previous)|recurring|subscribe|consume|relay|remote|brokers.remote.RemoteTask.using|task"
)
REFUSALS = (TaskResultDoesNotExist, exceptions.BatchDoesNotExist)
EVENT, TOPIC, LEDGER = UUID(int=1), "eventful.once", "ledger"

# A word from the first column of each row of the manual's table.
IDS, UNIQUE, MESSAGES, EVENTS, STEPS = "Job and batch ids", "Uniqueness", "message keys", "event ids", "Step names"
SCHEDULES, LIMITS, OWN_LIMITS, STREAMS, QUEUES = (
    "Schedule names",
    "breaker keys",
    "per_tenant=True",
    "Stream names",
    "Queues",
)
SHARES, RUNS, CELERY, WORKERS = "Shares", "runs of a schedule", "Celery", "Workers"
TABLE = text_of("guides/tenants.md").partition("## Who owns what")[2].partition("\n#")[0]
SCOPES = dict(re.findall(r"^\| ([^|]+) \| ([^|]+) \|", TABLE, re.MULTILINE)[2:])


def public_functions():
    """Return {path: (function, its async version or None)} for those in the API reference that have such a parameter."""
    pages = runpy.run_path(str(DOCS / "generators" / "api_contents.py"))["PAGES"]
    found = {}
    for name in (name for title, page in pages.items() if title != "exceptions" for name in page.names):
        if WITHOUT_TENANT.fullmatch(name.path) and not name.members:
            continue
        module = import_module(name.module)
        value = getattr(module, name.name)
        places = {f"{name.path}.{member}": (value, member) for member in name.members.split()}
        if not inspect.isclass(value) or (name.constructor and name.importable):
            places[name.path] = (module, name.name)
        for path, (owner, attribute) in places.items():
            function = getattr(owner, attribute, None)
            if callable(function) and any(map(PARAMETER.fullmatch, inspect.signature(function).parameters)):
                found[path] = (function, getattr(owner, f"a{attribute}", None))
    return {path: pair for path, pair in found.items() if not WITHOUT_TENANT.fullmatch(path)}


def title_of(row):
    [title] = [title for title in SCOPES if row in title]
    return title


@pytest.fixture(autouse=True)
def with_tenants(two_tenants, settings):
    settings.PGBUS = {
        "MIDDLEWARE": MIDDLEWARE,
        "CELERY_APP": "tests.contrib.celery.app",
        "ORIGIN": "shop",
        "BROKERS": {"default": {"TRANSPORT": MEMORY_TRANSPORT}},
        "REMOTES": {"east": {"DATABASES": ["east"]}},
    }
    with empty_registries():
        yield
    for rules in task_rules.values():
        rules.pop(f"{__name__}.redeclared", None)


@task
def plain(*args):
    pgbus.report_progress(1, 1)
    workflows.step("one", int)


@task(unique=pgbus.Unique(key=lambda: "unique"))
def unique(): ...


@task(limit=pgbus.Limit(to=1, key=lambda: "of all tenants"), rate=pgbus.Rate(to=9, per=1, key=lambda: "of all tenants"))
def limited(): ...


@task(limit=pgbus.Limit(to=1, key=lambda: "of one tenant", per_tenant=True))
def limited_per_tenant(): ...


@task
def receives():
    return workflows.receive("it", key="k")


# The arguments of the functions that only a job can call.
IN_JOB = {
    "step": lambda f: f("one", int),
    "each": lambda f: f("one", models.QueueState.objects.all(), repr),
    "sleep": lambda f: f("one", 60),
    "receive": lambda f: f("one", key="k"),
    "gather": lambda f: f("one", [plain]),
    "on_cancel": lambda f: f("one", plain),
    "withdraw_on_cancel": lambda f: f("one"),
    "restart": lambda f: f(None),
}


@task
def calls(name):
    if name:
        workflows.on_cancel("one" if name == "withdraw_on_cancel" else "first", plain)
        IN_JOB[name](getattr(workflows, name))


@task
async def acalls(name):
    if name:
        await workflows.aon_cancel("one" if name == "withdraw_on_cancel" else "first", plain)
        await IN_JOB[name](getattr(workflows, f"a{name}"))


# --- What the first tenant does. Each function gets the function under test, and returns what the second one knows. ---


def delayed(f):
    return int(plain.using(run_after=timedelta(days=1)).enqueue().id)


def running(f):
    plain.enqueue()
    return queueing.claim_one().id


def dead(f):
    plain.enqueue()
    [id] = queueing.dead_letter(queueing.claim_one())
    return id


def finished(f, what=plain, *args):
    id = what.enqueue(*args).id
    testing.run_enqueued()
    return id


def batch(f):
    with Batch() as created:
        return created.id


def group(f):
    return ConsumerGroupFactory(stream=a_stream(entries=1))


def dead_entry(f):
    return DeadEntryFactory(group=group(f)).pk


def twice(what):
    return lambda f: [what.enqueue(), what.enqueue()]


def scheduled(f):
    pgbus.schedule("report", plain, every=60)
    return models.Schedule.objects.get(name="report").id


def in_batch(f):
    with Batch() as created:
        f(created, plain)


def declared(f, **options):
    """Return a task whose rule is declared with this decorator or class."""
    rule = f(key=lambda: "redeclared", **options)
    global redeclared  # A task must be importable.

    def redeclared(): ...

    redeclared = task(**{rule.option: rule})(redeclared) if inspect.isclass(f) else rule(task(redeclared))
    return redeclared


def keyed_batch(f):
    with f(key="k", on_conflict="discard") as created:
        plain.enqueue()
    return created


# --- Whether a caller meets that work ---


def lets_run(f, key, parked):
    with TestCase.captureOnCommitCallbacks(execute=True):
        f(key, 2)
    return queueing.state(int(parked.id)) == "ready"


def overrides_after(f, *args):
    f(*args)
    return models.LimitOverride.objects.count()


def changes_a_weight(f):
    before = models.LimitOverride.objects.count()
    return overrides_after(f, "model", 7, None) < before


def wakes(f, id):
    f("k")
    testing.run_enqueued()
    return queueing.state(int(id)) == "succeeded"


def drops_its_table(f, group):
    f(group.stream.pk)
    return log_table(group.stream.pk) not in connection.introspection.table_names()


def streams_an_entry(f):
    response = f(RequestFactory().get("/", headers={"Last-Event-ID": "0"}), LEDGER, lambda entry: "rendered")
    return any(b"rendered" in part for part in islice(response, 2))


def follows(f, reference):
    return b"UNKNOWN" not in next(part for part in f(RequestFactory().get("/"), reference) if b"status" in part)


def sees_a_job(f, _):
    return tenant_ids.visible(range(1, queueing.insert(queueing.new_job()).id))


# --- Probes that several functions have ---


def stores(call):
    """Probe a function that takes a payload: its job is the caller's."""
    return [(IDS, call, sees_a_job)]


def keyed(row, **options):
    """Probe the declaration of a rule: the same call has the same stored key."""

    def rules(f, _=None):
        job = operations.find(int(declared(f, **options).enqueue().id))
        operations.cancel([job.id])
        return job.constraints

    def has_same_key(f, first):
        return rules(f) == first

    return [(row, rules, has_same_key)]


def limits(use):
    """Probe a function that takes a concurrency key. `use` gets the function, the key and the two jobs with that key."""
    return [
        (LIMITS, twice(limited), lambda f, jobs: use(f, "of all tenants", jobs)),
        (OWN_LIMITS, twice(limited_per_tenant), lambda f, jobs: use(f, "of one tenant", jobs)),
    ]


def in_job(name):
    return [(STEPS, lambda f: finished(f, acalls if isinstance(f, AsyncToSync) else calls, name), sees_a_job)]


def remote_jobs(call):
    def send(f):
        testing.declare_remotes()
        call(f, pgbus.remote(plain, to="east"))

    return [(STREAMS, send, lambda f, _: testing.enqueued_remotely())]


def schedules(call):
    """Probe a function that takes a schedule's name, which is taken for all tenants, but serves only its owner."""

    def is_refused(f, _):
        try:
            call(f)
        except exceptions.InvalidSchedule:
            return True

    def reaches_it(f, id):
        with suppress(exceptions.InvalidSchedule, exceptions.ScheduleDoesNotExist):
            result = call(f)
            return models.Schedule.objects.filter(id=id).exists() or result is True

    return [(SCHEDULES, scheduled, is_refused), (RUNS, scheduled, reaches_it)]


def publishes(call):
    def is_repeat(f, _=None):
        sample_handlers.declare()
        call(f)
        return not (taken := sample_handlers.pick_up(sample_handlers.claim_event()).taken) or not queueing.complete(
            *taken
        )

    return [(EVENTS, is_repeat, is_repeat)]


# {function: [(row of the manual, what the first tenant does, whether a caller then meets that work)]}
PROBES = {
    "tasks.task.PgbusTask.enqueue": stores(lambda f: f(plain)),
    "enqueue_many": stores(lambda f: f(plain, [((), {})])),
    "PgbusBackend.enqueue": stores(lambda f: f(plain.get_backend(), plain, (), {})),
    "PgbusBackend.enqueue_many": stores(lambda f: f(plain.get_backend(), plain, [((), {})])),
    "PgbusBackend.get_result": [(IDS, finished, lambda f, id: f(plain.get_backend(), id))],
    "cancel": [(IDS, made, lambda f, id: f(id)) for made in (delayed, running)],
    "wait_for_result": [(IDS, finished, lambda f, id: f(id, 0))],
    "get_progress": [(IDS, finished, lambda f, id: f(id))],
    "tasks.lifecycle.discard": [(IDS, delayed, lambda f, id: f([id]).gone != {id})],
    "tasks.lifecycle.redrive": [(IDS, dead, lambda f, id: f([id]).ids)],
    "tasks.lifecycle.discard_dead": [(IDS, dead, lambda f, id: f([id]))],
    "tasks.lifecycle.run_now": [(IDS, delayed, lambda f, id: f([id]).left != {id})],
    "tasks.lifecycle.hand_back_running": [(IDS, running, lambda f, id: f([id]))],
    "live.job_response": [(IDS, delayed, follows), (IDS, lambda f: Batch.get(batch(f)), follows)],
    "Batch": [(UNIQUE, keyed_batch, lambda f, _: keyed_batch(f).refused)],
    "Batch.get": [(IDS, batch, lambda f, id: f(id))],
    "Batch.add": stores(in_batch),
    "pause_queue": [(QUEUES, lambda f: f("mail"), lambda f, _: pgbus.resume_queue("mail"))],
    "resume_queue": [(QUEUES, lambda f: pgbus.pause_queue("mail"), lambda f, _: f("mail"))],
    # Keys
    **dict.fromkeys(["ensures_uniqueness", "Unique"], keyed(UNIQUE)),
    **dict.fromkeys(["debounce", "Debounce"], keyed(UNIQUE, wait=60)),
    **dict.fromkeys(["limits_concurrency", "Limit"], keyed(LIMITS, to=1) + keyed(OWN_LIMITS, to=1, per_tenant=True)),
    **dict.fromkeys(["limits_rate", "Rate"], keyed(LIMITS, to=1, per=1)),
    **dict.fromkeys(
        ["circuit_breaker", "CircuitBreaker"],
        keyed(LIMITS, on=OSError) + keyed(OWN_LIMITS, on=OSError, per_tenant=True),
    ),
    "uniqueness.holder": [(UNIQUE, lambda f: unique.enqueue(), lambda f, _: f("unique"))],
    "uniqueness.keys.discard_lock": [(IDS, lambda f: unique.enqueue(), lambda f, job: f("acme:unique", int(job.id)))],
    "concurrency.jobs": [(IDS, *probe) for _, *probe in limits(lambda f, key, _: f(key))],
    "concurrency.release": limits(lambda f, key, _: f(key)),
    "concurrency.discard_parked": limits(lambda f, key, _: f(key)),
    "set_concurrency_limit": limits(lambda f, key, jobs: lets_run(f, key, jobs[1])),
    "set_share_weight": [(SHARES, lambda f: f("model", 7, 3), lambda f, _: changes_a_weight(f))],
    "set_rate_limit": [
        (LIMITS, lambda f: f("of all tenants", 0), lambda f, _: overrides_after(f, "of all tenants", 0) == 1)
    ],
    # Workflows
    **{f"workflows.{name}": in_job(name) for name in IN_JOB},
    "workflows.send": [
        (MESSAGES, lambda f: finished(f, receives), wakes),
        (EVENTS, lambda f: f("k", id=1), lambda f, _: not f("k", id=1)),
    ],
    "workflows.get_steps": [(IDS, finished, lambda f, id: f(id))],
    "workflows.get_chain": [(IDS, lambda f: workflows.chain(plain, plain).enqueue().id, lambda f, id: f(id))],
    "workflows.Chain.enqueue": stores(lambda f: f(workflows.chain(plain, plain))),
    # Schedules
    "schedule": schedules(lambda f: f("report", plain, every=9)),
    **dict.fromkeys(
        ["unschedule", "pause_schedule", "resume_schedule", "run_schedule"], schedules(lambda f: f("report"))
    ),
    # Events and streams
    "publish": publishes(lambda f: f(TOPIC, event_id=EVENT)),
    "publish_many": publishes(lambda f: f([(TOPIC, None)], event_ids=[EVENT])),
    "Stream.append": [(STREAMS, lambda f: (group(f), f(Stream(LEDGER), 1)), lambda f, _: Stream(LEDGER).read(1))],
    "Stream.append_many": [
        (STREAMS, lambda f: (group(f), f(Stream(LEDGER), [1])), lambda f, _: Stream(LEDGER).read(1))
    ],
    "streams.groups.pause": [(STREAMS, group, lambda f, made: f(LEDGER, made.name))],
    "streams.groups.resume": [
        (STREAMS, lambda f: groups.pause(LEDGER, group(f).name), lambda f, _: f(LEDGER, "totals"))
    ],
    "streams.groups.rewind": [(STREAMS, group, lambda f, made: f(LEDGER, made.name, 0) == 0)],
    "streams.groups.repair": [(STREAMS, group, lambda f, made: f(LEDGER, made.name))],
    "streams.exceptions.redrive": [(STREAMS, dead_entry, lambda f, id: f([id]))],
    "streams.exceptions.discard": [(STREAMS, dead_entry, lambda f, id: f([id]))],
    "streams.logs.drop": [(STREAMS, group, drops_its_table)],
    "live.position": [(STREAMS, lambda f: group(f) and f(LEDGER), lambda f, first: f(LEDGER) == first)],
    "live.stream_response": [(STREAMS, group, lambda f, _: streams_an_entry(f))],
    "brokers.remote.RemoteTask.enqueue": remote_jobs(lambda f, remote: f(remote)),
    "brokers.remote.RemoteTask.enqueue_many": remote_jobs(lambda f, remote: f(remote, [((), {})])),
}
FUNCTIONS = public_functions()
CASES = [
    pytest.param(function, *probe, id=f"{path}-{kind}-{number}")
    for path, functions in FUNCTIONS.items()
    for kind, function in zip(("sync", "async"), functions, strict=True)
    for number, probe in enumerate(PROBES.get(path, ()))
    if function
]
CASES += [  # These rows have no function in the reference.
    pytest.param(None, CELERY, lambda f: celery_app.control.revoke("id"), lambda f, _: is_revoked("id"), id="revoke"),
    pytest.param(None, WORKERS, lambda f: WorkerFactory(), lambda f, _: models.Worker.objects.exists(), id="workers"),
]


def is_revoked(task_id):
    result = celery_tasks.add.apply_async((1, 2), task_id=task_id)
    testing.run_enqueued(raise_failures=False)
    return result.state == "REVOKED"


def test_every_function_has_a_probe():
    assert FUNCTIONS.keys() == PROBES.keys()


def test_every_row_has_a_probe():
    assert {title_of(case.values[1]) for case in CASES} == SCOPES.keys()


def test_every_model_and_rule_has_a_row():
    stored = [model for model in apps.get_models() if model._meta.managed and not model._meta.proxy]
    ours = [one for one in (*stored, *Rule.__subclasses__()) if one.__module__.startswith("django_pgbus.")]
    assert [one.__name__ for one in ours if f"`{one.__name__}`" not in TABLE] == []


def call_in(name, step, function, *args):
    if inspect.iscoroutinefunction(function):
        function = async_to_sync(function)
    with tenant(name), TestCase.captureOnCommitCallbacks(execute=True), suppress(*REFUSALS):
        return step(function, *args)


@pytest.mark.parametrize(("function", "row", "prepare", "meets"), CASES)
def test_tenants_share_only_what_the_manual_calls_shared(function, row, prepare, meets):
    is_shared = SCOPES[title_of(row)] == "Shared"
    known = call_in("acme", prepare, function)
    assert bool(call_in("globex", meets, function, known)) == is_shared
    assert is_shared or call_in("acme", meets, function, known)


# A stored key keeps its text, and a deleted tenant's schedule frees its name. `tenants/` tests what then happens.
@pytest.mark.parametrize(
    ("function", "row", "prepare", "meets"),
    [case for case in CASES if case.values[3].__name__ not in ("has_same_key", "is_refused")],
)
def test_a_new_tenant_inherits_only_what_the_manual_says(function, row, prepare, meets):
    known = call_in("acme", prepare, function)
    replace_tenant("acme")
    assert bool(call_in("acme", meets, function, known)) == (SCOPES[title_of(row)] in ("Shared", "Per schema name"))


@pytest.mark.parametrize(("owner", "caller"), [(None, "acme"), ("acme", None), ("müller", "müller")])
def test_the_public_schema_sees_all_and_is_seen_by_all(owner, caller):
    create_tenant("müller")
    with tenant(owner):
        job, batch_id = plain.enqueue(), batch(None)
    with tenant(caller):
        job.refresh()
        assert Batch.get(batch_id).id == batch_id
        assert pgbus.cancel(job.id)


def test_a_result_does_not_refresh_in_another_tenant():
    with tenant("acme"):
        results = [plain.enqueue(), workflows.chain(plain, plain).enqueue()]
    for result in results:
        with tenant("globex"), pytest.raises(TaskResultDoesNotExist):
            result.refresh()


@task
def reads_its_batch():
    return pgbus.current_batch().progress().total


def test_a_member_finds_its_batch_in_any_tenant():
    with tenant("acme"), Batch(), tenant("globex"):
        reads_its_batch.enqueue()
    assert [result.return_value for result in testing.run_enqueued()] == [1]


def test_a_caller_without_a_tenant_pays_no_statement():
    job, batch_id = plain.enqueue(), batch(None)
    with CaptureQueriesContext(connection) as queries:
        job.refresh()
        pgbus.get_progress(job)
        Batch.get(batch_id)
    assert len([query for query in queries if not query["sql"].startswith("SET search_path")]) == 3
