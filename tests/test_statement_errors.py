"""A database error can quote a row or a parameter. The worker logs the errors of its own statements without them."""

from __future__ import annotations

import traceback

import pytest
from django.db import DatabaseError, connection, transaction

from django_pgbus import signals
from django_pgbus.storage.postgres import Statement

pytestmark = pytest.mark.django_db

KEY = "api-" + "k3y" * 4
# Each statement, with a part of its error that must stay.
FAILING = {
    "row": ("INSERT INTO refusing VALUES (%(key)s::text)", "violates check constraint"),
    "value": ("SELECT (%(key)s::text)::integer", "22P02"),
    "quoted value": ("""SELECT ('a" ' || chr(10) || %(key)s::text)::integer""", "22P02"),
    "statement": ("SELECT %(key)s::text, no_such_column", "python manage.py migrate"),
    "trigger": ("SELECT pg_temp.refuse(%(key)s::text)", "P0001"),
}
SIGNALS = {
    "promotion_failed": {"key": "other"},
    "sweep_failed": {"name": "promotion"},
    "loop_failed": {"part": "completer"},
    "batch_not_finished": {"id": 1},
    "repair_failed": {"worker": "w1", "count": 1},
}


def error_of(sql):
    with connection.cursor() as cursor:
        cursor.execute("CREATE TEMPORARY TABLE refusing (key text CHECK (key = ''))")
        cursor.execute(
            "CREATE FUNCTION pg_temp.refuse(key text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN RAISE 'no %', key; END $$"
        )
    with pytest.raises(DatabaseError) as caught, transaction.atomic():
        Statement(sql=sql).execute(key=KEY)
    assert KEY in str(caught.value)
    return caught.value


@pytest.mark.parametrize("signal", SIGNALS)
@pytest.mark.parametrize("quoted", FAILING)
def test_the_log_names_the_error_without_its_values(signal, quoted, caplog):
    sql, explanation = FAILING[quoted]
    getattr(signals, signal).send(sender=None, exception=error_of(sql), **SIGNALS[signal])
    assert explanation in caplog.text
    assert KEY not in caplog.text


def test_an_error_that_wraps_it_is_logged_without_its_values_and_variables(caplog):
    error = error_of(FAILING["row"][0])
    wrapper = RuntimeError(f"Gave up: {error}")
    wrapper.__context__ = error
    signals.report_error("completer", ExceptionGroup("several", [wrapper]))
    assert "Gave up: new row" in caplog.text
    assert KEY not in caplog.text
    logged = caplog.records[0].exc_info[1].exceptions[0].__context__
    assert KEY not in "".join(traceback.TracebackException.from_exception(logged, capture_locals=True).format())
