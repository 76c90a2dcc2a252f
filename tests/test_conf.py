"""The settings: defaults, units, checks, and the alias of the tables."""

from __future__ import annotations

from dataclasses import fields
from datetime import timedelta

import pytest
from django.test import override_settings

from django_pgbus.conf import Settings, database, get_settings, problems


def complaint(**declared):
    (found,) = problems(declared)
    return " ".join(found)


def test_every_setting_has_a_default():
    with override_settings(PGBUS={}):
        assert get_settings() == Settings()
    assert list(problems({})) == []


def test_each_setting_has_a_description():
    for setting in fields(Settings):
        assert setting.metadata["text"].endswith("."), setting.name
        if setting.metadata["kind"].startswith("duration"):
            assert setting.metadata["unit"] == "s", setting.name


@override_settings(PGBUS={"VISIBILITY_TIMEOUT": timedelta(minutes=1), "POLL_INTERVAL": 2})
def test_durations_are_seconds_or_timedeltas():
    assert get_settings().VISIBILITY_TIMEOUT == 60.0
    assert get_settings().POLL_INTERVAL == 2.0


@pytest.mark.parametrize(("beat", "interval"), [(None, 20.0), (5, 5.0)])
def test_the_heartbeat_interval_defaults_to_a_third_of_the_lease(beat, interval):
    with override_settings(PGBUS={"VISIBILITY_TIMEOUT": 60, "BEAT_INTERVAL": beat}):
        assert get_settings().beat_interval == interval


def test_a_heartbeat_interval_above_a_third_of_the_lease_is_refused():
    assert "more than a third" in complaint(VISIBILITY_TIMEOUT=30, BEAT_INTERVAL=11)
    assert "more than a third" in complaint(BEAT_INTERVAL=10.5)
    assert list(problems({"VISIBILITY_TIMEOUT": 30, "BEAT_INTERVAL": 10})) == []


def test_an_unknown_name_gets_a_suggestion():
    assert "Did you mean 'MAX_ATTEMPTS'?" in complaint(MAX_ATEMPTS=3)
    assert "Did you mean 'THREADS'?" in complaint(threads=3)
    assert "Valid settings" in complaint(ZZZZZZZZ=3)


@pytest.mark.parametrize(
    ("name", "value", "says"),
    [
        ("MAX_ATTEMPTS", 0, "at least 1"),
        ("MAX_ATTEMPTS", 2.5, "whole number"),
        ("MAX_ATTEMPTS", True, "must be a number"),
        ("MAX_ATTEMPTS", "five", "must be a number"),
        ("MAX_ATTEMPTS", "2.5", "whole number"),
        ("MAX_ATTEMPTS", "0", "at least 1"),
        ("POLL_INTERVAL", "nan", "must be a number"),
        ("SHUTDOWN_GRACE", "3.600", "thousands"),
        ("POLL_INTERVAL", "inf", "must be finite"),
        ("MCP_PAYLOADS", "maybe", "True or False"),
        ("POLL_INTERVAL", -1, "at least"),
        ("POLL_INTERVAL", None, "must be a number of seconds or a timedelta"),
        ("POLL_INTERVAL", float("nan"), "must be a number"),
        ("BACKOFF_CAP", float("inf"), "must be finite"),
        ("BACKOFF_JITTER", 1.5, "at most 1"),
        ("BACKOFF_JITTER", timedelta(1), "must be a number"),
        ("DATABASE", 3, "must be a string"),
        ("VISIBILITY_TIMEOUT", 0, "at least 1"),
    ],
)
def test_a_wrong_value_is_refused_with_a_clear_error(name, value, says):
    assert f"PGBUS[{name!r}]" in complaint(**{name: value})
    assert says in complaint(**{name: value})


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("VISIBILITY_TIMEOUT", "30", 30.0),
        ("POLL_INTERVAL", "0.5", 0.5),
        ("SHUTDOWN_GRACE", "2min", 120.0),
        ("THREADS", " 4\n", 4),
        ("HEALTH_PORT", "8001", 8001),
        ("BACKOFF_JITTER", "0.25", 0.25),
        ("MCP_PAYLOADS", "true", True),
        ("MCP_PAYLOADS", "1", True),
        ("MCP_PAYLOADS", "False", False),
        ("MCP_PAYLOADS", "0", False),
        ("METRICS_TOKEN", "007", "007"),
    ],
)
def test_strings_from_the_environment_are_converted(settings, name, text, expected):
    settings.PGBUS = {name: text}
    value = getattr(get_settings(), name)
    assert (value, type(value)) == (expected, type(expected))
    assert list(problems(settings.PGBUS)) == []


@pytest.mark.parametrize("empty", ["", " "])
def test_an_empty_string_means_the_default(settings, empty):
    settings.PGBUS = {setting.name: empty for setting in fields(Settings)}
    assert get_settings() == Settings()
    assert list(problems(settings.PGBUS)) == []


def test_all_faults_are_named_at_once():
    assert len(list(problems({"THREADS": 0, "PROCESSES": "x", "NOPE": 1}))) == 3


def test_the_setting_must_be_a_dict():
    (found,) = problems(["THREADS"])
    assert "PGBUS must be a dict, got list." in found


@pytest.mark.parametrize("declared", [{"THREADS": 0}, {"THREADS": "many"}])
def test_wrong_values_are_not_used_silently(declared):
    with override_settings(PGBUS=declared), pytest.raises((TypeError, ValueError), match="must be"):
        get_settings()


class ToOther:
    def db_for_write(self, model, **hints):
        return "other" if model._meta.app_label == "pgbus" else None


def test_the_alias_is_the_one_the_routers_write_to():
    assert database() == "default"
    with override_settings(DATABASE_ROUTERS=[ToOther()]):
        assert database() == "other"
    assert database() == "default"


def test_the_alias_can_be_set():
    with override_settings(PGBUS={"DATABASE": "other"}, DATABASE_ROUTERS=[]):
        assert database() == "other"


@pytest.mark.parametrize(
    ("value", "paths"),
    [(["a.b", "c.d", "a.b"], ("a.b", "c.d")), ("a.b, c.d", ("a.b", "c.d")), ("a.b", ("a.b",)), ("", ()), ([], ())],
)
def test_schedulable_tasks_are_a_list_or_a_comma_separated_string(value, paths):
    with override_settings(PGBUS={"SCHEDULABLE_TASKS": value}):
        assert paths == get_settings().SCHEDULABLE_TASKS


@pytest.mark.parametrize("value", [None, 3, ["send"], ["shop.*"], [print], "shop.tasks.a;shop.tasks.b"])
def test_schedulable_tasks_must_be_dotted_paths(value):
    assert "SCHEDULABLE_TASKS" in complaint(SCHEDULABLE_TASKS=value)
