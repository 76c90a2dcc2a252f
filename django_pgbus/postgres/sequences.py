"""Advance a sequence while other sessions use it, and never move it backwards."""

from __future__ import annotations

from typing import Final

from django.db import connections

from django_pgbus.conf import database
from django_pgbus.postgres.statement import Statement

MAX_STEPS: Final = 1_000_000

# Move a sequence forward to a target value. Reading the sequence and then calling setval() is not atomic: another
# session could pass the target in between, and its numbers would then be issued twice. A gap of up to `steps` is
# therefore closed with nextval(), which also needs only the USAGE privilege. setval() is used only for a larger gap,
# which other sessions cannot use up between two function calls. The advisory lock prevents two concurrent setval()
# calls. The gap is measured with nextval() because pg_sequence_last_value() is NULL after ALTER SEQUENCE RESTART.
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
    Make a sequence return only numbers above `highest`. Return whether it had to be advanced.

    A role without the UPDATE privilege advances the sequence by at most `MAX_STEPS` per call. A role without USAGE
    cannot advance it.
    """
    with connections[using or database()].cursor() as cursor:
        cursor.execute(ADVANCE.sql, {"name": name, "highest": highest, "steps": MAX_STEPS})
        return cursor.fetchone() is not None
