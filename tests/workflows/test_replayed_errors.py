"""A replayed error looks like the first, and using a part of it that was not stored ends the job."""

from __future__ import annotations

import asyncio
import contextlib
import email
import enum
import io
import logging
import re
import threading
import traceback
import urllib.error
from http import HTTPStatus
from unittest import mock

import pytest
from django.core.exceptions import ValidationError
from django.db import IntegrityError, connection, transaction

from django_pgbus import workflows
from django_pgbus.exceptions import WorkflowError
from django_pgbus.formats.payload import decode_result
from django_pgbus.reporting.job import read_job
from django_pgbus.workflows.errors import error_from_value, error_to_value
from django_pgbus.workflows.run import encode_value
from tests.workflows.scripted import effects, error_classes, run_to_end, write_effect

pytestmark = pytest.mark.django_db

SECRET = "Bearer hunter2"


class Reason(enum.Enum):
    FUNDS = 1


class Failure(Exception):
    def __init__(self, *args, **attributes):
        super().__init__(*args)
        vars(self).update(attributes)


class Locked(Failure):
    def __str__(self):
        return f"locked: {self.lock.locked()}"


def replayed(error, **options):
    text = encode_value(error_to_value(error, **options), "result")
    assert "hunter2" not in text
    return error_from_value(decode_result(text))


@pytest.mark.parametrize(
    "value",
    [
        Reason.FUNDS,
        HTTPStatus.GONE,
        re.IGNORECASE | re.DOTALL,
        {"all": [Reason.FUNDS, (1, {2})], Reason.FUNDS: b"\xff", "$": "\0"},
        {"$": "self"},
        {"Error": {"Code": "Throttling"}, "ResponseMetadata": {"HTTPStatusCode": 400}},
        float("inf"),
        Failure,
    ],
    ids=lambda value: type(value).__name__,
)
def test_a_value_keeps_its_type(value):
    error = replayed(Failure(value, detail=value))

    assert (type(error), error.detail, repr(error.detail), error.args) == (Failure, value, repr(value), (value,))


def test_a_requests_error_keeps_its_response():
    requests = pytest.importorskip("requests")
    response = requests.Response()
    response.status_code, response._content, response.raw = 429, b'{"code": "slow"}', io.BytesIO()
    response.headers.update({"Retry-After": "3", "Set-Cookie": SECRET})
    response.request = requests.Request("POST", "https://a.test/", {"X-Own": SECRET}, data=SECRET).prepare()
    with pytest.raises(requests.HTTPError) as first:
        response.raise_for_status()

    error = replayed(first.value)

    again = error.response
    assert (str(error), bool(again), again.status_code) == (str(first.value), False, 429)
    assert (again.json(), again.headers["retry-after"], error.request.method) == ({"code": "slow"}, "3", "POST")
    with pytest.raises(WorkflowError, match=r"HTTPError\.request\.headers"):
        error.request.headers.get("X-Own")


def test_an_httpx_error_keeps_its_response():
    httpx = pytest.importorskip("httpx2")
    request = httpx.Request("GET", "https://a.test/x", headers={"Authorization": SECRET})
    response = httpx.Response(429, headers={"Retry-After": "3", "Set-Cookie": SECRET}, json=[1], request=request)
    with pytest.raises(httpx.HTTPStatusError) as first:
        response.raise_for_status()

    error = replayed(first.value)

    again = error.response
    assert (again.status_code, again.is_client_error, again.json(), again.headers["retry-after"]) == (
        429,
        True,
        [1],
        "3",
    )
    assert str(error.request.url) == "https://a.test/x"
    assert "hunter2" not in repr(again.headers.raw)


def test_a_urllib_error_keeps_its_status_and_headers():
    headers = email.message_from_string(f"Retry-After: 3\nSet-Cookie: {SECRET}\n\n")
    with urllib.error.HTTPError("https://a.test/", 429, "Slow", headers, io.BytesIO(b"body")) as first:
        error = replayed(first)

    assert (str(error), error.status, error.headers["retry-after"]) == (str(first), 429, "3")
    assert "429" in "".join(traceback.format_exception(error))
    with pytest.raises(WorkflowError):
        error.read()


