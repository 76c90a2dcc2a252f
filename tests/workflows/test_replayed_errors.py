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
from django_pgbus.operations.reporting.job import read_job
from django_pgbus.storage.formats.payload import decode_result
from django_pgbus.workflows.errors import error_from_value, error_to_value, without_details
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


def test_an_error_is_stored_once():
    value = error_to_value(Failure("declined", code=402))

    assert value.keys() == {"classes", "details"}
    assert without_details(value) == {"args": ["declined"], "attributes": {"code": 402}, "classes": value["classes"]}


@pytest.mark.parametrize(
    ("error", "shown"),
    [
        (ValidationError("Not %(n)s", "odd", {"n": 7, "value": SECRET}), "Not 7"),
        (ValidationError({"name": ["Too long"], "password": ["Too short"]}), "Too short"),
        (ValidationError({"api_key": [f"{SECRET} is unknown"]}), "ValidationError"),
        (ExceptionGroup("g", [Failure("declined", reply=Failure(SECRET))]), "declined"),
    ],
    ids=["params", "fields", "secret field", "group"],
)
def test_the_summary_shows_the_message_without_attached_values(error, shown):
    summary = str(without_details(error_to_value(error)))

    assert (shown in summary, SECRET in summary) == (True, False)


STORED_SUMMARIES = [
    (
        FileNotFoundError(2, "No such file", "a"),
        {
            "args": [2, "No such file"],
            "attributes": {"errno": 2, "strerror": "No such file", "filename": "a"},
            "classes": ["builtins:FileNotFoundError"],
        },
    ),
    (
        ValidationError({"a": ["b"]}),
        {"messages": {"a": ["b"]}, "code": None, "classes": ["django.core.exceptions:ValidationError"]},
    ),
    (
        ExceptionGroup("g", [KeyError(1)]),
        {
            "message": "g",
            "group": [{"args": [1], "attributes": {}, "classes": ["builtins:KeyError"]}],
            "classes": ["builtins:ExceptionGroup"],
        },
    ),
]


@pytest.mark.parametrize(("first", "summary"), STORED_SUMMARIES, ids=["attributes", "validation", "group"])
def test_a_stored_summary_is_replayed_and_shown(first, summary):
    error = error_from_value(summary)

    assert (type(error), str(error)) == (type(first), str(first))
    assert without_details(summary) == summary
    assert without_details({**error_to_value(first), **summary}) == summary


def test_a_database_error_keeps_its_diagnostics():
    with pytest.raises(IntegrityError) as raised, transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("CREATE TEMPORARY TABLE seats (id int CONSTRAINT one_seat UNIQUE)")
        cursor.execute("INSERT INTO seats VALUES (1), (1)")
    cause = replayed(raised.value).__cause__
    assert (cause.diag.constraint_name, cause.diag.sqlstate, cause.sqlstate) == ("one_seat", "23505", "23505")
    assert cause.diag.column_name is None


def test_the_summary_of_a_validation_error_has_its_one_message_as_it_is():
    assert without_details(error_to_value(ValidationError("Too late.")))["messages"] == "Too late."
