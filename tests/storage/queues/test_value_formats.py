"""The formats in which the busiest statements pass arrays and timestamps."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest
from django.db import connection

from django_pgbus.storage.postgres.values import microseconds, microseconds_of_binary, numbers, seconds

pytestmark = pytest.mark.django_db


def select(expression, value):
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {expression}", [value])
        return cursor.fetchone()[0]


@pytest.mark.parametrize("values", [[], [7], [-1, 0, 2**63 - 1]])
def test_postgresql_reads_an_array_of_numbers(values):
    assert select("%s::bigint[]", numbers(iter(values))) == values


def test_durations_are_rounded_to_microseconds():
    assert select("%s::float8[]", seconds([0.0, 1e-9, 1.2345678])) == [0.0, 0.0, 1.234568]


@pytest.mark.parametrize("year", [1999, 2026])
def test_a_binary_timestamp_keeps_its_microseconds(year):
    at = datetime(year, 3, 4, 5, 6, 7, 890123, tzinfo=UTC)
    assert microseconds_of_binary(select("timestamptz_send(%s::timestamptz)", at)) == microseconds(at)
