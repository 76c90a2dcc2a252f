"""A failure can always be stored: masked, escaped and shortened."""

from __future__ import annotations

import json
import traceback
import tracemalloc
import uuid
from urllib.parse import quote

import pytest
from django.db import connection

from django_pgbus.runtime.execution.failures import MAX_TRACEBACK_BYTES, describe
from django_pgbus.storage.postgres import values
from django_pgbus.tasks import scrubbing
from django_pgbus.tasks.masking import MASK, without
from django_pgbus.testing import run_enqueued
from tests.runtime.execution.error_shapes import SHAPES, caught
from tests.support.queueing import COMMITTED
from tests.support.sessions import connected, execute
from tests.tasks import troubled

SECRET = "\n".join(f"secret-{number}" for number in range(3000))


@pytest.mark.parametrize("shape", SHAPES)
def test_a_long_failure_keeps_its_frames_and_the_start_of_its_message(shape):
    text = describe(SHAPES[shape]("€\x00\ud800" * 10_000)).traceback
    assert len(text.encode()) <= MAX_TRACEBACK_BYTES
    assert "in caught" in text
    assert ": start" in text
    assert "\x00" not in text


@pytest.mark.parametrize("shape", SHAPES)
def test_a_long_secret_is_masked_before_anything_is_cut(shape):
    error = SHAPES[shape](SECRET)
    described = describe(error, scrub=lambda text: without(text, [SECRET]))
    for text in (described.traceback, "".join(traceback.format_exception(described.exc_info))):
        assert "secret-" not in text
        assert "in caught" in text
        assert f"{type(error).__name__}: start" in text


@pytest.mark.parametrize("shape", ["message", "cause", "note"])
def test_a_huge_message_is_neither_formatted_nor_logged_whole(shape):
    error = SHAPES[shape]("line\n" * 1_000_000)
    tracemalloc.start()
    try:
        failure = describe(error)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 15_000_000
    assert "in caught" in failure.traceback
    assert len("".join(traceback.format_exception(failure.exc_info))) < MAX_TRACEBACK_BYTES


def test_error_trackers_get_the_original_of_an_error_that_quotes_a_whole_page():
    error = caught(ValueError("<p>Bad gateway</p>" * 20_000))
    assert describe(error).exc_info is error


def test_the_words_around_a_huge_secret_are_kept():
    document = "".join(uuid.uuid4().hex for _ in range(5000))
    error = caught(ValueError(f"Cannot parse {document}: bad header"))
    text = describe(error, scrub=scrubbing.Scrubber([document])).traceback
    assert f"ValueError: Cannot parse {MASK} ... {MASK}: bad header" in text


def test_only_the_ends_of_a_huge_message_are_masked():
    lengths = []

    def scrub(text):
        lengths.append(len(text))
        return without(text, ["hunter2"])

    text = describe(caught(ValueError(f"start hunter2 {'. ' * 500_000} hunter2 end")), scrub=scrub).traceback
    assert f"start {MASK}" in text
    assert f"{MASK} end" in text
    assert sum(lengths) < 150_000


@pytest.mark.parametrize("written", [str, quote, lambda secret: secret.encode().hex()])
@pytest.mark.parametrize("share", [0.2, 0.5, 0.8])
def test_a_secret_at_the_cut_of_a_huge_message_shows_no_part(monkeypatch, written, share):
    monkeypatch.setattr(scrubbing, "_EXCERPT_LENGTH", 3000)
    secret = "ÿ€" * 15
    quoted = written(secret)
    # The filler is a secret too. Its mask is short, so the text next to the cut would be among what is stored.
    filler = "x" * (3000 - int(len(quoted) * share) - 1)
    error = caught(ValueError(f"{filler} {quoted} {'.' * 5000} {quoted} {filler}"))
    text = describe(error, scrub=scrubbing.Scrubber([secret, filler])).traceback
    assert "ValueError" in text
    assert written("ÿ") not in text


def test_a_deep_stack_keeps_its_innermost_frame():
    def ping():
        pong()

    def pong():
        ping()

    with pytest.raises(RecursionError) as raised:
        ping()
    text = describe(raised.value).traceback
    assert len(text.encode()) <= MAX_TRACEBACK_BYTES
    assert text.splitlines()[-1].startswith("RecursionError")


@pytest.mark.django_db
def test_a_job_stores_and_logs_no_part_of_a_long_secret(caplog):
    result = troubled.signs.enqueue(SECRET)
    troubled.backs_off_badly.enqueue(SECRET)
    run_enqueued(raise_failures=False)
    result.refresh()
    assert f"cannot sign {MASK} today" in result.errors[0].traceback
    assert "in signs" in result.errors[0].traceback
    assert "in quotes_the_token" in caplog.text
    assert "secret-" not in caplog.text


@COMMITTED
@pytest.mark.parametrize(("name", "kept"), [("LATIN1", "ü \\u20ac"), ("SQL_ASCII", "\\xfc \\u20ac")])
def test_a_database_in_another_encoding_accepts_any_failure(name, kept, monkeypatch):
    monkeypatch.setattr(values, "_encoding_by_alias", {})
    database = f"test_{uuid.uuid4().hex}"
    execute(f"CREATE DATABASE {database} ENCODING '{name}' LOCALE 'C' TEMPLATE template0")
    try:
        with connected(NAME=database), connection.cursor() as cursor:
            described = describe(caught(type("Ошибка", (Exception,), {})("ü € \x00 \ud800 🙂")))
            entry = json.dumps({"exception": described.path, "traceback": described.traceback})
            cursor.execute("SELECT %s::jsonb->>'traceback', %s::text", [entry, described.traceback])
            assert cursor.fetchone() == (described.traceback, described.traceback)
    finally:
        execute(f"DROP DATABASE {database} WITH (FORCE)")
    assert kept in described.traceback
