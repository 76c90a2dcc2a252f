"""The tables in which orders and series are recorded, and the statements that write and read them."""

from __future__ import annotations

from typing import Final

CREATE: Final = """
    -- An outbox: a cancellation that is due happens however many connections the operator loses.
    CREATE TABLE chaos_orders (id bigint PRIMARY KEY, plan json NOT NULL, cancel_at timestamptz, cancelled_while text);
    CREATE TABLE chaos_order_effects (id bigint NOT NULL, name text NOT NULL, at timestamptz DEFAULT clock_timestamp());
    CREATE TABLE chaos_order_notes (
        token uuid PRIMARY KEY,
        id bigint NOT NULL,
        name text NOT NULL,
        at timestamptz NOT NULL DEFAULT clock_timestamp()
    );
    CREATE INDEX ON chaos_order_notes (id);
    CREATE TABLE chaos_order_actions (action text NOT NULL, id bigint, at timestamptz DEFAULT clock_timestamp());
    CREATE TABLE chaos_series (name text PRIMARY KEY, length int NOT NULL, duplicates int NOT NULL DEFAULT 0);
    CREATE TABLE chaos_turns (name text NOT NULL, turn int, at timestamptz DEFAULT clock_timestamp());
"""

ORDER: Final = "INSERT INTO chaos_orders (id, plan) VALUES (%s::bigint, %s::json)"
EFFECT: Final = "INSERT INTO chaos_order_effects (id, name) VALUES (%s::bigint, %s::text)"
# note() repeats a statement whose reply was lost, so this ignores conflicts.
NOTE: Final = (
    "INSERT INTO chaos_order_notes (token, id, name) VALUES (%s::uuid, %s::bigint, %s::text) ON CONFLICT DO NOTHING"
)
HAS_NOTE: Final = "SELECT true FROM chaos_order_notes WHERE id = %s::bigint AND name = %s::text LIMIT 1"
CANCEL_IN: Final = """
    UPDATE chaos_orders SET cancel_at = clock_timestamp() + %s::float8 * interval '1 s'
    WHERE id = %s::bigint AND cancel_at IS NULL
"""
DUE: Final = "SELECT id FROM chaos_orders WHERE cancelled_while IS NULL AND cancel_at <= clock_timestamp()"
# The state is read just before the cancellation. It is used only to count the situations that occurred.
MARK_CANCELLED: Final = """
    UPDATE chaos_orders AS job SET cancelled_while = CASE
        WHEN EXISTS (SELECT 1 FROM pgbus_messages WHERE id = job.id AND leased_until IS NOT NULL) THEN 'running'
        WHEN EXISTS (SELECT 1 FROM pgbus_delayed WHERE id = job.id) THEN 'waiting'
        ELSE 'other' END
    WHERE id = %s::bigint
"""
ACTION: Final = "INSERT INTO chaos_order_actions (action, id) VALUES (%s::text, %s::bigint)"
DEAD_ORDERS: Final = "SELECT id, plan ->> 'remedy' FROM chaos_orders JOIN pgbus_dead_letters USING (id) ORDER BY id"
DEAD_CHILDREN: Final = """
    SELECT id FROM pgbus_dead_letters WHERE task = %s::text AND (payload::json #>> '{args,0}')::bigint = %s::bigint
"""
COUNT_DEAD_ORDERS: Final = "SELECT count(*) FROM chaos_orders JOIN pgbus_dead_letters USING (id)"

SERIES: Final = "INSERT INTO chaos_series (name, length, duplicates) VALUES (%s::text, %s::int, 1)"
TURN: Final = "INSERT INTO chaos_turns (name, turn) VALUES (%s::text, %s::int)"
COUNT_DUPLICATE: Final = """
    UPDATE chaos_series SET duplicates = duplicates + 1
    WHERE name = (
        SELECT name FROM chaos_series AS series
        WHERE NOT EXISTS (SELECT 1 FROM chaos_turns WHERE name = series.name AND coalesce(turn + 1, length) = length)
        ORDER BY random() LIMIT 1
    )
    RETURNING name
"""

# The jobs of one task, wherever they are, with their first argument.
JOBS: Final = " UNION ALL ".join(
    f"SELECT id, (payload::json #>> '{{args,0}}')::bigint FROM pgbus_{table} WHERE task = %(task)s"
    for table in ("messages", "delayed", "blocked_executions", "archive", "dead_letters")
)
