"""A credential that an error quotes or carries reaches neither an operator nor an error tracker."""

from __future__ import annotations

import io
import json
import logging
import traceback

import pytest
import sentry_sdk
from django.core.exceptions import ValidationError
from django.core.management import call_command
from django.db import connection
from sentry_sdk.tracing_utils import record_sql_queries

from django_pgbus import models, signals
from django_pgbus.runtime.execution.failures import describe
from django_pgbus.tasks.masking import secrets_in
from django_pgbus.tasks.quoted_credentials import without_quoted
from django_pgbus.tasks.scrubbing import MASK, Scrubber
from django_pgbus.testing import run_enqueued
from tests.runtime.execution.error_shapes import SHAPES, caught
from tests.support.sentry import recording_sentry, sent
from tests.tasks import leaky, troubled
from tests.tasks.leaky import KEY, URL

QUOTES = [
    "for url 'https://maps.test/?api_key=$&town=Ulm'",
    "GET /login?next=%2Ffind%3Faccess_token%3D$ failed",
    "redis://:$@cache:6379/0 is away",
    "https://ann:$@git.test",
    "https://$@git.test",
    "host=db password=$ user=ann",
    "Login(user='ann', password='$')",
    "Cannot parse password = '$' in line 3",
    """LINE 1: UPDATE "shop_user" SET "password" = '$' WHERE id = 1""",
    """config['token'] = "$" is refused""",
    "Key (token)=($) already exists.",
    "{'user': 'ann', 'clientSecret': '$'}",
    '{"Authorization":"$"}',
    r"'{\"token\": \"$\"}'",
    "<QueryDict: {'password': ['$']}>",
    "Authorization: Bearer $\r\nHost: maps.test",
    "[(b'x-api-key', b'$')]",
    "Invalid token: $.",
    "Command 'deploy --force --token $ --quiet' returned 1",
]
ORDINARY = [
    "Invalid token: expired",
    "Unexpected token: identifier",
    "Invalid token: Token is expired",
    "password=None, requires_auth=True, max_tokens=12345678, cache_key='user-12345'",
    "user-auth: connection refused",
    "{'x-ratelimit-limit-tokens': '150000', 'tokens': 1500} tokens=1500",
    """JOIN b ON ("a"."token" = "b"."token") WHERE password = %s AND a.secret = b.secret""",
    "assert token == 'expired'",
    "PWD=/srv/shop/current",
    "The option --token requires a value",
    "Unknown fields: ('password', 'password2')",
    "http://maps.test:8000?email=ann@example.com and ssh://git@git.test",
    str(ValidationError({"password": "This field is required."})),
    '  File "shop.py", line 1, in pay\n    post(url, token=settings.TOKEN)\n',
]


@pytest.mark.parametrize("secret", [f"{KEY}-apple", f"{KEY}_{'x' * 3000}"], ids=["short", "long"])
@pytest.mark.parametrize("quote", QUOTES)
def test_only_the_credential_is_masked(quote, secret):
    failure = describe(caught(ValueError(quote.replace("$", secret))))
    assert str(failure.exc_info) == quote.replace("$", MASK)
    assert KEY not in failure.traceback


def test_a_bearer_token_is_masked_without_the_name_of_its_header():
    failure = describe(caught(ValueError(f"Invalid header value: 'Bearer {KEY}0123456789\\n'")))
    assert KEY not in failure.traceback


@pytest.mark.parametrize("tokens", [1500, ["order", "failed"]])
def test_the_tokens_of_a_text_are_not_searched_in_other_texts(tokens):
    scrub = Scrubber(secrets_in({"usage": {"tokens": tokens}, "device_tokens": [KEY]}))
    assert scrub(f"order 1500 failed for {KEY}") == f"order 1500 failed for {MASK}"


@pytest.mark.parametrize("text", ORDINARY)
def test_an_ordinary_error_stays_as_it_is(text):
    error = caught(ValueError(text))
    assert describe(error).exc_info is error