def test_a_validation_error_keeps_its_codes_and_parameters():
    error = replayed(ValidationError({"password": ValidationError("Under %(n)s", code="short", params={"n": 18})}))

    (one,) = error.error_dict["password"]
    assert (one.code, one.params, one.messages) == ("short", {"n": 18}, ["Under 18"])


@pytest.mark.parametrize(
    "first", [asyncio.CancelledError("late"), TimeoutError(), Locked(lock=threading.Lock())], ids=repr
)
def test_the_class_message_and_cause_survive(first):
    first.__cause__ = KeyError("why")

    error = replayed(first)

    assert (isinstance(error, type(first)), str(error), repr(error.__cause__)) == (True, str(first), "KeyError('why')")


def flatten(value):
    return [flatten(one) for one in value]


def test_limits_and_cycles_leave_the_small_attributes():
    loop, deep = [], []
    loop.append(loop)
    for _ in range(200):
        deep = [deep]

    error = replayed(Failure(loop=loop, deep=deep, many=list(range(10**5)), body="x" * 10**7, code=7))

    assert error.code == 7
    for use in (lambda: flatten(error.loop), lambda: len(error.many), lambda: error.body == "x"):
        with pytest.raises(WorkflowError):
            use()


def test_an_error_without_details_does_not_hide_its_attributes():
    with pytest.raises(WorkflowError):
        assert getattr(replayed(Failure(code=7), with_details=False), "code", None) != 7


def failing_then(use):
    def workflow():
        try:
            workflows.step("a", mock.Mock(side_effect=Failure(file=io.StringIO(), rows=iter([]), view={}.keys())))
        except Failure as error:
            workflows.sleep("nap", 60)
            with contextlib.suppress(Exception):
                use(error)
        workflows.step("b", write_effect)

    return run_to_end(workflow)


@pytest.mark.parametrize(
    "use",
    [lambda e: getattr(e.file, "closed", None), lambda e: hasattr(e.file, "read"), lambda e: bool(e.view)],
    ids=["getattr", "hasattr", "bool"],
)
def test_using_an_unstored_value_ends_the_job_even_if_the_error_is_caught(use):
    result = failing_then(use)

    assert (result.status, error_classes(result), effects()) == ("FAILED", [WorkflowError], [])


def test_logging_and_tests_with_a_known_result_do_not_end_the_job():
    seen = []

    def use(error):
        logging.getLogger(__name__).warning("%s %r", error, vars(error), exc_info=error)
        seen.extend([error.file is not None, bool(error.file), isinstance(error.file, io.StringIO)])

    assert (failing_then(use).status, seen) == ("SUCCESSFUL", [True] * 3)


def test_the_admin_shows_only_the_summary():
    step = read_job(int(failing_then(id).id)).steps.steps[0]

    assert ("classes" in step.value, "details" in step.value, "unstored" in str(step.value)) == (True, False, False)


@pytest.mark.parametrize(
    "first",
    [FileNotFoundError(2, "No such file", "a"), ValidationError({"a": ["b"]}), ExceptionGroup("g", [KeyError(1)])],
    ids=lambda error: type(error).__name__,
)
def test_the_summary_that_older_releases_store_and_read_is_enough(first):
    summary = {key: value for key, value in error_to_value(first).items() if key != "details"}

    error = error_from_value(summary)

    assert (type(error), str(error)) == (type(first), str(first))


def test_a_database_error_keeps_its_diagnostics():
    with pytest.raises(IntegrityError) as raised, transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("CREATE TEMPORARY TABLE seats (id int CONSTRAINT one_seat UNIQUE)")
        cursor.execute("INSERT INTO seats VALUES (1), (1)")
    cause = replayed(raised.value).__cause__
    assert (cause.diag.constraint_name, cause.diag.sqlstate, cause.sqlstate) == ("one_seat", "23505", "23505")
    assert cause.diag.column_name is None
