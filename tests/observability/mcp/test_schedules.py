"""The tool pgbus_schedules."""

import json
from datetime import UTC, datetime

import jsonschema
import pytest
from django.utils import timezone

from django_pgbus import schedule
from django_pgbus.observability.mcp.payloads import MASK, REDACTED
from django_pgbus.observability.mcp.tools import TOOLS
from django_pgbus.schedules.models import Schedule
from django_pgbus.testing import fire_schedules
from tests.observability.mcp.asking import ask, refusal
from tests.observability.secretive import CORE, SECRET, waits
from tests.schedules.rows import no_schedules_in_code
from tests.storage.jobs import noop
from tests.support.factories import ScheduleFactory

pytestmark = pytest.mark.django_db(transaction=True)


def names(**given):
    return [one["name"] for one in ask("pgbus_schedules", **given)["schedules"]]


def test_filters_and_pages():
    ScheduleFactory(name="Digest-1")
    ScheduleFactory(name="digest-2", paused_at=timezone.now())
    ScheduleFactory(name="100%", error="Error")

    assert names(name="DIGEST") == ["digest-2", "Digest-1"]
    assert names(name="%") == names(state="failing") == ["100%"]
    assert names(name="digest", state="active") == ["Digest-1"]
    assert names(before=ask("pgbus_schedules", limit=2)["next"]) == ["Digest-1"]
    assert ask("pgbus_schedules", limit=3)["next"] is None
    assert ask("pgbus_schedules", state="paused")["schedules"][0]["next_slot"] is None
    assert refusal("pgbus_schedules", state="late").startswith("state")
    assert refusal("pgbus_schedules", name="\0").startswith("name")


def test_slots_last_job_and_skips():
    schedule("daily", noop, cron="@daily", timezone="UTC")
    with no_schedules_in_code():
        fire_schedules(at=datetime(2020, 1, 1, 12, tzinfo=UTC))
        (job,) = fire_schedules(at=datetime(2020, 1, 4, 12, tzinfo=UTC))

    answer = ask("pgbus_schedules")
    jsonschema.validate(answer, TOOLS["pgbus_schedules"].output_schema)
    (found,) = answer["schedules"]
    assert (found["last_slot"], found["next_slot"]) == ("2020-01-04T00:00:00Z", "2020-01-05T00:00:00Z")
    assert (found["last_job_id"], found["error"]) == (int(job.id), "")
    assert found["late_seconds"] > 0
    assert [(skip["reason"], skip["count"]) for skip in found["skips"]] == [("missed", 2)]


def test_arguments_and_errors_are_redacted_or_masked(settings):
    schedule("secret", waits, every=60, args=[4711, SECRET])
    Schedule.objects.update(error=f"ValueError: {SECRET}")

    def shown(**given):
        (found,) = ask("pgbus_schedules", **given)["schedules"]
        assert CORE not in json.dumps(found)
        return found["payload"], found["error"]

    assert all(text.startswith(REDACTED) for text in shown(include_payload=True))
    settings.PGBUS = {"MCP_PAYLOADS": True}
    assert all(text.startswith(REDACTED) for text in shown())
    payload, error = shown(include_payload=True)
    assert json.loads(payload)["args"] == [4711, MASK]
    assert error.startswith("ValueError")
    Schedule.objects.update(task="tests.storage.jobs.gone")
    assert shown(include_payload=True) == (MASK, MASK)