@pytest.mark.parametrize("padding", [0, 400_000])
@pytest.mark.parametrize("shape", ["message", "cause", "note", "group", "circle"])
def test_a_credential_is_masked_in_every_part_of_an_error(shape, padding):
    failure = describe(SHAPES[shape]("a. " * padding + URL))
    assert KEY not in failure.traceback + "".join(traceback.format_exception(failure.exc_info))
    assert "town=Ulm" in failure.traceback


def test_an_attribute_of_a_cause_is_masked():
    assert KEY not in describe(caught(ValueError(f"No luck with {KEY}"), caught(leaky.Refused(KEY)))).traceback


def test_an_attribute_of_a_wrapped_error_is_masked():
    assert KEY not in describe(caught(ValueError(leaky.Refused(KEY)))).traceback


@pytest.mark.parametrize(
    ("carried", "is_masked"), [("true", False), ("include", False), ("hunter2", True), ("swordfish", True)]
)
def test_a_short_word_that_an_error_carries_is_no_secret(carried, is_masked):
    error = ValueError(f"The answer was {carried}.")
    error.headers = {"Access-Control-Allow-Credentials": carried}
    assert str(describe(caught(error)).exc_info) == f"The answer was {MASK if is_masked else carried}."


@pytest.mark.parametrize(
    "unit",
    ["a", "\\", " ", "token:", "token=", "token='", "token',", "://a:", "%3F", "a=b; ", "-", "--a ", "Bearer ", "a = "],
)
def test_a_repetitive_text_is_not_read_again_at_each_position(unit):
    """That would take hours."""
    assert without_quoted(f"token:{unit * 100_000}\n?token={KEY}").endswith(MASK)


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("task", [leaky.geocodes, leaky.geocodes_in_a_step], ids=["task", "workflow"])
def test_a_failed_job_shows_no_credential(task, caplog):
    job = task.enqueue()
    with recording_sentry():
        run_enqueued(raise_failures=False)
        (event,) = sent("event")
    call_command("pgbus", "show", job.id, stdout=(shown := io.StringIO()))
    lines = [logging.Formatter().format(record) for record in caplog.records if record.name != leaky.__name__]
    for text in (shown.getvalue(), "".join(lines), json.dumps(event["exception"]["values"][-1]["value"])):
        assert KEY not in text
        assert "town=Ulm" in text
        assert ("second-page-2" in text) == (task is leaky.geocodes)
    assert KEY not in str(list(models.StoredLog.objects.values()))


def test_an_error_of_the_worker_is_logged_without_credentials(caplog):
    signals.report_error("test", caught(ConnectionError(URL)))
    assert "town=Ulm" in caplog.text
    assert KEY not in caplog.text


@pytest.mark.django_db
@pytest.mark.parametrize(("ignored", "events"), [(ValueError, 0), (Exception, 0), ("ValueError", 0), (KeyError, 1)])
def test_sentry_ignores_a_masked_error_as_it_would_the_original(ignored, events):
    troubled.signs.enqueue(KEY)
    with recording_sentry(ignore_errors=[ignored]):
        run_enqueued(raise_failures=False)
        assert len(sent("event")) == events


@pytest.mark.django_db
def test_sentry_records_a_statement_without_its_values(django_assert_num_queries):
    def record(execute, sql, params, many, context):  # Sentry's Django integration does this, but cannot be removed.
        assert KEY in str(params)
        with record_sql_queries(context["cursor"].cursor, sql, params, "format", executemany=many):
            return execute(sql, params, many, context)

    troubled.signs.enqueue("first")
    with recording_sentry():
        with connection.execute_wrapper(record), django_assert_num_queries(1):
            troubled.signs.enqueue(KEY)
        sentry_sdk.capture_message("Something has failed.")
        breadcrumbs = json.dumps(sent("event")[-1]["breadcrumbs"])
    assert "db.params" in breadcrumbs
    assert KEY not in breadcrumbs
