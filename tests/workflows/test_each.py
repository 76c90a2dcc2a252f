"""`each()` passes every row once, whatever happens between its chunks."""

from __future__ import annotations

import asyncio
import threading
import uuid
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from unittest import mock

import pytest
from django.contrib.auth.models import User
from django.db import connection, models
from django.db.models.functions import Concat, RowNumber
from django.test.utils import isolate_apps

from django_pgbus import get_progress, workflows
from django_pgbus.exceptions import WorkflowError
from django_pgbus.storage.queues.message import current_job
from django_pgbus.tasks import lifecycle
from django_pgbus.testing import run_enqueued
from tests.support.factories import CustomerFactory, OrderFactory, UserFactory
from tests.workflows.scripted import ascripted, error_classes, run_to_end, running, scripted

pytestmark = pytest.mark.django_db


@pytest.fixture
def users():
    return UserFactory.create_batch(5, last_name="")


def mark(rows):
    User.objects.filter(pk__in=[row.pk for row in rows]).update(last_name=Concat("last_name", models.Value("x")))


def marks():
    return list(User.objects.order_by("pk").values_list("last_name", flat=True))


def run_each(queryset, func, **options):
    return run_to_end(lambda: workflows.each("rows", queryset, func, size=2, **options))


@pytest.mark.parametrize(("each", "task"), [(workflows.each, scripted), (workflows.aeach, ascripted)])
@pytest.mark.parametrize(
    ("atomic", "expected"), [(True, ["x", "x", "x", "x", "x"]), (False, ["x", "x", "xx", "xx", "x"])]
)
def test_a_retry_continues_at_the_failed_chunk_with_a_new_size(users, each, task, atomic, expected):
    sizes, progress = iter([2, 1]), []

    def fill(rows):
        mark(rows)
        report = current_job.get().progress
        progress.append((report.done, report.total))
        if len(progress) == 2:
            raise OSError

    result = run_to_end(lambda: each("rows", User.objects.all(), fill, size=next(sizes), atomic=atomic), task)

    assert (result.return_value, marks()) == (5, expected)
    assert progress == [(0, 5), (2, 5), (2, 5), (3, 5), (4, 5)]


@pytest.mark.parametrize(
    "fill",
    [mark, list.clear, lambda rows: [row.delete() for row in rows], lambda rows: UserFactory(last_name="")],
    ids=["leave the filter", "empty the list", "delete", "insert"],
)
def test_the_function_may_change_the_rows(users, fill):
    seen = []

    result = run_each(User.objects.filter(last_name=""), lambda rows: (seen.extend(r.pk for r in rows), fill(rows)))

    assert (result.return_value, seen) == (5, [user.pk for user in users])


def test_the_loop_completes_if_the_remaining_rows_vanish(users):
    fill = mock.Mock(side_effect=lambda rows: User.objects.all().delete())

    result = run_each(User.objects.all(), fill)

    assert (result.return_value, fill.call_count, get_progress(result).percent) == (2, 1, 100)


def test_no_rows_mean_no_call():
    assert run_each(User.objects.all(), pytest.fail).return_value == 0


def test_a_row_that_a_join_repeats_is_passed_once():
    customers, seen = CustomerFactory.create_batch(2), []
    orders = [OrderFactory(customer=customer) for customer in customers * 3]
    relation = orders[0]._meta.get_field("customer").related_query_name()

    result = run_each(type(customers[0]).objects.filter(**{f"{relation}__in": orders}), seen.extend)

    assert (result.return_value, seen) == (2, customers)


def test_rows_can_be_locked_and_prefetched(users):
    queryset = User.objects.select_for_update(of=["self"]).prefetch_related("groups").only("username")

    assert run_each(queryset, mark, atomic=True).return_value == 5


def test_rows_are_not_read_from_a_replica(users, settings):
    class Router:
        def db_for_read(self, model, **hints):
            return "lagging" if model is User else None

    settings.DATABASE_ROUTERS = [Router()]

    assert run_each(User.objects.all(), mark).return_value == 5


