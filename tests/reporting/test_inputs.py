"""Durations, times and names as operators type them."""

from datetime import UTC, datetime, timedelta

import pytest
from django.urls import reverse
from django.utils import timezone, translation
from django.utils.formats import date_format

from django_pgbus.admin.common import formatting
from django_pgbus.queues.models import Message
from django_pgbus.reporting import inputs
from django_pgbus.reporting.filters import JobFilter
from tests.support.factories import DeadLetterFactory, MessageFactory
from tests.support.terminal import pgbus

LANGUAGES = ("en", "de", "fr")


def test_durations():
    minutes = {"10min": 10, " 10 Minutes ": 10, "1h30m": 90, "2 H": 120, "1,5 Std.": 90, "1 hour and 5 min": 65}
    assert {text: inputs.parse_duration(text) / timedelta(minutes=1) for text in minutes} == minutes
    for text in ("", "10", "1h30", "-1h", "1M", "1 month", "1,000 s", "x 1h", "99999999d", "1h" * 600, None):
        with pytest.raises(ValueError, match="Expected"):
            inputs.parse_duration(text)


@pytest.mark.django_db
@pytest.mark.parametrize("language", LANGUAGES)
def test_printed_ages_are_read_back(language):
    with translation.override(language):
        for seconds in (0.25, 2.5, 45, 302, 3_660, 90_000):
            age = formatting.age(seconds)
            assert inputs.parse_duration(age) == timedelta(seconds=seconds)
        assert inputs.parse_future(translation.gettext("in %(age)s") % {"age": age}) == timedelta(hours=25)
        ago = inputs.parse_time(translation.gettext("%(age)s ago") % {"age": age})
    assert round((timezone.now() - ago) / timedelta(hours=1)) == 25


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
