"""The doctor and the check of Django's pool count consumer groups."""

import re

import pytest
from django.conf import settings as django_settings

from django_pgbus import checks, consume
from django_pgbus.models import Worker
from django_pgbus.operations.doctor import connection_limits, server_sql
from django_pgbus.runtime.plugins.findings import Grade
from tests.schedules.rows import no_schedules_in_code
from tests.support.factories import IdleWorkerFactory
from tests.support.ranges import nothing

pytestmark = [pytest.mark.usefixtures("_only_declared_groups"), pytest.mark.django_db]


@pytest.fixture(autouse=True)
def _groups(_only_declared_groups):
    consume("ledger", group="totals, daily")(nothing)
    consume("ledger", group="routed", route_to="mail")(nothing)
    with no_schedules_in_code():
        yield


def names(count):
    return ", ".join(f"orders/view{number}" for number in range(count))


@pytest.mark.parametrize(
    ("streams", "needed"),
    [("", 64), ("ledger/routed", 68), ("ledger/routed, ledger/totals, daily", 72), (names(20), 148)],
    ids=["none", "routed", "comma", "the guide's example"],
)
def test_the_doctor_counts_groups_that_have_a_thread(streams, needed):
    for number in range(4):
        IdleWorkerFactory(name=f"w{number}", capacity=10, streams=streams)
    assert f"up to {needed}" in next(connection_limits.check()).text


def test_the_division_that_the_doctor_advises_just_fits():
    for name in "ab":
        IdleWorkerFactory(name=name, streams=names(server_sql.CONNECTION_LIMITS.row().server_limit // 2))
    remedy = next(connection_limits.check()).remedy
    assert "--streams" in remedy
    most = int(re.findall(r"\d+", remedy)[0])
    for count, grade in [(most, Grade.OK), (most + 1, Grade.WARN)]:
        Worker.objects.update(streams=names(count))
        assert next(connection_limits.check()).grade is grade


def test_no_division_is_advised_if_none_would_fit():
    IdleWorkerFactory(streams=names(server_sql.CONNECTION_LIMITS.row().server_limit))
    found = next(connection_limits.check())
    assert found.grade is Grade.WARN
    assert "--streams" not in found.remedy


@pytest.mark.parametrize(
    ("streams", "size", "warns"), [("ledger", 10, True), ("ledger", 11, False), ("orders", 10, False)]
)
def test_the_pool_needs_a_connection_for_each_group(streams, size, warns, settings, monkeypatch):
    settings.PGBUS = {"STREAMS": streams}
    with monkeypatch.context() as patch:
        patch.setitem(django_settings.DATABASES["default"], "OPTIONS", {"pool": {"max_size": size}})
        assert ("pgbus.W008" in {message.id for message in checks.check_project()}) is warns
