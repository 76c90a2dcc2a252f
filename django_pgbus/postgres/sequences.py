"""Advance a sequence while other sessions use it, and never move it backwards."""

from __future__ import annotations

from typing import Final

from django.db import connections

from django_pgbus.conf import database
from django_pgbus.postgres.statement import Statement

MOST_STEPS: Final = 1_000_000

# setval() is not atomic with the read before it: another session could pass the target in between, and get its numbers
# again. So a gap of up to `steps` is closed by nextval(), which also needs only USAGE. Only a larger gap, which other
# sessions cannot use up between two function calls, is closed by setval(); the advisory lock keeps two of those apart.
# The gap is measured by nextval() because pg_sequence_last_value() is NULL after ALTER SEQUENCE RESTART.
ADVANCE = Statement(
    sql="""
    WITH behind AS MATERIALIZED (
        SELECT named.sequence,
               has_sequence_privilege(named.sequence, 'UPDATE')
                   AND pg_try_advisory_xact_lock(hashtextextended(%(name)s::text, 20620)) AS may_set
        FROM to_regclass(%(name)s::text) AS named (sequence)
        WHERE CASE
                  WHEN has_sequence_privilege(named.sequence, 'USAGE')
                  THEN coalesce(pg_sequence_last_value(named.sequence), 0) < %(highest)s::bigint
              END
    ), measured AS MATERIALIZED (
        SELECT behind.sequence, behind.may_set, %(highest)s::bigint - nextval(behind.sequence) AS gap
        FROM behind
    )
    SELECT CASE
               WHEN measured.may_set AND measured.gap > %(steps)s::bigint
               THEN setval(measured.sequence, %(highest)s::bigint)
               ELSE (
                   SELECT max(taken.value)
                   FROM (
                       SELECT nextval(measured.sequence) AS value
                       FROM generate_series(1, least(measured.gap, %(steps)s::bigint))
                   ) AS taken
               )
           END AS last
    FROM measured
    """
)


def advance(name: str, highest: int, *, using: str | None = None) -> bool:
    """
    Make a sequence return only numbers above `highest`; return whether it was behind and was moved.

    A role without UPDATE on the sequence moves it by MOST_STEPS per call, and one without USAGE not at all.
    """
    with connections[using or database()].cursor() as cursor:
        cursor.execute(ADVANCE.sql, {"name": name, "highest": highest, "steps": MOST_STEPS})
        return cursor.fetchone() is not None
