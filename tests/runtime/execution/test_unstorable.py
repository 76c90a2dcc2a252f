"""Finished work is not repeated because its outcome cannot be stored."""

from __future__ import annotations

import pytest

from django_pgbus.compat import TaskResultStatus
from django_pgbus.models import DeadLetter, QueueState
from django_pgbus.storage.postgres import values
from django_pgbus.testing import run_enqueued
from tests.support.queueing import COMMITTED
from tests.support.running import run_burst
from tests.support.sessions import execute
from tests.tasks import troubled
from tests.tasks.troubled import VALUES, areturns, commits, ran, returns

pytestmark = COMMITTED


@pytest.fixture(autouse=True)
def _retries_at_once(settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "BACKOFF_BASE": 0}
    ran.clear()


def assert_failed_once(result):
    result.refresh()
    assert (result.status, result.attempts) == (TaskResultStatus.FAILED, 1), result.args
    (error,) = result.errors
    assert error.exception_class_path.startswith("django_pgbus.exceptions.InvalidPayload")
    assert DeadLetter.objects.get(pk=result.id).reason == "gave_up"


def test_a_result_that_cannot_be_encoded_fails_the_job_once():
    results = [task.enqueue(kind) for task in (returns, areturns, commits) for kind in VALUES]
    run_burst()
    assert sorted(ran) == sorted([*VALUES] * 3)
    for result in results:
        assert_failed_once(result)
    assert not QueueState.objects.filter(queue__startswith="written").exists(), "a transactional task is rolled back"


def test_a_result_with_a_character_that_the_encoding_lacks_fails_the_job_once(monkeypatch):
    monkeypatch.setitem(values._encoding_by_alias, "default", "LATIN1")
    euro, umlaut = returns.enqueue("€"), returns.enqueue("ü")
    run_enqueued(include_delayed=True, raise_failures=False)
    assert_failed_once(euro)
    umlaut.refresh()
    assert umlaut.return_value == "ü"


def test_an_outcome_that_only_the_database_refuses_is_not_repeated(caplog):
    """Sequences are not rolled back, so the trigger can fail the first two writes of a result and accept the third."""
    execute(
        """
        CREATE SEQUENCE tries;
        CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            IF to_jsonb(NEW)->>'result' = 'refused' OR NEW.errors::text LIKE '%%ValueError: unwelcome%%' THEN
                RAISE EXCEPTION 'not here';
            ELSIF to_jsonb(NEW)->>'result' = 'later' THEN
                IF nextval('tries') < 3 THEN RAISE EXCEPTION 'full' USING ERRCODE = 'disk_full'; END IF;
            END IF;
            RETURN NEW;
        END $$;
        CREATE TRIGGER refuse BEFORE INSERT ON pgbus_archive FOR EACH ROW EXECUTE FUNCTION refuse();
        CREATE TRIGGER refuse BEFORE INSERT ON pgbus_delayed FOR EACH ROW EXECUTE FUNCTION refuse();
        CREATE TRIGGER refuse BEFORE INSERT ON pgbus_dead_letters FOR EACH ROW EXECUTE FUNCTION refuse();
        """
    )
    try:
        refused = [task.enqueue("refused") for task in (returns, areturns, commits)]
        accepted = [returns.enqueue("fine"), returns.enqueue("later")]
        failing = troubled.raises.enqueue("unwelcome")
        run_burst()
    finally:
        execute("DROP FUNCTION refuse CASCADE; DROP SEQUENCE tries")
    assert sorted(ran) == ["fine", "later", *["refused"] * 3, *["unwelcome"] * 2]
    for result in refused:
        assert_failed_once(result)
        assert "not here" in result.errors[0].traceback
    for result in accepted:
        result.refresh()
        assert result.return_value == result.args[0]
    failing.refresh()
    assert [error.exception_class_path for error in failing.errors] == ["builtins.ValueError"] * 2
    dead = [
        r.pgbus["id"] for r in caplog.records if r.name == "django_pgbus" and r.pgbus["signal"] == "task_dead_lettered"
    ]
    assert sorted(dead) == [int(result.id) for result in (*refused, failing)]


def test_a_returned_coroutine_is_awaited_or_fails_the_job():
    quick, slow = troubled.decorated.enqueue(), troubled.decorated_and_slow.enqueue()
    forgetful = troubled.forgets_to_await.enqueue()
    run_burst()
    quick.refresh()
    slow.refresh()
    assert quick.return_value == "awaited"
    assert [error.exception_class_path for error in slow.errors] == ["django_pgbus.exceptions.TaskTimeout"]
    assert_failed_once(forgetful)
