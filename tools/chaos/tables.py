"""The test's own tables, and the triggers that record every move of a job."""

from __future__ import annotations

from typing import Final

from tools.chaos import run_tables

CREATE: Final = (
    run_tables.CREATE
    + """
    ALTER TABLE chaos_runs
        ADD COLUMN token uuid UNIQUE, ADD COLUMN kind text, ADD COLUMN attempt int, ADD COLUMN outcome text,
        ADD COLUMN lag float8, ADD COLUMN argument text;
    CREATE TABLE chaos_sent (
        id bigint NOT NULL,
        kind text NOT NULL,
        key text,
        batch_id bigint,
        at timestamptz NOT NULL DEFAULT clock_timestamp(),
        UNIQUE (id)
    );
    CREATE TABLE chaos_effects (id bigint NOT NULL, pid int NOT NULL, at timestamptz DEFAULT clock_timestamp());
    CREATE TABLE chaos_children (pid int PRIMARY KEY, worker int NOT NULL);
    CREATE TABLE chaos_faults (
        fault bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        name text NOT NULL,
        pids int[] NOT NULL,
        after timestamptz NOT NULL,
        before timestamptz,
        detail text NOT NULL DEFAULT ''
    );
    CREATE TABLE chaos_moves (
        move bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        id bigint NOT NULL,
        place text NOT NULL,
        delivery int NOT NULL,
        attempts int NOT NULL,
        leased boolean NOT NULL DEFAULT false,
        lapsed boolean NOT NULL DEFAULT false,
        suspect boolean NOT NULL DEFAULT false,
        started boolean NOT NULL DEFAULT false,
        worker uuid,
        queue text NOT NULL,
        reason text,
        at timestamptz NOT NULL DEFAULT clock_timestamp()
    );
    CREATE TABLE chaos_pauses (queue text NOT NULL, paused boolean NOT NULL, at timestamptz DEFAULT clock_timestamp());
    CREATE FUNCTION chaos_note_pause() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_pauses (queue, paused) VALUES (NEW.queue, NEW.paused_at IS NOT NULL);
        RETURN NULL;
    END $$;
    CREATE TRIGGER chaos_paused AFTER INSERT OR UPDATE ON pgbus_queue_states
        FOR EACH ROW EXECUTE FUNCTION chaos_note_pause();
    CREATE FUNCTION chaos_note_line() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_moves (id, place, delivery, attempts, leased, lapsed, suspect, started, worker, queue)
        VALUES (NEW.id, 'line', NEW.delivery, NEW.attempts, NEW.leased_until IS NOT NULL,
                TG_OP = 'UPDATE' AND coalesce(OLD.leased_until < clock_timestamp(), false),
                NEW.suspect, NEW.started, NEW.worker, NEW.queue);
        RETURN NULL;
    END $$;
    CREATE FUNCTION chaos_note_elsewhere() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_moves (id, place, delivery, attempts, worker, queue, reason, lapsed)
        SELECT NEW.id, TG_ARGV[0], NEW.delivery, NEW.attempts, (to_jsonb(NEW)->>'worker')::uuid, NEW.queue,
               CASE WHEN to_jsonb(NEW)->>'note' = 'expired' THEN 'expired'
                    ELSE coalesce(to_jsonb(NEW)->>'reason', to_jsonb(NEW)->>'outcome', to_jsonb(NEW)->>'waits_for') END,
               EXISTS (SELECT 1 FROM chaos_lapsed_cancels WHERE id = NEW.id);
        RETURN NULL;
    END $$;
    CREATE TRIGGER chaos_entered AFTER INSERT ON pgbus_messages FOR EACH ROW EXECUTE FUNCTION chaos_note_line();
    CREATE TRIGGER chaos_changed AFTER UPDATE ON pgbus_messages FOR EACH ROW
        WHEN (NEW.delivery <> OLD.delivery OR NEW.attempts <> OLD.attempts
              OR (NEW.leased_until IS NULL) <> (OLD.leased_until IS NULL))
        EXECUTE FUNCTION chaos_note_line();
    CREATE TRIGGER chaos_delayed AFTER INSERT ON pgbus_delayed
        FOR EACH ROW EXECUTE FUNCTION chaos_note_elsewhere('delayed');
    CREATE TRIGGER chaos_parked AFTER INSERT ON pgbus_blocked_executions
        FOR EACH ROW EXECUTE FUNCTION chaos_note_elsewhere('parked');
    CREATE TRIGGER chaos_archived AFTER INSERT ON pgbus_archive
        FOR EACH ROW EXECUTE FUNCTION chaos_note_elsewhere('archive');
    CREATE TRIGGER chaos_dead AFTER INSERT ON pgbus_dead_letters
        FOR EACH ROW EXECUTE FUNCTION chaos_note_elsewhere('dead');

    CREATE TABLE chaos_cancels (id bigint NOT NULL, accepted boolean NOT NULL, at timestamptz DEFAULT clock_timestamp());
    CREATE TABLE chaos_deadlines (id bigint PRIMARY KEY, earliest timestamptz NOT NULL, latest timestamptz NOT NULL);
    CREATE TABLE chaos_calls (
        call bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        id bigint NOT NULL,
        key text NOT NULL,
        argument text NOT NULL,
        since timestamptz NOT NULL DEFAULT now(),
        at timestamptz NOT NULL DEFAULT clock_timestamp(),
        committed timestamptz
    );
    -- A cancelled job whose lease expired is archived instead of requeued. Its run is no longer active from then on.
    CREATE TABLE chaos_lapsed_cancels (id bigint PRIMARY KEY);
    CREATE FUNCTION chaos_note_lapsed_cancel() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_lapsed_cancels (id) VALUES (OLD.id) ON CONFLICT DO NOTHING;
        INSERT INTO chaos_deliveries (id, delivery) VALUES (OLD.id, OLD.delivery + 1);
        RETURN OLD;
    END $$;
    CREATE TRIGGER chaos_lapsed_cancel BEFORE DELETE ON pgbus_messages FOR EACH ROW
        WHEN (OLD.discard_requested AND OLD.leased_until < clock_timestamp())
        EXECUTE FUNCTION chaos_note_lapsed_cancel();
    -- Runs at the commit, because a sweep would remove a forgotten slot or key before the test ends.
    CREATE TABLE chaos_unreleased (id bigint NOT NULL, key text NOT NULL);
    CREATE FUNCTION chaos_note_unreleased() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_unreleased (id, key)
        SELECT message_id, key FROM pgbus_semaphore_slots WHERE message_id = NEW.id
        UNION ALL
        SELECT message_id, key FROM pgbus_uniqueness_keys WHERE message_id = NEW.id;
        RETURN NULL;
    END $$;
    CREATE CONSTRAINT TRIGGER chaos_discarded AFTER INSERT ON pgbus_archive DEFERRABLE INITIALLY DEFERRED
        FOR EACH ROW WHEN (NEW.outcome = 'discarded') EXECUTE FUNCTION chaos_note_unreleased();
    CREATE CONSTRAINT TRIGGER chaos_released AFTER INSERT ON pgbus_delayed DEFERRABLE INITIALLY DEFERRED
        FOR EACH ROW WHEN (NEW.task ~ 'releasing$') EXECUTE FUNCTION chaos_note_unreleased();
"""
)
INDEXES: Final = """
    CREATE INDEX ON chaos_moves (id);
    CREATE INDEX ON chaos_runs (id);
    ANALYZE;
"""
# A reply may be lost, and the row be there: the run has made its token up, and says it again.
BEGAN: Final = """
    INSERT INTO chaos_runs (token, id, worker, pid, kind, attempt, limited, allowed, sole, share, share_allowed)
    VALUES (%s::uuid, %s::bigint, %s::uuid, %s::int, %s::text, %s::int, %s::text, %s::int, %s::text, %s::text, %s::int)
    ON CONFLICT (token) DO NOTHING
"""
ENDED: Final = """
    UPDATE chaos_runs SET ended = clock_timestamp(), outcome = %s::text WHERE token = %s::uuid AND ended IS NULL
"""
SENT: Final = """
    INSERT INTO chaos_sent (id, kind, key, batch_id)
    SELECT sent.id, %s::text, %s::text, %s::bigint FROM unnest(%s::bigint[]) AS sent (id)
    ON CONFLICT (id) DO NOTHING
"""
LAG: Final = "UPDATE chaos_runs SET lag = %s::float8, argument = %s::text WHERE token = %s::uuid"
HAS_STARTED: Final = "SELECT 1 FROM chaos_runs WHERE id = %s::bigint LIMIT 1"
NOT_STARTED: Final = """
    SELECT 1 FROM chaos_sent AS sent
    WHERE kind = %s::text AND NOT EXISTS (SELECT 1 FROM chaos_runs AS run WHERE run.id = sent.id)
"""
# These three follow the call to pgbus in its transaction, so the job's row is still locked when the time is taken.
CANCELLED: Final = "INSERT INTO chaos_cancels (id, accepted) VALUES (%s::bigint, %s::boolean)"
CALLED: Final = "INSERT INTO chaos_calls (id, key, argument) VALUES (%s::bigint, %s::text, %s::text)"
DEADLINE: Final = """
    INSERT INTO chaos_deadlines (id, earliest, latest)
    VALUES (%(id)s::bigint, now() + %(after)s::interval, clock_timestamp() + %(after)s::interval)
"""
CALLS_COMMITTED: Final = "UPDATE chaos_calls SET committed = clock_timestamp() WHERE argument = ANY (%s::text[])"
# A cancelled job is not requeued when its process dies, so no delivery number ends a run that never recorded its end.
END_CANCELLED_RUNS: Final = """
    INSERT INTO chaos_deliveries (id, delivery, at)
    SELECT move.id, move.delivery + 1, move.at
    FROM chaos_moves AS move
    WHERE move.reason = 'discarded'
      AND EXISTS (SELECT 1 FROM chaos_runs AS run WHERE run.id = move.id AND run.ended IS NULL)
"""
CHILD: Final = """
    INSERT INTO chaos_children (pid, worker) VALUES (%s::int, %s::int)
    ON CONFLICT (pid) DO UPDATE SET worker = excluded.worker
"""
# The job of a killed child is retried under its delivery number, possibly before the kill is recorded.
END_KILLED_RUNS: Final = """
    INSERT INTO chaos_deliveries (id, delivery, at)
    SELECT run.id, move.delivery + 1, move.at
    FROM chaos_runs AS run,
         LATERAL (SELECT * FROM chaos_moves WHERE id = run.id AND at > run.began ORDER BY at LIMIT 1) AS move
    WHERE run.ended IS NULL AND run.pid IN (SELECT pid FROM chaos_kills JOIN chaos_children USING (pid))
"""
LAST_MOVE: Final = "SELECT max(move) FROM chaos_moves"