@pytest.mark.parametrize("is_composite", [False, True])
@pytest.mark.parametrize(
    ("field", "value"),
    [
        (models.UUIDField, lambda n: uuid.UUID(int=n)),
        (models.TextField, lambda n: "ü" * n),
        (models.BinaryField, lambda n: bytes([255, n])),
        (models.DateTimeField, lambda n: datetime(2030, 1, 1, tzinfo=UTC) + timedelta(microseconds=n)),
        (lambda **options: models.DecimalField(max_digits=5, decimal_places=2, **options), lambda n: Decimal(n) / 10),
    ],
)
def test_keys_keep_their_type(field, value, is_composite):
    with isolate_apps("django_pgbus"):

        class Keyed(models.Model):  # noqa: DJ008
            key = field(primary_key=not is_composite)
            part = models.IntegerField()
            if is_composite:
                pk = models.CompositePrimaryKey("part", "key")

            class Meta:
                app_label = "django_pgbus"
                ordering = ["-key"]

    with connection.schema_editor() as editor:
        editor.create_model(Keyed)
    rows = Keyed.objects.bulk_create(Keyed(part=n // 3, key=value(n % 3 if is_composite else n)) for n in range(6))
    fill = mock.Mock(side_effect=[None, OSError, None, None])

    assert run_each(Keyed.objects.all(), fill).return_value == 6
    assert [call.args[0] for call in fill.call_args_list] == [rows[:2], rows[2:4], rows[2:4], rows[4:]]


def test_too_many_rows_are_refused_before_any_work_and_a_larger_size_helps(users, settings):
    settings.PGBUS = {"MAX_WORKFLOW_STEPS": 3}

    result = run_each(User.objects.all(), mark)
    assert (error_classes(result), marks()) == ([WorkflowError], [""] * 5)

    lifecycle.redrive([int(result.id)])
    with running(lambda: workflows.each("rows", User.objects.all(), mark, size=3)):
        run_enqueued()
    assert marks() == ["x"] * 5


def test_an_async_function_is_awaited(users):
    fill = mock.AsyncMock()

    result = run_to_end(lambda: workflows.aeach("rows", User.objects.all(), fill, size=3), ascripted)

    assert (result.return_value, fill.await_args_list) == (5, [mock.call(users[:3]), mock.call(users[3:])])


def test_an_asyncio_timeout_ends_the_loop_after_the_running_chunk(users):
    async def workflow():
        loop, has_expired = asyncio.get_running_loop(), threading.Event()

        def expire():
            timeout.reschedule(0)
            loop.call_soon(has_expired.set)

        def fill(rows):
            loop.call_soon_threadsafe(expire)
            has_expired.wait()
            mark(rows)

        with pytest.raises(TimeoutError):
            async with asyncio.timeout(None) as timeout:
                await workflows.aeach("rows", User.objects.all(), fill, size=2)

    result = run_to_end(workflow, ascripted)

    assert (error_classes(result), marks()) == ([], ["x", "x", "", "", ""])


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (lambda rows: workflows.each("a", rows[:3], mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.order_by("email"), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.order_by("-pk"), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.order_by(models.F("id").desc()), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.reverse(), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.values(), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.values_list("pk"), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.union(rows), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.distinct("email"), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.annotate(n=models.Window(RowNumber())), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows.select_for_update(), mark), WorkflowError),
        (lambda rows: workflows.each("a", rows, asyncio.sleep), WorkflowError),
        (lambda rows: workflows.each("a", [], mark), TypeError),
        (lambda rows: workflows.each("a", rows, None), TypeError),
        (lambda rows: workflows.each("a", rows, mark, size=1.5), TypeError),
        (lambda rows: workflows.each("a", rows, mark, size=0), ValueError),
        (lambda rows: workflows.each("a" * 241, rows, mark), ValueError),
    ],
)
def test_bad_input_is_refused_without_a_query(call, error, django_assert_num_queries):
    def workflow():
        with django_assert_num_queries(0), pytest.raises(error):
            call(User.objects.all())

    assert run_to_end(workflow).status == "SUCCESSFUL"


@pytest.mark.django_db(databases=["default", "other"])
def test_an_atomic_chunk_may_read_another_database_but_not_write_to_it():
    others = User.objects.using("other")
    others.bulk_create([UserFactory.build()])

    assert run_each(others, len, atomic=True).return_value == 1
    assert error_classes(run_each(others, lambda rows: rows[0].save(), atomic=True)) == [WorkflowError]


@pytest.mark.parametrize("ordering", [["pk"], ["id", "-email"], [models.F("pk").asc()]])
def test_an_ordering_by_the_primary_key_is_accepted(users, ordering):
    run_each(User.objects.order_by(*ordering), mark)
    assert marks() == ["x"] * 5
