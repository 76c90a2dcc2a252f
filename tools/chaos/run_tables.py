"""The tables that record runs and kills, and the triggers that record delivery numbers. `tools/hosts` uses them too."""

from __future__ import annotations

from typing import Final

CREATE: Final = """
    CREATE TABLE chaos_runs (
        run bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        id bigint NOT NULL,
        worker uuid NOT NULL,
        pid int NOT NULL,
        limited text,
        allowed int,
        sole text,
        share text,
        share_allowed int,
        began timestamptz NOT NULL DEFAULT clock_timestamp(),
        ended timestamptz
    );
    CREATE TABLE chaos_kills (
        pid int NOT NULL,
        at timestamptz NOT NULL DEFAULT clock_timestamp()
    );
    CREATE TABLE chaos_deliveries (
        id bigint NOT NULL,
        delivery int NOT NULL,
        worker uuid,
        at timestamptz NOT NULL DEFAULT clock_timestamp()
    );
    CREATE FUNCTION chaos_delivery_message() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_deliveries (id, delivery, worker) VALUES (NEW.id, NEW.delivery, NEW.worker);
        RETURN NULL;
    END $$;
    CREATE FUNCTION chaos_delivery_parked() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_deliveries (id, delivery) VALUES (NEW.id, NEW.delivery);
        RETURN NULL;
    END $$;
    -- Requeueing after an expired lease keeps the delivery number, but the old run can no longer write.
    CREATE FUNCTION chaos_delivery_released() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_deliveries (id, delivery) VALUES (NEW.id, NEW.delivery + 1);
        RETURN NULL;
    END $$;
    CREATE TRIGGER chaos_delivery_released AFTER UPDATE ON pgbus_messages
        FOR EACH ROW WHEN (NEW.delivery = OLD.delivery AND OLD.leased_until IS NOT NULL AND NEW.leased_until IS NULL)
        EXECUTE FUNCTION chaos_delivery_released();
    CREATE TRIGGER chaos_delivery_claimed AFTER UPDATE ON pgbus_messages
        FOR EACH ROW WHEN (NEW.delivery <> OLD.delivery) EXECUTE FUNCTION chaos_delivery_message();
    CREATE TRIGGER chaos_delivery_moved AFTER INSERT ON pgbus_messages
        FOR EACH ROW WHEN (NEW.delivery > 0) EXECUTE FUNCTION chaos_delivery_message();
    CREATE TRIGGER chaos_delivery_parked AFTER INSERT ON pgbus_blocked_executions
        FOR EACH ROW WHEN (NEW.delivery > 0) EXECUTE FUNCTION chaos_delivery_parked();
"""
DROP: Final = """
    DROP TRIGGER chaos_delivery_released ON pgbus_messages;
    DROP TRIGGER chaos_delivery_claimed ON pgbus_messages;
    DROP TRIGGER chaos_delivery_moved ON pgbus_messages;
    DROP TRIGGER chaos_delivery_parked ON pgbus_blocked_executions;
    DROP FUNCTION chaos_delivery_message, chaos_delivery_parked, chaos_delivery_released;
    DROP TABLE chaos_runs, chaos_kills, chaos_deliveries;
"""
BEGAN: Final = """
    INSERT INTO chaos_runs (id, worker, pid, limited, allowed, sole)
    VALUES (%s::bigint, %s::uuid, %s::int, %s::text, %s::int, %s::text)
    RETURNING run
"""
# If this is repeated after a lost reply, the first time is kept.
ENDED: Final = "UPDATE chaos_runs SET ended = clock_timestamp() WHERE run = %s::bigint AND ended IS NULL"
