"""Durations, times and names as operators type them."""

from datetime import UTC, datetime, timedelta

import pytest
from django.urls import reverse
from django.utils import timezone, translation
from django.utils.formats import date_format

from django_pgbus.admin.common import formatting
from django_pgbus.operations.reporting import inputs
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.storage.queues.models import Message
from django_pgbus.utils.durations import parse_duration, parse_seconds
from tests.support.factories import DeadLetterFactory, MessageFactory
from tests.support.terminal import pgbus

LANGUAGES = ("en", "de", "fr")


def test_durations():
    minutes = {"10min": 10, " 10 Minutes ": 10, "1h30m": 90, "2 H": 120, "1,5 Std.": 90, "1 hour and 5 min": 65}
    assert {text: parse_duration(text) / timedelta(minutes=1) for text in minutes} == minutes
    for text in ("", "10", "1h30", "-1h", "1M", "1 month", "1,000 s", "x 1h", "99999999d", "1h" * 600, None):
        with pytest.raises(ValueError, match="Expected"):
            parse_duration(text)


def test_seconds():
    seconds = {
        " 90 ": 90,
        "0.125": 0.125,
        "1,5": 1.5,
        "01:30:00": 5400,
        "1 day, 0:00:01": 86_401,
        "PT2M": 120,
        "2m": 120,
    }
    assert {text: parse_seconds(text) for text in seconds} == seconds


@pytest.mark.parametrize(
    ("parse", "texts", "cause"),
    [
        (parse_seconds, ["24:00", "1:30", "1 12:30"], "minutes and seconds"),
        (parse_seconds, ["3,600", "3.600", "86 400", "3.600 s", "1.000.000"], "thousands"),
        (parse_seconds, ["1 30", "P", "9999999999 00:00:00"], "with a unit"),
        (inputs.parse_future, ["2030-01-31 14.30", "2030-01-31T09,45+01:00", "in 1.500 s"], "colon|thousands"),
        (inputs.parse_time, ["03/04/2030", "11/1/2030 9:00 am"], "day or the month"),
    ],
)
def test_text_with_two_readings_is_refused_with_the_cause(monkeypatch, parse, texts, cause):
    monkeypatch.setattr(translation, "get_language", lambda: "en-US")  # as in a request without LocaleMiddleware
    for text in texts:
        with pytest.raises(ValueError, match=cause):
            parse(text)


@pytest.fixture
def noon(db):
    """Make it between 12:00 and 13:00, and return the start of that hour."""
    with timezone.override(f"Etc/GMT{timezone.now().astimezone(UTC).hour - 12:+d}"):
        yield timezone.localtime().replace(hour=12, minute=0, second=0, microsecond=0)


def test_a_time_of_day_is_the_next_when_due_and_the_last_in_a_search(noon):
    def hours(at):
        return (at - noon) / timedelta(hours=1)

    assert [hours(inputs.parse_future(text)) for text in ("02:00", "6 pm")] == [14, 6]
    assert [hours(inputs.parse_time(text)) for text in ("23:00", "08:00")] == [-13, -4]
    for start, end, expected in (("08:00", "18:00", 6), ("22:00", "23:00", -13), ("7d", "09:00", -3)):
        assert hours(inputs.parse_time(end, since=inputs.parse_time(start))) == expected


@pytest.mark.parametrize("command", [["jobs"], ["errors"], ["retry", "--dry-run"]])
def test_a_command_shows_the_time_that_it_understood(noon, command):
    assert f"{noon - timedelta(hours=13):%Y-%m-%d %H:%M}" in pgbus(*command, "--since", "23:00").err


def test_no_zone_is_suggested_for_an_offset_or_an_abbreviation():
    for text in ("GMT+2", "UTC+2", "GMT+5:30", "CEST"):
        with pytest.raises(ValueError, match="name of a time zone") as refusal:
            inputs.time_zone(text)
        assert "Did you mean" not in str(refusal.value)


