"""The remote tasks. Each inserts one row in the transaction that settles its job."""

from __future__ import annotations

from typing import Final

from django.db import connection

from django_pgbus import ensures_uniqueness, limits_concurrency, task
from tools.chaos.relay.checks import LIMIT

# No unique constraint: a doubled effect must be stored, so that the checker finds it.
CREATE: Final = "CREATE TABLE chaos_effects (number bigint, began timestamptz, ended timestamptz)"
EFFECT: Final = "INSERT INTO chaos_effects SELECT %s, statement_timestamp(), clock_timestamp() FROM pg_sleep(%s)"
HOLD_SECONDS: Final = 0.02  # Long enough for jobs of one key to overlap if their limit does not hold.


def _record(number: int, seconds: float) -> None:
    with connection.cursor() as cursor:
        cursor.execute(EFFECT, [number, seconds])


def key_of(number: int, key: str) -> str:
    return key


@task(transactional=True)
def plain(number: int, key: str) -> None:
    _record(number, 0.0)


@limits_concurrency(to=LIMIT, key=key_of)
@task(transactional=True)
def limited(number: int, key: str) -> None:
    _record(number, HOLD_SECONDS)


@ensures_uniqueness(key=key_of, strategy="while_executing")
@task(transactional=True)
def alone(number: int, key: str) -> None:
    _record(number, HOLD_SECONDS)


@ensures_uniqueness(key=key_of)
@task(transactional=True)
def unique(number: int, key: str) -> None:
    _record(number, HOLD_SECONDS)


TASKS: Final = {"plain": plain, "limited": limited, "alone": alone, "unique": unique}
