"""The retry delay grows up to a cap or comes from the task's function. A broken function loses no job."""

from __future__ import annotations

import math
from datetime import timedelta

import pytest

from django_pgbus import signals
from django_pgbus.runtime.execution.backoff import default_delay, delay

ERROR = ValueError("it failed")
RESULT = object()


@pytest.fixture
def broken():
    """What was said of broken functions."""
    heard = []

    def hear(**kwargs):
        heard.append(kwargs)

    signals.backoff_broken.connect(hear)
    yield heard
    signals.backoff_broken.disconnect(hear)


@pytest.mark.parametrize(("failures", "seconds"), [(1, 5), (2, 20), (3, 80), (4, 300), (50, 300), (10**6, 300), (0, 5)])
def test_the_wait_grows_up_to_the_cap_and_varies(failures, seconds):
    waits = [default_delay(failures) for _ in range(200)]
    assert all(seconds * 0.85 <= wait <= seconds * 1.15 for wait in waits)
    assert len(set(waits)) > 100


def test_the_settings_decide(settings):
    settings.PGBUS = {"BACKOFF_BASE": timedelta(minutes=1), "BACKOFF_CAP": 90, "BACKOFF_JITTER": 0}
    assert [default_delay(n) for n in (1, 2, 3)] == [60, 90, 90]
    settings.PGBUS = {"BACKOFF_BASE": 0}
    assert default_delay(9) == 0


@pytest.mark.parametrize(
    ("answer", "seconds"), [(7, 7.0), (0.25, 0.25), (0, 0.0), (timedelta(minutes=2), 120.0), (1e9, 1e9), (None, None)]
)
def test_the_delay_of_a_custom_backoff_is_used_exactly(answer, seconds, broken):
    asked = []

    def backoff(exception, task_result):
        asked.append((exception, task_result))
        return answer

    assert delay(backoff, ERROR, RESULT, 3, path="shop.pay") == seconds
    assert asked == [(ERROR, RESULT)]
    assert not broken


@pytest.mark.parametrize("answer", [True, "10", -1, -0.001, math.nan, math.inf, 1e10, [], timedelta(-1), timedelta.max])
def test_an_invalid_delay_falls_back_to_the_default_and_is_reported(answer, broken):
    assert 17 <= delay(lambda exception, task_result: answer, ERROR, RESULT, 2, path="shop.pay") <= 23
    assert [said["task"] for said in broken] == ["shop.pay"]
    assert "backoff must return" in str(broken[0]["exception"])


@pytest.mark.parametrize("kind", [KeyError, SystemExit, KeyboardInterrupt])
def test_a_function_that_raises_or_exits_falls_back_to_the_default_and_is_reported(broken, kind):
    def backoff(exception, task_result):
        raise kind("gone")

    assert 4.25 <= delay(backoff, ERROR, RESULT, 1, path="shop.pay") <= 5.75
    assert isinstance(broken[0]["exception"], kind)


def test_without_a_function_or_a_result_the_default_applies(broken):
    assert delay(None, ERROR, RESULT, 1, path="shop.pay") is not None
    # A task that could not be loaded has no result to ask about.
    assert delay(lambda exception, task_result: None, ERROR, None, 1, path="shop.pay") is not None