@pytest.mark.django_db
@pytest.mark.parametrize("language", LANGUAGES)
def test_printed_ages_are_read_back(language):
    with translation.override(language):
        for seconds in (0.25, 2.5, 45, 302, 3_660, 90_000):
            age = formatting.age(seconds)
            assert parse_duration(age) == timedelta(seconds=seconds)
        assert inputs.parse_future(translation.gettext("in %(age)s") % {"age": age}) == timedelta(hours=25)
        ago = inputs.parse_time(translation.gettext("%(age)s ago") % {"age": age})
    assert round((timezone.now() - ago) / timedelta(hours=1)) == 25


@pytest.mark.django_db
@pytest.mark.parametrize("zone", ["UTC", "Europe/Berlin", "America/Sao_Paulo", "Asia/Kathmandu"])
@pytest.mark.parametrize("language", LANGUAGES)
def test_printed_times_are_read_back(language, zone):
    with translation.override(language), timezone.override(zone):
        for month in range(1, 13):
            at = datetime(2030, month, 3, month * 2 - 2, month % 2 * 30, tzinfo=timezone.get_current_timezone())
            with translation.override(None):
                in_a_terminal = formatting.timestamp(at)
            printed = [formatting.timestamp(at), in_a_terminal, date_format(at, "DATETIME_FORMAT")]
            printed += [at.isoformat(), f"{at.astimezone(UTC):%Y-%m-%d %H:%M:%S} utc"]
            assert {text: inputs.parse_time(text) for text in printed} == dict.fromkeys(printed, at)
        now = timezone.now().replace(microsecond=0)
        assert timezone.localtime(inputs.parse_time(formatting.timestamp(now))).time() == timezone.localtime(now).time()


def test_a_zone_decides_the_time_and_an_unclear_time_is_refused():
    with timezone.override("Europe/Berlin"):
        hours = {"CEST": 0, "cet": 1, "Z": 2, "UTC+01:00": 1, "america/new_york": 6}
        assert {zone: inputs.parse_time(f"2030-10-27 02:30 {zone}").hour for zone in hours} == hours
        for text in ("2030-01-31 14:00 PDT", "01/02/2030 14:00", "31.02.2030", "25:00", "3 jui 2030", "14:00 ../x"):
            with pytest.raises(ValueError, match="Expected"):
                inputs.parse_time(text)


def test_a_name_is_resolved_only_if_it_is_clear():
    known = ["mail", "Mail", "payments"]
    assert [inputs.resolve_name(text, known) for text in ("Mail", " mail ", "PAYMENTS")] == ["Mail", "mail", "payments"]
    for text, named in (("MAIL", "'Mail' or 'mail'"), ("paymnets", "'payments'")):  # codespell:ignore
        with pytest.raises(ValueError, match=named):
            inputs.resolve_name(text, known)


@pytest.mark.django_db
def test_a_filter_is_corrected_from_recent_jobs():
    DeadLetterFactory(task="shop.tasks.charge", queue="payments", errors=[{"exception": "builtins.KeyError"}])
    assert inputs.corrected(JobFilter(queue="Payments", exception="keyerror"))[0] == JobFilter(
        queue="payments", exception="KeyError"
    )
    assert inputs.corrected(JobFilter(queue="payments")) == (None, "")
    found, hint = inputs.corrected(JobFilter(task="charge"))
    assert found is None
    assert "shop.tasks.charge" in hint


@pytest.mark.django_db
def test_a_name_in_another_case_changes_no_job_and_gets_a_hint(admin_client):
    kept = MessageFactory(queue="mail")
    assert "'mail'" in pgbus("cancel", "--queue", "Mail", "--yes").err
    MessageFactory(queue="Mail")
    pgbus("cancel", "--queue", " Mail ", "--yes")
    assert [job.pk for job in Message.objects.all()] == [kept.pk]
    errors = reverse("admin:pgbus_error_changelist")
    assert "'mail'" in admin_client.get(errors, {"queue": "MAIL"}).context["task_hint"]
