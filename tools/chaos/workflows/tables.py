"""The tables in which workflows, messages and chains are recorded, and the statements that write and read them."""

from __future__ import annotations

from typing import Final

CREATE: Final = """
    CREATE TABLE chaos_workflows (id bigint PRIMARY KEY, plan json NOT NULL);
    CREATE TABLE chaos_chains (chain text PRIMARY KEY, links int NOT NULL);
    -- An outbox: a message that is due is sent however many connections the producers lose.
    CREATE TABLE chaos_messages (
        message text PRIMARY KEY,
        key text NOT NULL,
        due_at timestamptz,
        sent boolean NOT NULL DEFAULT false
    );
    CREATE INDEX ON chaos_messages (due_at) WHERE NOT sent;
    CREATE TABLE chaos_step_calls (
        value text PRIMARY KEY,
        run uuid NOT NULL,
        name text NOT NULL,
        key text NOT NULL,
        at timestamptz NOT NULL DEFAULT clock_timestamp()
    );
    CREATE TABLE chaos_step_effects (id bigint NOT NULL, name text NOT NULL, value text NOT NULL);
    CREATE TABLE chaos_step_values (id bigint, name text, value jsonb, PRIMARY KEY (id, name, value));
"""

WORKFLOW: Final = "INSERT INTO chaos_workflows (id, plan) VALUES (%s::bigint, %s::json)"
CHAIN: Final = "INSERT INTO chaos_chains (chain, links) VALUES (%s::text, %s::int)"
MESSAGE: Final = "INSERT INTO chaos_messages (message, key) VALUES (%s::text, %s::text)"
MAKE_DUE: Final = """
    UPDATE chaos_messages SET due_at = clock_timestamp() + %s::float8 * interval '1 s'
    WHERE message = %s::text AND due_at IS NULL
"""
DUE: Final = "SELECT message, key FROM chaos_messages WHERE NOT sent AND due_at <= clock_timestamp() ORDER BY due_at"
MARK_SENT: Final = "UPDATE chaos_messages SET sent = true WHERE message = %s::text AND NOT sent"
# note() repeats a statement whose reply was lost, so these two ignore conflicts.
STEP_CALL: Final = """
    INSERT INTO chaos_step_calls (value, run, name, key) VALUES (%s::text, %s::uuid, %s::text, %s::text)
    ON CONFLICT DO NOTHING
"""
STEP_VALUE: Final = """
    INSERT INTO chaos_step_values (id, name, value) VALUES (%s::bigint, %s::text, %s::jsonb) ON CONFLICT DO NOTHING
"""
STEP_EFFECT: Final = "INSERT INTO chaos_step_effects (id, name, value) VALUES (%s::bigint, %s::text, %s::text)"

STEP_CALLS: Final = """
    SELECT run.id, run.worker, run.began, call.name, call.value, call.key, call.at
    FROM chaos_step_calls AS call
    JOIN chaos_runs AS run ON run.token = call.run
    ORDER BY call.at
"""
# pgbus wakes a parent with a message on a reserved key, which stays until it expires if the parent was cancelled.
UNREAD: Final = "SELECT value::text FROM pgbus_workflow_messages WHERE NOT starts_with(key, 'pgbus:')"
ENDED_JOBS: Final = """
    SELECT id, payload::json -> 'args', outcome = 'succeeded' FROM pgbus_archive WHERE task = ANY (%(tasks)s)
    UNION ALL
    SELECT id, payload::json -> 'args', false FROM pgbus_dead_letters WHERE task = ANY (%(tasks)s)
"""
