-- Written by django-pgbus 0.12.0 (commit 0ed62f62) through write_dump.py. Do not edit.

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE FUNCTION public.app_append() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN PERFORM pgbus_append('changes', to_jsonb(NEW.number)); RETURN NULL; END $$;
CREATE FUNCTION public.pgbus_append_in(home name, stream text, stream_id bigint, size bigint, payload json) RETURNS bigint
    LANGUAGE plpgsql
    AS $_$
    DECLARE
        parent text;
        child text;
        taken bigint;
    BEGIN
        IF stream IS NULL OR payload IS NULL THEN
            RAISE null_value_not_allowed USING MESSAGE = 'pgbus_append() expects a stream name and a payload, got NULL.';
        END IF;
        IF stream_id IS NULL THEN
            -- After `flush` has truncated pgbus_streams, other apps' post_migrate receivers may save models before the
            -- streams are declared again. Their entries go to the old table, and are flushed with it.
            SELECT substring(relname FROM '[0-9]+$'), substring(description FROM '[0-9]+$') INTO stream_id, size
            FROM pg_catalog.pg_class, obj_description(oid, 'pg_class') AS description
            WHERE relnamespace = quote_ident(home)::regnamespace AND relname ~ '^pgbus_stream_[0-9]+$'
              AND starts_with(description, 'Stream ' || stream || ', partitions of ')
              AND pg_relation_size(format('%I.pgbus_streams', home)) = 0;
            IF NOT FOUND THEN
                RAISE undefined_object USING
                    MESSAGE = format('There is no stream %L in the database %L.', left(stream, 200), current_database()),
                    HINT = 'Declare the Stream in streams.py of an installed app and run migrate. '
                           'A migration that adds a trigger must first call the ensure() method of the stream.';
            END IF;
        END IF;
        parent := format('%I.pgbus_stream_%s', home, stream_id);
        -- Readers rely on the order that an INSERT has: the table's lock, the transaction id, and then the position.
        EXECUTE format('LOCK TABLE ONLY %s IN ROW EXCLUSIVE MODE', parent);
        PERFORM pg_current_xact_id();
        taken := nextval(parent || '_position');
        child := parent || '_p' || taken / size;
        IF pg_partition_root(to_regclass(child)) IS NULL THEN
            EXECUTE format('SELECT FROM %I.pgbus_streams WHERE id = $1 FOR NO KEY UPDATE', home) USING stream_id;
            -- The previous holder of the row may have attached the partition. Opening a relation refreshes the catalog
            -- cache, which waiting for a row does not.
            PERFORM pg_relation_size(parent || '_position');
            IF pg_partition_root(to_regclass(child)) IS NOT NULL THEN
                NULL;
            ELSIF (SELECT pg_get_userbyid(relowner) = current_user FROM pg_catalog.pg_class WHERE oid = parent::regclass) THEN
                EXECUTE format('SELECT %I.pgbus_attach_partition_in($1, $2, $3)', home) USING home, stream_id, taken / size;
            ELSE
                EXECUTE format('SELECT %I.pgbus_attach_partition($1, $2)', home) USING stream_id, taken / size;
            END IF;
        END IF;
        EXECUTE format('INSERT INTO %s (position, payload) VALUES ($1, $2)', parent) USING taken, payload;
        RETURN taken;
    END
$_$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.pgbus_streams (
    id bigint NOT NULL,
    name character varying(100) NOT NULL,
    partition_size bigint NOT NULL,
    retention interval,
    drops_unhandled boolean DEFAULT false NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    retention_removed_at timestamp with time zone
);
CREATE FUNCTION public.pgbus_append(stream text, payload json) RETURNS bigint
    LANGUAGE sql
    BEGIN ATOMIC
 SELECT public.pgbus_append_in(((pg_identify_object_as_address(('pg_class'::regclass)::oid, ('public.pgbus_streams'::regclass)::oid, 0)).object_names[1])::name, pgbus_append.stream, min(log.id), min(log.partition_size), pgbus_append.payload) AS pgbus_append_in
    FROM public.pgbus_streams log
   WHERE ((log.name)::text = pgbus_append.stream);
END;
CREATE FUNCTION public.pgbus_append(stream text, payload jsonb) RETURNS bigint
    LANGUAGE sql
    BEGIN ATOMIC
 SELECT public.pgbus_append_in(((pg_identify_object_as_address(('pg_class'::regclass)::oid, ('public.pgbus_streams'::regclass)::oid, 0)).object_names[1])::name, pgbus_append.stream, min(log.id), min(log.partition_size), (pgbus_append.payload)::json) AS pgbus_append_in
    FROM public.pgbus_streams log
   WHERE ((log.name)::text = pgbus_append.stream);
END;
CREATE FUNCTION public.pgbus_append(stream text, payload text) RETURNS bigint
    LANGUAGE sql
    BEGIN ATOMIC
 SELECT public.pgbus_append_in(((pg_identify_object_as_address(('pg_class'::regclass)::oid, ('public.pgbus_streams'::regclass)::oid, 0)).object_names[1])::name, pgbus_append.stream, min(log.id), min(log.partition_size), (pgbus_append.payload)::json) AS pgbus_append_in
    FROM public.pgbus_streams log
   WHERE ((log.name)::text = pgbus_append.stream);
END;
CREATE FUNCTION public.pgbus_archive_success(job_id bigint, job_delivery integer, claimed_microseconds double precision, job_result text, ran_for double precision) RETURNS boolean
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
BEGIN
    WITH done AS (
        DELETE FROM pgbus_messages
        WHERE id = job_id
          AND (delivery, claimed_at) = (job_delivery, to_timestamp(claimed_microseconds / 1e6))
          AND leased_until IS NOT NULL
        RETURNING id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id,
                  event_id, topic, enqueued_at, worker, discard_requested
    )
    INSERT INTO pgbus_archive (
        id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic,
        enqueued_at, worker, outcome, result, result_types, note, started_at, finished_at
    )
    SELECT id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic,
           enqueued_at, worker, 'succeeded',
           split_part(job_result, chr(10), 1)::json, nullif(split_part(job_result, chr(10), 2), '')::json,
           CASE WHEN discard_requested THEN 'The discard came too late.' ELSE '' END,
           statement_timestamp() - make_interval(secs => ran_for), statement_timestamp()
    FROM done;
    RETURN FOUND;
END
$$;
CREATE FUNCTION public.pgbus_attach_partition_in(home name, stream bigint, number bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
    
    DECLARE
        caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
        parent text := format('%I.%I', home, 'pgbus_stream_' || stream);
        child text := format('%I.%I', home, 'pgbus_stream_' || stream || '_p' || number);
        size bigint;
    BEGIN
        
        IF NOT has_table_privilege(caller, parent, 'INSERT') OR EXISTS (
            SELECT FROM pg_class
            WHERE oid IN (to_regclass(parent), to_regclass(child)) AND pg_get_userbyid(relowner) <> current_user
        ) THEN
            RAISE insufficient_privilege USING MESSAGE = format(
                'permission denied for %s: role %s needs INSERT on it, and role %s must own it and its partitions',
                parent, caller, current_user
            );
        END IF;
        EXECUTE format('SELECT partition_size FROM %I.pgbus_streams WHERE id = $1', home)
            INTO STRICT size USING stream;
        -- No IF NOT EXISTS: it would accept a table that another role created after the check above.
        IF NOT EXISTS (
            SELECT FROM pg_class WHERE oid = to_regclass(child) AND pg_get_userbyid(relowner) = current_user
        ) THEN
            EXECUTE format('CREATE TABLE %s (LIKE %s INCLUDING ALL)', child, parent);
        END IF;
        
        EXECUTE format(
            'CREATE OR REPLACE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON %s FOR EACH STATEMENT '
            'EXECUTE FUNCTION %I.pgbus_take_transaction_id()', child, home
        );
        EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER pgbus_take_transaction_id', child);
        EXECUTE format(
            'ALTER TABLE %s ALTER position SET DEFAULT nextval(%L::text)', child, 'pgbus_stream_' || stream || '_position'
        );
        IF to_regclass(child || '_position_idx') IS NOT NULL THEN
            EXECUTE format(
                'ALTER TABLE %s REPLICA IDENTITY USING INDEX %I',
                child, 'pgbus_stream_' || stream || '_p' || number || '_position_idx'
            );
        END IF;
        EXECUTE format(
            'ALTER TABLE %s ATTACH PARTITION %s FOR VALUES FROM (%s) TO (%s)',
            parent, child, number * size, (number + 1) * size
        );
    END
$_$;
CREATE FUNCTION public.pgbus_attach_partition(stream bigint, number bigint) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    BEGIN ATOMIC
 SELECT public.pgbus_attach_partition_in(pg_namespace.nspname, pgbus_attach_partition.stream, pgbus_attach_partition.number) AS pgbus_attach_partition_in
    FROM (pg_class
      JOIN pg_namespace ON ((pg_namespace.oid = pg_class.relnamespace)))
   WHERE (pg_class.oid = ('public.pgbus_streams'::regclass)::oid);
END;
CREATE FUNCTION public.pgbus_check_features() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    required text[];
BEGIN
    IF json_typeof(OLD.constraints -> 0) IS DISTINCT FROM 'array' OR NEW.worker = '00000000-0000-0000-0000-000000000000' THEN
        RETURN NEW;
    END IF;
    required := ARRAY(SELECT json_array_elements_text(OLD.constraints -> 0));
    IF required <@ coalesce((SELECT string_to_array(features, ',') FROM pgbus_workers WHERE id = NEW.worker), '{}') THEN
        RETURN NEW;
    END IF;
    DELETE FROM pgbus_messages WHERE id = OLD.id;
    INSERT INTO pgbus_blocked_executions (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                          constraints, batch_id, event_id, topic, enqueued_at, suspect, waits_for, key)
    VALUES (OLD.id, OLD.queue, OLD.priority, OLD.task, OLD.backend, OLD.payload, OLD.delivery, OLD.attempts, OLD.errors,
            OLD.constraints, OLD.batch_id, OLD.event_id, OLD.topic, OLD.enqueued_at, OLD.suspect, 'feature',
            OLD.queue || ': ' || left(array_to_string(required, ',', '?'), 400));
    PERFORM pg_notify('pgbus', json_build_array('ready', OLD.queue, OLD.priority, OLD.suspect, OLD.position)::text);
    RETURN NULL;
END
$$;
CREATE FUNCTION public.pgbus_create_log_in(home name, stream bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
    
    DECLARE
        caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
        parent text := format('%I.%I', home, 'pgbus_stream_' || stream);
        positions text := format('%I.%I', home, 'pgbus_stream_' || stream || '_position');
        description text;
    BEGIN
        IF NOT has_table_privilege(caller, format('%I.pgbus_streams', home), 'INSERT') THEN
            RAISE insufficient_privilege USING MESSAGE = format(
                'permission denied to create a stream: role %s needs INSERT on pgbus_streams', caller
            );
        END IF;
        EXECUTE format(
            'SELECT ''Stream '' || name || '', partitions of '' || partition_size FROM %I.pgbus_streams WHERE id = $1',
            home
        ) INTO STRICT description USING stream;
        EXECUTE format('CREATE SEQUENCE %s AS bigint CACHE 1', positions);
        EXECUTE format(
            $table$
            CREATE TABLE %s (
                position bigint NOT NULL DEFAULT nextval(%L),
                appended_at timestamptz NOT NULL DEFAULT statement_timestamp(),
                payload json NOT NULL,
                
                CONSTRAINT pgbus_appended_at_is_a_datetime CHECK (
                    isfinite(appended_at)
                    AND appended_at >= '0001-01-02 00:00+00' AND appended_at < '9999-12-31 00:00+00'
                )
            ) PARTITION BY RANGE (position)
            $table$, parent, positions
        );
        EXECUTE format('ALTER SEQUENCE %s OWNED BY %s.position', positions, parent);
        
        EXECUTE format(
            'CREATE OR REPLACE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON %s FOR EACH STATEMENT '
            'EXECUTE FUNCTION %I.pgbus_take_transaction_id()', parent, home
        );
        EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER pgbus_take_transaction_id', parent);
        EXECUTE format('CREATE UNIQUE INDEX %I ON %s (position)', 'pgbus_stream_' || stream || '_pkey', parent);
        EXECUTE format('ALTER TABLE %s REPLICA IDENTITY USING INDEX %I', parent, 'pgbus_stream_' || stream || '_pkey');
        EXECUTE format('COMMENT ON TABLE %s IS %L', parent, description);
        EXECUTE format('GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %I', parent, caller);
        EXECUTE format('GRANT USAGE, SELECT ON SEQUENCE %s TO %I', positions, caller);
    END
$_$;
CREATE FUNCTION public.pgbus_create_log(stream bigint) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    BEGIN ATOMIC
 SELECT public.pgbus_create_log_in(pg_namespace.nspname, pgbus_create_log.stream) AS pgbus_create_log_in
    FROM (pg_class
      JOIN pg_namespace ON ((pg_namespace.oid = pg_class.relnamespace)))
   WHERE (pg_class.oid = ('public.pgbus_streams'::regclass)::oid);
END;
CREATE FUNCTION public.pgbus_detach_partition_in(home name, stream bigint, number bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    
    DECLARE
        caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
        parent text := format('%I.%I', home, 'pgbus_stream_' || stream);
        child text := format('%I.%I', home, 'pgbus_stream_' || stream || '_p' || number);
    BEGIN
        
        IF NOT has_table_privilege(caller, parent, 'DELETE') OR EXISTS (
            SELECT FROM pg_class
            WHERE oid IN (to_regclass(parent), to_regclass(child)) AND pg_get_userbyid(relowner) <> current_user
        ) THEN
            RAISE insufficient_privilege USING MESSAGE = format(
                'permission denied for %s: role %s needs DELETE on it, and role %s must own it and its partitions',
                parent, caller, current_user
            );
        END IF;
        EXECUTE format(
            'ALTER TABLE %s DETACH PARTITION %s %s', parent, child,
            (SELECT 'FINALIZE' FROM pg_inherits WHERE inhrelid = to_regclass(child) AND inhdetachpending)
        );
    END
$$;
CREATE FUNCTION public.pgbus_detach_partition(stream bigint, number bigint) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    BEGIN ATOMIC
 SELECT public.pgbus_detach_partition_in(pg_namespace.nspname, pgbus_detach_partition.stream, pgbus_detach_partition.number) AS pgbus_detach_partition_in
    FROM (pg_class
      JOIN pg_namespace ON ((pg_namespace.oid = pg_class.relnamespace)))
   WHERE (pg_class.oid = ('public.pgbus_streams'::regclass)::oid);
END;
CREATE FUNCTION public.pgbus_drop_partition_in(home name, stream bigint, number bigint) RETURNS void
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    
    DECLARE
        caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
        parent text := format('%I.%I', home, 'pgbus_stream_' || stream);
        child text := format('%I.%I', home, 'pgbus_stream_' || stream || '_p' || number);
    BEGIN
        
        IF NOT has_table_privilege(caller, parent, 'DELETE') OR EXISTS (
            SELECT FROM pg_class
            WHERE oid IN (to_regclass(parent), to_regclass(child)) AND pg_get_userbyid(relowner) <> current_user
        ) THEN
            RAISE insufficient_privilege USING MESSAGE = format(
                'permission denied for %s: role %s needs DELETE on it, and role %s must own it and its partitions',
                parent, caller, current_user
            );
        END IF;
        EXECUTE format('DROP TABLE IF EXISTS %s', child);
    END
$$;
CREATE FUNCTION public.pgbus_drop_partition(stream bigint, number bigint) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    BEGIN ATOMIC
 SELECT public.pgbus_drop_partition_in(pg_namespace.nspname, pgbus_drop_partition.stream, pgbus_drop_partition.number) AS pgbus_drop_partition_in
    FROM (pg_class
      JOIN pg_namespace ON ((pg_namespace.oid = pg_class.relnamespace)))
   WHERE (pg_class.oid = ('public.pgbus_streams'::regclass)::oid);
END;
CREATE FUNCTION public.pgbus_end_concurrent_waits() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    DELETE FROM pgbus_concurrent_waits WHERE job_id = OLD.job_id;
    RETURN NULL;
END
$$;
CREATE FUNCTION public.pgbus_keep_ordered_slot() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF coalesce(
        (SELECT true FROM pgbus_messages WHERE id = OLD.message_id),
        (SELECT true FROM pgbus_delayed WHERE id = OLD.message_id),
        (SELECT waits_for <> 'semaphore' FROM pgbus_blocked_executions WHERE id = OLD.message_id),
        (SELECT strpos(constraints::text, '"on_dead_letter": "halt"') > 0 FROM pgbus_dead_letters WHERE id = OLD.message_id)
    ) THEN
        UPDATE pgbus_semaphore_slots SET leased_until = NULL
        WHERE message_id = OLD.message_id AND OLD.leased_until IS NOT NULL;
        RETURN NULL;
    END IF;
    RETURN OLD;
END
$$;
CREATE FUNCTION public.pgbus_next_in_turn(limit_key text, wanted integer, most integer, leaving bigint[]) RETURNS TABLE(job_id bigint, job_priority smallint, job_share text)
    LANGUAGE plpgsql ROWS 10
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    AS $$
DECLARE
    slots_held jsonb := (
        SELECT coalesce(jsonb_object_agg(share, jobs), '{}')
        FROM (
            SELECT coalesce(
                       (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_messages WHERE id = slot.message_id),
                       (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_delayed WHERE id = slot.message_id),
                       (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_blocked_executions WHERE id = slot.message_id),
                       ''
                   ) AS share,
                   count(*) AS jobs
            FROM pgbus_semaphore_slots AS slot
            WHERE slot.key = limit_key AND slot.message_id <> ALL (leaving)
            GROUP BY 1
        ) AS holders
    );
    open_queues text[] := ARRAY(
        WITH RECURSIVE queues (name) AS (
            SELECT ''::text
            UNION ALL
            SELECT (
                SELECT queue::text FROM pgbus_blocked_executions
                WHERE key = limit_key AND queue > queues.name AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                ORDER BY queue LIMIT 1
            )
            FROM queues WHERE name IS NOT NULL
        )
        SELECT name FROM queues WHERE name > '' AND NOT coalesce(queues.name = ANY (ARRAY(SELECT state.queue FROM pgbus_queue_states AS state WHERE (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp()) ORDER BY 1)), false)
    );
    served_by_priority jsonb := (SELECT turns FROM pgbus_semaphores WHERE key = limit_key);
    picked bigint[] := '{}';
    at_most_priority int := 32767;
    served_last text;
    lap_ends_at text COLLATE "C";
    from_share text;
    has_wrapped boolean;
    slots int;
    fewest int;
    fewest_in_next_lap int;
BEGIN
    LOOP  -- for each priority
        job_priority := (
            SELECT max(job.priority) FROM unnest(open_queues) AS open_queue, LATERAL (
                SELECT priority FROM pgbus_blocked_executions WHERE key = limit_key AND queue = open_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                AND priority <= at_most_priority ORDER BY priority DESC LIMIT 1
            ) AS job
        );
        EXIT WHEN job_priority IS NULL;
        at_most_priority := job_priority - 1;
        served_last := coalesce(served_by_priority ->> job_priority::text, '');
        fewest := 0;
        WHILE fewest IS NOT NULL LOOP  -- for each lap
            lap_ends_at := served_last;
            from_share := served_last || chr(1);
            has_wrapped := false;
            fewest_in_next_lap := NULL;
            LOOP  -- for each share
                job_share := (
                    SELECT min(job.share) FROM unnest(open_queues) AS open_queue, LATERAL (
                        SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") AS share
                        FROM pgbus_blocked_executions WHERE key = limit_key AND queue = open_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                        AND priority = job_priority AND (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") >= from_share
                        ORDER BY 1 LIMIT 1
                    ) AS job
                );
                IF job_share IS NULL AND NOT has_wrapped THEN
                    has_wrapped := true;
                    from_share := '';
                    CONTINUE;
                END IF;
                EXIT WHEN job_share IS NULL OR (has_wrapped AND job_share > lap_ends_at);
                from_share := job_share || chr(1);
                slots := coalesce((slots_held ->> job_share)::int, 0);
                CONTINUE WHEN slots >= most AND job_share <> '';
                IF wanted = 0 THEN
                    RETURN NEXT;
                    RETURN;
                END IF;
                IF slots = fewest THEN
                    job_id := (
                        SELECT min(job.id) FROM unnest(open_queues) AS open_queue, LATERAL (
                            SELECT id FROM pgbus_blocked_executions WHERE key = limit_key AND queue = open_queue AND ((waits_for = 'semaphore' AND due_at IS NULL) IS TRUE)
                            AND priority = job_priority AND (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") = job_share
                            AND id <> ALL (picked) ORDER BY id + 0 LIMIT 1 FOR UPDATE SKIP LOCKED
                        ) AS job
                    );
                    CONTINUE WHEN job_id IS NULL;
                    RETURN NEXT;
                    picked := picked || job_id;
                    IF cardinality(picked) = wanted THEN
                        RETURN;
                    END IF;
                    served_last := job_share;
                    slots := slots + 1;
                    slots_held := slots_held || jsonb_build_object(job_share, slots);
                END IF;
                IF slots > fewest THEN
                    fewest_in_next_lap := least(fewest_in_next_lap, slots);
                END IF;
            END LOOP;
            fewest := fewest_in_next_lap;
        END LOOP;
    END LOOP;
END
$$;
CREATE FUNCTION public.pgbus_offer_share_slot(parked_id bigint, job_queue text, limit_key text, limit_name text, declared integer, highest integer, job_share text, most integer, OUT free_slot integer, OUT slots integer, OUT was_full boolean) RETURNS record
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
BEGIN
    was_full := CASE WHEN most IS NULL THEN false ELSE most <= (
        SELECT count(*) FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = limit_key AND job_share = coalesce(
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_messages WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_delayed WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_blocked_executions WHERE id = slot.message_id)
        )
    ) END;
    IF was_full THEN
        RETURN;
    END IF;
    SELECT * FROM pgbus_offer_slot(parked_id, job_queue, limit_key, limit_name, declared, highest)
    INTO free_slot, slots, was_full;
    IF free_slot IS NULL THEN
        RETURN;
    END IF;
    PERFORM FROM pgbus_blocked_executions
    WHERE waits_for = 'semaphore' AND key = limit_key AND due_at IS NULL AND id IS DISTINCT FROM parked_id
    ORDER BY due_at, priority DESC, id LIMIT 1;
    IF FOUND OR current_setting('transaction_isolation') <> 'read committed' OR (CASE WHEN most IS NULL THEN false ELSE most <= (
        SELECT count(*) FROM pgbus_semaphore_slots AS slot
        WHERE slot.key = limit_key AND job_share = coalesce(
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_messages WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_delayed WHERE id = slot.message_id),
            (SELECT (coalesce(left(split_part(constraints::text, '"share": "', 2), 16), '') COLLATE "C") FROM pgbus_blocked_executions WHERE id = slot.message_id)
        )
    ) END) THEN
        free_slot := NULL;
    END IF;
END
$$;
CREATE FUNCTION public.pgbus_offer_slot(parked_id bigint, job_queue text, limit_key text, limit_name text, declared integer, highest integer, OUT free_slot integer, OUT slots integer, OUT was_full boolean) RETURNS record
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    held int[];
BEGIN
    SELECT coalesce((SELECT least(value, highest) FROM pgbus_limit_overrides AS override WHERE override.kind = 'semaphore' AND override.key = limit_key), declared),
           ARRAY(SELECT ordinal FROM pgbus_semaphore_slots WHERE key = limit_key ORDER BY ordinal)
    INTO slots, held;
    was_full := cardinality(held) >= slots;
    IF was_full OR slots < ANY (held) THEN
        RETURN;
    END IF;
    IF (SELECT id FROM pgbus_blocked_executions WHERE waits_for = 'semaphore' AND key = limit_key AND due_at IS NULL ORDER BY due_at, priority DESC, id LIMIT 1) IS DISTINCT FROM parked_id
       OR (SELECT (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp()) FROM pgbus_queue_states AS state WHERE state.queue = job_queue) IS TRUE THEN
        RETURN;
    END IF;
    PERFORM FROM pgbus_semaphores WHERE key = limit_key AND capacity = declared FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        INSERT INTO pgbus_semaphores (key, name, capacity)
        SELECT limit_key, limit_name, declared
        WHERE CASE
            WHEN EXISTS (SELECT FROM pgbus_semaphores WHERE key = limit_key) THEN false
            WHEN set_config('pgbus.announced', (coalesce(nullif(current_setting('pgbus.announced', true), ''), '0')::int + 1)::text, true)::int > 100 THEN true
            ELSE pg_try_advisory_xact_lock(hashtextextended(limit_key, 20618))
        END
        ON CONFLICT DO NOTHING;
    END IF;
    IF FOUND THEN
        free_slot := 1;
        WHILE held[free_slot] = free_slot LOOP
            free_slot := free_slot + 1;
        END LOOP;
    END IF;
END
$$;
CREATE FUNCTION public.pgbus_promote_new(job_id bigint, job_queue text, limit_key text, limit_name text, declared integer, highest integer, slot_duration double precision, is_ordered boolean, max_wait text, OUT job_priority smallint, OUT is_suspect boolean, OUT job_position bigint, OUT slots integer, OUT was_full boolean) RETURNS record
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    offer record;
BEGIN
    PERFORM set_config('lock_timeout', max_wait, true);
    offer := pgbus_offer_slot(job_id, job_queue, limit_key, limit_name, declared, highest);
    slots := offer.slots;
    was_full := offer.was_full;
    IF offer.free_slot IS NULL THEN
        RETURN;
    END IF;
    PERFORM FROM pgbus_blocked_executions WHERE id = job_id FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration, ordered)
        VALUES (job_id, limit_key, offer.free_slot, slot_duration, is_ordered)
        ON CONFLICT DO NOTHING;
    END IF;
    IF FOUND THEN
        WITH removed AS (
            DELETE FROM pgbus_blocked_executions WHERE id = job_id
            RETURNING id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic, enqueued_at, suspect
        )
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic, enqueued_at, suspect)
        TABLE removed
        RETURNING priority, suspect, position INTO job_priority, is_suspect, job_position;
    END IF;
END
$$;
CREATE FUNCTION public.pgbus_promote_new_in_share(job_id bigint, job_queue text, limit_key text, limit_name text, declared integer, highest integer, slot_duration double precision, is_ordered boolean, max_wait text, job_share text, most integer, OUT job_priority smallint, OUT is_suspect boolean, OUT job_position bigint, OUT slots integer, OUT was_full boolean) RETURNS record
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    offer record;
BEGIN
    PERFORM set_config('lock_timeout', max_wait, true);
    offer := pgbus_offer_share_slot(job_id, job_queue, limit_key, limit_name, declared, highest, job_share, most);
    slots := offer.slots;
    was_full := offer.was_full;
    IF offer.free_slot IS NULL THEN
        RETURN;
    END IF;
    PERFORM FROM pgbus_blocked_executions WHERE id = job_id FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration, ordered)
        VALUES (job_id, limit_key, offer.free_slot, slot_duration, is_ordered)
        ON CONFLICT DO NOTHING;
    END IF;
    IF FOUND THEN
        WITH removed AS (
            DELETE FROM pgbus_blocked_executions WHERE id = job_id
            RETURNING id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic, enqueued_at, suspect
        )
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, delivery, attempts, errors, constraints, batch_id, event_id, topic, enqueued_at, suspect)
        TABLE removed
        RETURNING priority, suspect, position INTO job_priority, is_suspect, job_position;
    END IF;
END
$$;
CREATE FUNCTION public.pgbus_send_parked(job_queue text, job_priority smallint, job_task text, job_backend text, job_payload json, job_rules json, job_batch bigint, unique_key text, unique_name text, limit_key text, expires double precision, OUT job_id bigint, OUT holder bigint, OUT is_paused boolean) RETURNS record
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
BEGIN
    IF unique_key IS NULL THEN
        job_id := nextval('pgbus_task_id');
    ELSE
        PERFORM FROM pgbus_uniqueness_keys WHERE key = unique_key;
        IF FOUND THEN
            SELECT message_id
            FROM pgbus_uniqueness_keys AS held
            WHERE key = unique_key
              AND xmax IN ('0', xmin)
              AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE
            INTO holder;
        END IF;
        IF NOT FOUND THEN
            INSERT INTO pgbus_uniqueness_keys (key, name, message_id, strategy, queue)
            SELECT unique_key, unique_name, nextval('pgbus_task_id'), 'until_executed', job_queue
            WHERE NOT EXISTS (SELECT FROM pgbus_uniqueness_keys AS held WHERE held.key = 'pgbus-stopping:' || left(encode(sha256(convert_to(unique_key, 'UTF8')), 'hex'), 32) AND held.strategy = 'until_executed' OFFSET 0)
            ON CONFLICT (key) DO NOTHING
            RETURNING message_id INTO job_id;
        END IF;
        IF job_id IS NULL THEN
            RETURN;
        END IF;
    END IF;
    INSERT INTO pgbus_blocked_executions (
        id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at, waits_for, key, semaphore, deadline
    ) VALUES (
        job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp(),
        'semaphore', limit_key, limit_key, extract(epoch FROM statement_timestamp())::float8 + expires
    )
    RETURNING (SELECT (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp()) FROM pgbus_queue_states AS state WHERE state.queue = job_queue) IS TRUE INTO is_paused;
END
$$;
CREATE FUNCTION public.pgbus_send_unique(job_queue text, job_priority smallint, job_task text, job_backend text, job_payload json, job_rules json, job_batch bigint, unique_key text, unique_name text) RETURNS bigint[]
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    job_id bigint;
    job_position bigint;
    holder bigint;
BEGIN
    PERFORM FROM pgbus_uniqueness_keys WHERE key = unique_key;
    IF FOUND THEN
        SELECT message_id
        FROM pgbus_uniqueness_keys AS held
        WHERE key = unique_key
          AND xmax IN ('0', xmin)
          AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE
        INTO holder;
    END IF;
    IF NOT FOUND THEN
        INSERT INTO pgbus_uniqueness_keys (key, name, message_id, strategy, queue)
        SELECT unique_key, unique_name, nextval('pgbus_task_id'), 'until_executed', job_queue
        WHERE NOT EXISTS (SELECT FROM pgbus_uniqueness_keys AS held WHERE held.key = 'pgbus-stopping:' || left(encode(sha256(convert_to(unique_key, 'UTF8')), 'hex'), 32) AND held.strategy = 'until_executed' OFFSET 0)
        ON CONFLICT (key) DO NOTHING
        RETURNING message_id INTO job_id;
    END IF;
    IF job_id IS NULL THEN
        RETURN ARRAY[holder];
    END IF;
    INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at)
    VALUES (job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp())
    RETURNING position INTO job_position;
    RETURN ARRAY[job_id, job_position];
END
$$;
CREATE FUNCTION public.pgbus_send_with_slot(job_queue text, job_priority smallint, job_task text, job_backend text, job_payload json, job_rules json, job_batch bigint, unique_key text, unique_name text, limit_key text, limit_name text, declared integer, highest integer, slot_duration double precision, is_ordered boolean, max_wait text, expires double precision, may_park boolean, OUT job_id bigint, OUT job_position bigint, OUT holder bigint, OUT is_paused boolean, OUT slots integer, OUT is_refused boolean) RETURNS record
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    offer record;
BEGIN
    IF max_wait IS NOT NULL THEN
        PERFORM set_config('lock_timeout', max_wait, true);
    END IF;
    IF unique_key IS NULL THEN
        job_id := nextval('pgbus_task_id');
    ELSE
        PERFORM FROM pgbus_uniqueness_keys WHERE key = unique_key;
        IF FOUND THEN
            SELECT message_id
            FROM pgbus_uniqueness_keys AS held
            WHERE key = unique_key
              AND xmax IN ('0', xmin)
              AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE
            INTO holder;
        END IF;
        IF NOT FOUND THEN
            INSERT INTO pgbus_uniqueness_keys (key, name, message_id, strategy, queue)
            SELECT unique_key, unique_name, nextval('pgbus_task_id'), 'until_executed', job_queue
            WHERE NOT EXISTS (SELECT FROM pgbus_uniqueness_keys AS held WHERE held.key = 'pgbus-stopping:' || left(encode(sha256(convert_to(unique_key, 'UTF8')), 'hex'), 32) AND held.strategy = 'until_executed' OFFSET 0)
            ON CONFLICT (key) DO NOTHING
            RETURNING message_id INTO job_id;
        END IF;
        IF job_id IS NULL THEN
            RETURN;
        END IF;
    END IF;
    offer := pgbus_offer_slot(NULL, job_queue, limit_key, limit_name, declared, highest);
    slots := offer.slots;
    IF offer.free_slot IS NOT NULL THEN
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration, ordered)
        VALUES (job_id, limit_key, offer.free_slot, slot_duration, is_ordered)
        ON CONFLICT DO NOTHING;
    END IF;
    IF offer.free_slot IS NOT NULL AND FOUND THEN
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at)
        VALUES (job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp())
        RETURNING position INTO job_position;
    ELSIF may_park THEN
        INSERT INTO pgbus_blocked_executions (
            id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at, waits_for, key, semaphore, deadline
        ) VALUES (
            job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp(),
            'semaphore', limit_key, limit_key, extract(epoch FROM statement_timestamp())::float8 + expires
        )
        RETURNING (SELECT (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp()) FROM pgbus_queue_states AS state WHERE state.queue = job_queue) IS TRUE INTO is_paused;
    ELSIF offer.was_full THEN
        SELECT slots BETWEEN 1 AND count(*) INTO is_refused
        FROM pgbus_semaphore_slots AS held
        WHERE key = limit_key AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE;
    END IF;
END
$$;
CREATE FUNCTION public.pgbus_send_with_slot_in_share(job_queue text, job_priority smallint, job_task text, job_backend text, job_payload json, job_rules json, job_batch bigint, unique_key text, unique_name text, limit_key text, limit_name text, declared integer, highest integer, slot_duration double precision, is_ordered boolean, max_wait text, job_share text, most integer, expires double precision, may_park boolean, OUT job_id bigint, OUT job_position bigint, OUT holder bigint, OUT is_paused boolean, OUT slots integer, OUT is_refused boolean) RETURNS record
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
    offer record;
BEGIN
    IF max_wait IS NOT NULL THEN
        PERFORM set_config('lock_timeout', max_wait, true);
    END IF;
    IF unique_key IS NULL THEN
        job_id := nextval('pgbus_task_id');
    ELSE
        PERFORM FROM pgbus_uniqueness_keys WHERE key = unique_key;
        IF FOUND THEN
            SELECT message_id
            FROM pgbus_uniqueness_keys AS held
            WHERE key = unique_key
              AND xmax IN ('0', xmin)
              AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE
            INTO holder;
        END IF;
        IF NOT FOUND THEN
            INSERT INTO pgbus_uniqueness_keys (key, name, message_id, strategy, queue)
            SELECT unique_key, unique_name, nextval('pgbus_task_id'), 'until_executed', job_queue
            WHERE NOT EXISTS (SELECT FROM pgbus_uniqueness_keys AS held WHERE held.key = 'pgbus-stopping:' || left(encode(sha256(convert_to(unique_key, 'UTF8')), 'hex'), 32) AND held.strategy = 'until_executed' OFFSET 0)
            ON CONFLICT (key) DO NOTHING
            RETURNING message_id INTO job_id;
        END IF;
        IF job_id IS NULL THEN
            RETURN;
        END IF;
    END IF;
    offer := pgbus_offer_share_slot(NULL, job_queue, limit_key, limit_name, declared, highest, job_share, most);
    slots := offer.slots;
    IF offer.free_slot IS NOT NULL THEN
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration, ordered)
        VALUES (job_id, limit_key, offer.free_slot, slot_duration, is_ordered)
        ON CONFLICT DO NOTHING;
    END IF;
    IF offer.free_slot IS NOT NULL AND FOUND THEN
        INSERT INTO pgbus_messages (id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at)
        VALUES (job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp())
        RETURNING position INTO job_position;
    ELSIF may_park THEN
        INSERT INTO pgbus_blocked_executions (
            id, queue, priority, task, backend, payload, constraints, batch_id, enqueued_at, waits_for, key, semaphore, deadline
        ) VALUES (
            job_id, job_queue, job_priority, job_task, job_backend, job_payload, job_rules, job_batch, statement_timestamp(),
            'semaphore', limit_key, limit_key, extract(epoch FROM statement_timestamp())::float8 + expires
        )
        RETURNING (SELECT (state.paused_at IS NOT NULL OR state.paused_until > statement_timestamp()) FROM pgbus_queue_states AS state WHERE state.queue = job_queue) IS TRUE INTO is_paused;
    ELSIF offer.was_full THEN
        SELECT slots BETWEEN 1 AND count(*) INTO is_refused
        FROM pgbus_semaphore_slots AS held
        WHERE key = limit_key AND (SELECT discard_requested FROM pgbus_messages WHERE id = held.message_id) IS NOT TRUE;
    END IF;
END
$$;
CREATE FUNCTION public.pgbus_take_transaction_id() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
        BEGIN
            PERFORM pg_current_xact_id();
            RETURN NULL;
        END
        $$;
CREATE TABLE public.app_calls (
    id integer NOT NULL,
    name text NOT NULL,
    before_upgrade boolean NOT NULL
);
CREATE SEQUENCE public.app_calls_id_seq
    AS integer
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.app_calls_id_seq OWNED BY public.app_calls.id;
CREATE TABLE public.app_changes (
    number integer
);
CREATE TABLE public.app_dump (
    written_at timestamp with time zone NOT NULL,
    jobs json NOT NULL
);
CREATE TABLE public.app_rows (
    id uuid NOT NULL
);
CREATE TABLE public.django_migrations (
    id bigint NOT NULL,
    app character varying(255) NOT NULL,
    name character varying(255) NOT NULL,
    applied timestamp with time zone NOT NULL
);
ALTER TABLE public.django_migrations ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.django_migrations_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE SEQUENCE public.pgbus_task_id
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE public.pgbus_archive (
    id bigint DEFAULT nextval('public.pgbus_task_id'::regclass) NOT NULL,
    queue character varying(200) NOT NULL,
    priority smallint DEFAULT 0 NOT NULL,
    task text NOT NULL,
    backend character varying(200) DEFAULT 'default'::character varying NOT NULL,
    payload json NOT NULL,
    delivery integer DEFAULT 0 NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    errors jsonb,
    constraints json,
    enqueued_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    outcome character varying(20) NOT NULL,
    result json,
    note text DEFAULT ''::text NOT NULL,
    worker uuid,
    started_at timestamp with time zone,
    finished_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    batch_id bigint,
    event_id uuid,
    topic character varying(255),
    result_types json
)
WITH (autovacuum_vacuum_scale_factor='0.05');
CREATE TABLE public.pgbus_batch_counts (
    id bigint NOT NULL,
    batch_id bigint NOT NULL,
    added integer DEFAULT 0 NOT NULL,
    succeeded integer DEFAULT 0 NOT NULL,
    failed integer DEFAULT 0 NOT NULL
);
ALTER TABLE public.pgbus_batch_counts ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_batch_counts_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_batches (
    id bigint DEFAULT nextval('public.pgbus_task_id'::regclass) NOT NULL,
    description text DEFAULT ''::text NOT NULL,
    properties json NOT NULL,
    callbacks json NOT NULL,
    key text DEFAULT ''::text NOT NULL,
    total bigint DEFAULT 0 NOT NULL,
    succeeded bigint DEFAULT 0 NOT NULL,
    failed bigint DEFAULT 0 NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    finished_at timestamp with time zone,
    tenant text
);
CREATE TABLE public.pgbus_blocked_executions (
    id bigint DEFAULT nextval('public.pgbus_task_id'::regclass) NOT NULL,
    queue character varying(200) NOT NULL,
    priority smallint DEFAULT 0 NOT NULL,
    task text NOT NULL,
    backend character varying(200) DEFAULT 'default'::character varying NOT NULL,
    payload json NOT NULL,
    delivery integer DEFAULT 0 NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    errors jsonb,
    constraints json,
    enqueued_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    waits_for character varying(20) NOT NULL,
    key text NOT NULL,
    semaphore text,
    due_at timestamp with time zone,
    suspect boolean DEFAULT false NOT NULL,
    parked_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    batch_id bigint,
    event_id uuid,
    topic character varying(255),
    deadline double precision,
    released boolean
);
CREATE TABLE public.pgbus_breakers (
    key text NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    failures integer DEFAULT 0 NOT NULL,
    opened_at timestamp with time zone,
    wait double precision DEFAULT 0.0 NOT NULL,
    next_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    is_offered boolean DEFAULT false NOT NULL,
    timer_id bigint,
    probe_id bigint,
    probe_delivery integer,
    failed_id bigint,
    at_most double precision,
    cause jsonb
);
CREATE TABLE public.pgbus_celery_ids (
    task_id text NOT NULL,
    job_id bigint NOT NULL,
    started integer,
    check_at timestamp with time zone NOT NULL
);
CREATE TABLE public.pgbus_compensations (
    job_id bigint NOT NULL,
    name character varying(255) NOT NULL,
    task text NOT NULL,
    queue text NOT NULL,
    priority smallint NOT NULL,
    backend text NOT NULL,
    payload text NOT NULL,
    constraints text,
    due_at timestamp with time zone,
    due_in interval,
    is_dead boolean DEFAULT false NOT NULL
);
CREATE TABLE public.pgbus_concurrent_waits (
    job_id bigint NOT NULL,
    delivery integer NOT NULL,
    step character varying(255) NOT NULL,
    key text,
    checked boolean DEFAULT false NOT NULL
);
CREATE TABLE public.pgbus_dead_letters (
    id bigint DEFAULT nextval('public.pgbus_task_id'::regclass) NOT NULL,
    queue character varying(200) NOT NULL,
    priority smallint DEFAULT 0 NOT NULL,
    task text NOT NULL,
    backend character varying(200) DEFAULT 'default'::character varying NOT NULL,
    payload json NOT NULL,
    delivery integer DEFAULT 0 NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    errors jsonb,
    constraints json,
    enqueued_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    reason character varying(20) NOT NULL,
    worker uuid,
    started_at timestamp with time zone,
    died_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    batch_id bigint,
    event_id uuid,
    topic character varying(255),
    superseded_by bigint
);
CREATE TABLE public.pgbus_delayed (
    id bigint DEFAULT nextval('public.pgbus_task_id'::regclass) NOT NULL,
    queue character varying(200) NOT NULL,
    priority smallint DEFAULT 0 NOT NULL,
    task text NOT NULL,
    backend character varying(200) DEFAULT 'default'::character varying NOT NULL,
    payload json NOT NULL,
    delivery integer DEFAULT 0 NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    errors jsonb,
    constraints json,
    enqueued_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    due_at timestamp with time zone NOT NULL,
    reason character varying(20) DEFAULT 'scheduled'::character varying NOT NULL,
    batch_id bigint,
    event_id uuid,
    topic character varying(255),
    debounce_key text,
    first_call_at timestamp with time zone,
    released_key text,
    released_at timestamp with time zone
);
CREATE TABLE public.pgbus_election (
    office character varying(50) NOT NULL,
    worker uuid NOT NULL,
    until timestamp with time zone NOT NULL
);
CREATE TABLE public.pgbus_event_counts (
    id bigint NOT NULL,
    status character varying(20) NOT NULL,
    reason character varying(20) DEFAULT ''::character varying NOT NULL,
    name text NOT NULL,
    amount bigint DEFAULT 1 NOT NULL,
    last_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);
ALTER TABLE public.pgbus_event_counts ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_event_counts_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_inbox_messages (
    inbox text NOT NULL COLLATE pg_catalog."C",
    message_id text NOT NULL COLLATE pg_catalog."C",
    received_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);
CREATE TABLE public.pgbus_inboxes (
    name text NOT NULL,
    identity uuid,
    updated_at timestamp with time zone DEFAULT statement_timestamp(),
    contacted_at timestamp with time zone,
    received_at timestamp with time zone,
    error text DEFAULT ''::text NOT NULL,
    failing_since timestamp with time zone,
    accepted bigint DEFAULT 0 NOT NULL,
    duplicates bigint DEFAULT 0 NOT NULL,
    rejected bigint DEFAULT 0 NOT NULL,
    dead_lettered bigint DEFAULT 0 NOT NULL,
    dropped bigint DEFAULT 0 NOT NULL,
    dropped_at timestamp with time zone,
    status jsonb NOT NULL
);
CREATE TABLE public.pgbus_job_logs (
    job_id bigint NOT NULL,
    delivery integer NOT NULL,
    attempt integer NOT NULL,
    head text NOT NULL,
    cut bigint NOT NULL,
    tail text NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    check_at timestamp with time zone NOT NULL
);
CREATE TABLE public.pgbus_levels (
    queue character varying(200) NOT NULL,
    priority smallint NOT NULL,
    suspect boolean NOT NULL,
    seen_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);
CREATE TABLE public.pgbus_limit_overrides (
    id bigint NOT NULL,
    kind text NOT NULL,
    key text NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    value integer NOT NULL,
    period double precision,
    changed_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);
ALTER TABLE public.pgbus_limit_overrides ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_limit_overrides_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE SEQUENCE public.pgbus_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE public.pgbus_messages (
    id bigint DEFAULT nextval('public.pgbus_task_id'::regclass) NOT NULL,
    queue character varying(200) NOT NULL,
    priority smallint DEFAULT 0 NOT NULL,
    task text NOT NULL,
    backend character varying(200) DEFAULT 'default'::character varying NOT NULL,
    payload json NOT NULL,
    delivery integer DEFAULT 0 NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    errors jsonb,
    constraints json,
    enqueued_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    "position" bigint DEFAULT nextval(
CASE
    WHEN (pg_current_xact_id() IS NOT NULL) THEN 'public.pgbus_position'::regclass
    ELSE NULL::regclass
END) NOT NULL,
    suspect boolean DEFAULT false NOT NULL,
    started boolean DEFAULT false NOT NULL,
    discard_requested boolean DEFAULT false NOT NULL,
    leased_until timestamp with time zone,
    ready_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    claimed_at timestamp with time zone,
    worker uuid,
    batch_id bigint,
    event_id uuid,
    topic character varying(255),
    interrupt_requested boolean DEFAULT false NOT NULL,
    stack jsonb
)
WITH (fillfactor='45', autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='2000', autovacuum_vacuum_cost_delay='0');
CREATE TABLE public.pgbus_processed_events (
    event_id uuid NOT NULL,
    handler text NOT NULL,
    message_id bigint NOT NULL,
    delivery integer NOT NULL,
    claimed_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    processed_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    leased_until timestamp with time zone,
    completed_at timestamp with time zone,
    topic text
)
WITH (autovacuum_vacuum_scale_factor='0.05');
CREATE TABLE public.pgbus_progress (
    job_id bigint NOT NULL,
    delivery integer NOT NULL,
    done bigint NOT NULL,
    total bigint NOT NULL,
    message text NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    check_at timestamp with time zone NOT NULL
);
CREATE TABLE public.pgbus_queue_states (
    queue character varying(200) NOT NULL,
    paused_at timestamp with time zone,
    paused_by character varying(200) DEFAULT ''::character varying NOT NULL,
    timed_pause_at timestamp with time zone,
    paused_until timestamp with time zone
);
CREATE TABLE public.pgbus_rate_limits (
    key text NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    starts integer,
    period double precision,
    burst integer,
    next_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    wake_at timestamp with time zone,
    released jsonb
);
CREATE TABLE public.pgbus_releases (
    fingerprint character varying(32) NOT NULL,
    core character varying(32) NOT NULL,
    apps jsonb NOT NULL,
    declarations jsonb NOT NULL,
    first_seen_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    deployed_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    migrated_at timestamp with time zone,
    worked_at timestamp with time zone,
    replacements jsonb
);
CREATE TABLE public.pgbus_run_counts (
    id bigint NOT NULL,
    resolution character varying(20) NOT NULL,
    bucket timestamp with time zone NOT NULL,
    queue character varying(200) NOT NULL,
    task text NOT NULL,
    event boolean DEFAULT false NOT NULL,
    succeeded bigint DEFAULT 0 NOT NULL,
    failed bigint DEFAULT 0 NOT NULL,
    dead bigint DEFAULT 0 NOT NULL,
    snoozed bigint DEFAULT 0 NOT NULL,
    superseded bigint DEFAULT 0 NOT NULL,
    handed_back bigint DEFAULT 0 NOT NULL,
    run_seconds double precision DEFAULT 0.0 NOT NULL,
    wait_seconds double precision DEFAULT 0.0 NOT NULL,
    longest double precision DEFAULT 0.0 NOT NULL,
    run bigint[] NOT NULL,
    wait bigint[] NOT NULL,
    fine_run numeric,
    fine_wait numeric
);
ALTER TABLE public.pgbus_run_counts ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_run_counts_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_schedule_jobs (
    schedule_id bigint NOT NULL,
    job_id bigint NOT NULL,
    started_ids text
);
CREATE TABLE public.pgbus_schedule_versions (
    fingerprint character varying(32) NOT NULL,
    first_seen_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    expires_at timestamp with time zone NOT NULL
);
CREATE TABLE public.pgbus_schedules (
    id bigint NOT NULL,
    name character varying(200) NOT NULL,
    task text NOT NULL,
    payload text NOT NULL,
    backend text,
    queue character varying(200),
    priority smallint,
    cron text,
    every interval,
    timezone text NOT NULL,
    missed text DEFAULT 'latest'::text NOT NULL,
    max_missed integer DEFAULT 100 NOT NULL,
    overlap text DEFAULT 'allow'::text NOT NULL,
    declared_by jsonb,
    removed_at timestamp with time zone,
    paused_at timestamp with time zone,
    paused_by text DEFAULT ''::text NOT NULL,
    next_slot timestamp with time zone NOT NULL,
    due_at timestamp with time zone NOT NULL,
    last_slot timestamp with time zone,
    last_job_id bigint,
    last_enqueued_at timestamp with time zone,
    skips jsonb,
    error text DEFAULT ''::text NOT NULL,
    error_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    history jsonb,
    tenant text,
    CONSTRAINT pgbus_schedules_one_timing CHECK ((((cron IS NULL) AND (every IS NOT NULL)) OR ((cron IS NOT NULL) AND (every IS NULL))))
);
ALTER TABLE public.pgbus_schedules ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_schedules_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_semaphore_slots (
    message_id bigint NOT NULL,
    key text NOT NULL,
    ordinal integer NOT NULL,
    duration double precision NOT NULL,
    leased_until timestamp with time zone,
    taken_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    ordered boolean DEFAULT false NOT NULL,
    CONSTRAINT pgbus_slots_from_one CHECK ((ordinal >= 1))
);
CREATE TABLE public.pgbus_semaphores (
    key text NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    capacity integer NOT NULL,
    turns jsonb
);
CREATE TABLE public.pgbus_steps (
    job_id bigint NOT NULL,
    name character varying(255) NOT NULL,
    kind text NOT NULL,
    number integer NOT NULL,
    state text NOT NULL,
    value text,
    key text,
    batch_id bigint,
    due_at timestamp with time zone,
    atomic boolean NOT NULL,
    delivery integer NOT NULL,
    started_at timestamp with time zone NOT NULL,
    finished_at timestamp with time zone,
    code_hash text,
    tenant text
);
CREATE TABLE public.pgbus_stream_1 (
    "position" bigint NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
)
PARTITION BY RANGE ("position");
COMMENT ON TABLE public.pgbus_stream_1 IS 'Stream bookings, partitions of 1000';
CREATE TABLE public.pgbus_stream_1_p0 (
    "position" bigint DEFAULT nextval(('pgbus_stream_1_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_1_p1 (
    "position" bigint DEFAULT nextval(('pgbus_stream_1_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_1_p2 (
    "position" bigint DEFAULT nextval(('pgbus_stream_1_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE SEQUENCE public.pgbus_stream_1_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.pgbus_stream_1_position OWNED BY public.pgbus_stream_1."position";
CREATE TABLE public.pgbus_stream_2 (
    "position" bigint NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
)
PARTITION BY RANGE ("position");
COMMENT ON TABLE public.pgbus_stream_2 IS 'Stream changes, partitions of 1000';
CREATE TABLE public.pgbus_stream_2_p0 (
    "position" bigint DEFAULT nextval(('pgbus_stream_2_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_2_p1 (
    "position" bigint DEFAULT nextval(('pgbus_stream_2_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_2_p2 (
    "position" bigint DEFAULT nextval(('pgbus_stream_2_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE SEQUENCE public.pgbus_stream_2_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.pgbus_stream_2_position OWNED BY public.pgbus_stream_2."position";
CREATE TABLE public.pgbus_stream_3 (
    "position" bigint NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
)
PARTITION BY RANGE ("position");
COMMENT ON TABLE public.pgbus_stream_3 IS 'Stream ledger, partitions of 1000';
CREATE TABLE public.pgbus_stream_3_p0 (
    "position" bigint DEFAULT nextval(('pgbus_stream_3_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_3_p1 (
    "position" bigint DEFAULT nextval(('pgbus_stream_3_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_3_p2 (
    "position" bigint DEFAULT nextval(('pgbus_stream_3_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE SEQUENCE public.pgbus_stream_3_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.pgbus_stream_3_position OWNED BY public.pgbus_stream_3."position";
CREATE TABLE public.pgbus_stream_4 (
    "position" bigint NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
)
PARTITION BY RANGE ("position");
COMMENT ON TABLE public.pgbus_stream_4 IS 'Stream payouts, partitions of 1000';
CREATE TABLE public.pgbus_stream_4_p0 (
    "position" bigint DEFAULT nextval(('pgbus_stream_4_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_4_p1 (
    "position" bigint DEFAULT nextval(('pgbus_stream_4_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_4_p2 (
    "position" bigint DEFAULT nextval(('pgbus_stream_4_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE SEQUENCE public.pgbus_stream_4_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.pgbus_stream_4_position OWNED BY public.pgbus_stream_4."position";
CREATE TABLE public.pgbus_stream_5 (
    "position" bigint NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
)
PARTITION BY RANGE ("position");
COMMENT ON TABLE public.pgbus_stream_5 IS 'Stream pgbus.remote, partitions of 10000000';
CREATE TABLE public.pgbus_stream_5_p0 (
    "position" bigint DEFAULT nextval(('pgbus_stream_5_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_5_p1 (
    "position" bigint DEFAULT nextval(('pgbus_stream_5_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_5_p2 (
    "position" bigint DEFAULT nextval(('pgbus_stream_5_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE SEQUENCE public.pgbus_stream_5_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.pgbus_stream_5_position OWNED BY public.pgbus_stream_5."position";
CREATE TABLE public.pgbus_stream_6 (
    "position" bigint NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
)
PARTITION BY RANGE ("position");
COMMENT ON TABLE public.pgbus_stream_6 IS 'Stream refunds, partitions of 1000';
CREATE TABLE public.pgbus_stream_6_p0 (
    "position" bigint DEFAULT nextval(('pgbus_stream_6_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_6_p1 (
    "position" bigint DEFAULT nextval(('pgbus_stream_6_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_6_p2 (
    "position" bigint DEFAULT nextval(('pgbus_stream_6_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE SEQUENCE public.pgbus_stream_6_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.pgbus_stream_6_position OWNED BY public.pgbus_stream_6."position";
CREATE TABLE public.pgbus_stream_7 (
    "position" bigint NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
)
PARTITION BY RANGE ("position");
COMMENT ON TABLE public.pgbus_stream_7 IS 'Stream transfers, partitions of 1000';
CREATE TABLE public.pgbus_stream_7_p0 (
    "position" bigint DEFAULT nextval(('pgbus_stream_7_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_7_p1 (
    "position" bigint DEFAULT nextval(('pgbus_stream_7_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_7_p2 (
    "position" bigint DEFAULT nextval(('pgbus_stream_7_position'::text)::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE SEQUENCE public.pgbus_stream_7_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.pgbus_stream_7_position OWNED BY public.pgbus_stream_7."position";
CREATE TABLE public.pgbus_stream_cursors (
    group_id bigint NOT NULL,
    claimed bigint DEFAULT 0 NOT NULL,
    committed bigint DEFAULT 0 NOT NULL,
    settled_head bigint DEFAULT 0 NOT NULL,
    pending_head bigint DEFAULT 0 NOT NULL,
    pending_xid xid8,
    fence smallint NOT NULL,
    epoch text NOT NULL,
    rewinds integer DEFAULT 0 NOT NULL,
    anchor bigint,
    anchored_at timestamp with time zone,
    advanced_at timestamp with time zone,
    key_failed_at timestamp with time zone,
    key_failed_position bigint,
    key_exception text
)
WITH (fillfactor='20', autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='500', autovacuum_vacuum_cost_delay='0');
CREATE TABLE public.pgbus_stream_exceptions (
    id bigint NOT NULL,
    "position" bigint NOT NULL,
    status character varying(10) DEFAULT 'ready'::character varying NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    due_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    key text,
    token uuid,
    until timestamp with time zone,
    exception text DEFAULT ''::text NOT NULL,
    traceback text DEFAULT ''::text NOT NULL,
    failed_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json,
    appended_at timestamp with time zone,
    group_id bigint NOT NULL,
    suspect boolean DEFAULT false NOT NULL,
    redriven_behind bigint,
    advanced_at timestamp with time zone,
    halts_key boolean DEFAULT false NOT NULL
);
ALTER TABLE public.pgbus_stream_exceptions ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_stream_exceptions_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_stream_groups (
    id bigint NOT NULL,
    name character varying(100) NOT NULL,
    handler text NOT NULL,
    keyed boolean DEFAULT false NOT NULL,
    routes boolean DEFAULT false NOT NULL,
    paused_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    declared_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    stream_id bigint NOT NULL,
    backoff_since timestamp with time zone,
    backoff_until timestamp with time zone,
    backoff_tries integer DEFAULT 0 NOT NULL,
    backoff_reason text DEFAULT ''::text NOT NULL,
    awaited_at timestamp with time zone,
    resumed_at timestamp with time zone,
    dropped_entries bigint DEFAULT 0 NOT NULL,
    dropped_at timestamp with time zone,
    dropped_below bigint DEFAULT 0 NOT NULL
);
ALTER TABLE public.pgbus_stream_groups ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_stream_groups_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_stream_keys (
    id bigint NOT NULL,
    key text NOT NULL,
    group_id bigint NOT NULL,
    lease_id bigint NOT NULL
);
ALTER TABLE public.pgbus_stream_keys ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_stream_keys_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_stream_leases (
    id bigint NOT NULL,
    token uuid NOT NULL,
    low bigint NOT NULL,
    high bigint NOT NULL,
    worker uuid NOT NULL,
    until timestamp with time zone NOT NULL,
    reclaims integer DEFAULT 0 NOT NULL,
    claimed_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    group_id bigint NOT NULL,
    advanced_at timestamp with time zone
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='1000', autovacuum_vacuum_cost_delay='0');
ALTER TABLE public.pgbus_stream_leases ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_stream_leases_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_stream_routed (
    "position" bigint NOT NULL,
    group_id bigint NOT NULL
);
ALTER TABLE public.pgbus_streams ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_streams_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_subscriptions (
    id bigint NOT NULL,
    pattern character varying(255) NOT NULL,
    handler text NOT NULL,
    queue character varying(200) NOT NULL,
    priority smallint DEFAULT 0 NOT NULL,
    idempotent boolean DEFAULT false NOT NULL,
    prefix character varying(255) DEFAULT ''::character varying NOT NULL,
    suffix character varying(255) DEFAULT ''::character varying NOT NULL,
    regex text NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    declared_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    CONSTRAINT pgbus_subscriptions_regex CHECK (((''::text ~ regex) IS NOT NULL))
);
ALTER TABLE public.pgbus_subscriptions ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_subscriptions_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_unbindings (
    handler text NOT NULL,
    pattern character varying(255) NOT NULL
);
CREATE TABLE public.pgbus_uniqueness_keys (
    key text NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    message_id bigint NOT NULL,
    delivery integer,
    strategy character varying(20) NOT NULL,
    queue character varying(200) NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);
CREATE TABLE public.pgbus_workers (
    id uuid NOT NULL,
    supervisor uuid,
    name character varying(200) NOT NULL,
    host character varying(255) NOT NULL,
    pid integer NOT NULL,
    version character varying(50) NOT NULL,
    queues text NOT NULL,
    capacity integer NOT NULL,
    running integer DEFAULT 0 NOT NULL,
    superseded integer DEFAULT 0 NOT NULL,
    state character varying(20) NOT NULL,
    listening boolean,
    lease interval NOT NULL,
    started_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    beat_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    streams text DEFAULT ''::text NOT NULL,
    features text DEFAULT ''::text NOT NULL,
    release character varying(32)
);
CREATE TABLE public.pgbus_workflow_message_ids (
    key text NOT NULL,
    message_id text NOT NULL,
    expires_at timestamp with time zone NOT NULL
);
CREATE TABLE public.pgbus_workflow_messages (
    id bigint NOT NULL,
    key text NOT NULL,
    value text NOT NULL,
    sent_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    checked boolean DEFAULT false NOT NULL,
    tenant text,
    has_default_expiry boolean
);
ALTER TABLE public.pgbus_workflow_messages ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.pgbus_workflow_messages_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE public.pgbus_workflow_waits (
    job_id bigint NOT NULL,
    delivery integer NOT NULL,
    step character varying(255) NOT NULL,
    key text,
    checked boolean DEFAULT false NOT NULL,
    concurrent boolean DEFAULT false NOT NULL
);
ALTER TABLE ONLY public.pgbus_stream_1 ATTACH PARTITION public.pgbus_stream_1_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_1 ATTACH PARTITION public.pgbus_stream_1_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_1 ATTACH PARTITION public.pgbus_stream_1_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.pgbus_stream_2 ATTACH PARTITION public.pgbus_stream_2_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_2 ATTACH PARTITION public.pgbus_stream_2_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_2 ATTACH PARTITION public.pgbus_stream_2_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.pgbus_stream_3 ATTACH PARTITION public.pgbus_stream_3_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_3 ATTACH PARTITION public.pgbus_stream_3_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_3 ATTACH PARTITION public.pgbus_stream_3_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.pgbus_stream_4 ATTACH PARTITION public.pgbus_stream_4_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_4 ATTACH PARTITION public.pgbus_stream_4_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_4 ATTACH PARTITION public.pgbus_stream_4_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.pgbus_stream_5 ATTACH PARTITION public.pgbus_stream_5_p0 FOR VALUES FROM ('0') TO ('10000000');
ALTER TABLE ONLY public.pgbus_stream_5 ATTACH PARTITION public.pgbus_stream_5_p1 FOR VALUES FROM ('10000000') TO ('20000000');
ALTER TABLE ONLY public.pgbus_stream_5 ATTACH PARTITION public.pgbus_stream_5_p2 FOR VALUES FROM ('20000000') TO ('30000000');
ALTER TABLE ONLY public.pgbus_stream_6 ATTACH PARTITION public.pgbus_stream_6_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_6 ATTACH PARTITION public.pgbus_stream_6_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_6 ATTACH PARTITION public.pgbus_stream_6_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.pgbus_stream_7 ATTACH PARTITION public.pgbus_stream_7_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_7 ATTACH PARTITION public.pgbus_stream_7_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_7 ATTACH PARTITION public.pgbus_stream_7_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.app_calls ALTER COLUMN id SET DEFAULT nextval('public.app_calls_id_seq'::regclass);
ALTER TABLE ONLY public.pgbus_stream_1 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_1_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_2 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_2_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_3 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_3_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_4 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_4_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_5 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_5_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_6 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_6_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_7 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_7_position'::regclass);
INSERT INTO public.app_calls VALUES (1, 'entry 1', true);
INSERT INTO public.app_calls VALUES (2, 'change 1', true);
INSERT INTO public.app_calls VALUES (3, 'entry 2', true);
INSERT INTO public.app_calls VALUES (4, 'entry 3', true);
INSERT INTO public.app_calls VALUES (5, 'entry 4', true);
INSERT INTO public.app_calls VALUES (6, 'mailed notices.interrupted', true);
INSERT INTO public.app_calls VALUES (7, 'mailed notices.ready', true);
INSERT INTO public.app_calls VALUES (8, 'event orders.handled {''order'': 1} web', true);
INSERT INTO public.app_calls VALUES (9, 'members.left in north', true);
INSERT INTO public.app_calls VALUES (10, 'members.joined in north', true);
INSERT INTO public.app_calls VALUES (11, 'filed notices.interrupted', true);
INSERT INTO public.app_calls VALUES (12, 'filed notices.ready', true);
INSERT INTO public.app_calls VALUES (13, 'count 1', true);
INSERT INTO public.app_calls VALUES (14, 'price 100', true);
INSERT INTO public.app_calls VALUES (15, 'tracked parcels.packed', true);
INSERT INTO public.app_calls VALUES (16, 'archived', true);
INSERT INTO public.app_calls VALUES (18, 'redriven', true);
INSERT INTO public.app_calls VALUES (17, 'dead', true);
INSERT INTO public.app_calls VALUES (19, 'retrying', true);
INSERT INTO public.app_calls VALUES (20, 'canvas start', true);
INSERT INTO public.app_calls VALUES (21, 'snoozed', true);
INSERT INTO public.app_calls VALUES (22, 'booking a1', true);
INSERT INTO public.app_calls VALUES (23, 'member succeeded', true);
INSERT INTO public.app_calls VALUES (24, 'booking b2', true);
INSERT INTO public.app_calls VALUES (25, 'member dead', true);
INSERT INTO public.app_calls VALUES (26, 'first link', true);
INSERT INTO public.app_calls VALUES (27, 'typed result', true);
INSERT INTO public.app_calls VALUES (28, 'member retrying', true);
INSERT INTO public.app_calls VALUES (29, 'celery retry 0', true);
INSERT INTO public.app_calls VALUES (30, 'before receiving', true);
INSERT INTO public.app_calls VALUES (31, 'before sleep', true);
INSERT INTO public.app_calls VALUES (32, 'supply ann', true);
INSERT INTO public.app_calls VALUES (33, 'declined', true);
INSERT INTO public.app_calls VALUES (34, 'rate 1', true);
INSERT INTO public.app_calls VALUES (35, 'message handled', true);
INSERT INTO public.app_calls VALUES (36, 'tracked parcels.sent', true);
INSERT INTO public.app_calls VALUES (37, 'retried step', true);
INSERT INTO public.app_calls VALUES (38, 'logged', true);
INSERT INTO public.app_calls VALUES (39, 'opened the breaker', true);
INSERT INTO public.app_calls VALUES (40, 'ordered 1', true);
INSERT INTO public.app_calls VALUES (41, 'retries without a slot', true);
INSERT INTO public.app_calls VALUES (42, 'supply bob', true);
INSERT INTO public.app_calls VALUES (43, 'second link', true);
INSERT INTO public.app_calls VALUES (44, 'posting 1', true);
INSERT INTO public.app_calls VALUES (45, 'released retry', true);
INSERT INTO public.app_calls VALUES (46, 'child snoozed', true);
INSERT INTO public.app_calls VALUES (47, 'child finished', true);
INSERT INTO public.app_calls VALUES (48, 'label', true);
INSERT INTO public.app_calls VALUES (49, 'rows 1 2', true);
INSERT INTO public.app_calls VALUES (50, 'rows 3 4', true);
INSERT INTO public.app_calls VALUES (51, 'overtook the retry', true);
INSERT INTO public.app_calls VALUES (52, 'followed before: failed in None with ValueError', true);
INSERT INTO public.app_calls VALUES (53, 'entry 5', true);
INSERT INTO public.app_calls VALUES (54, 'plain b2', true);
INSERT INTO public.app_calls VALUES (55, 'plain c4', true);
INSERT INTO public.app_calls VALUES (56, 'atomic b2', true);
INSERT INTO public.app_calls VALUES (57, 'atomic c4', true);
INSERT INTO public.app_calls VALUES (58, 'running', true);
INSERT INTO public.app_calls VALUES (59, 'slot holder', true);
INSERT INTO public.app_calls VALUES (60, 'replaced', true);
INSERT INTO public.app_calls VALUES (61, 'preview 1', true);
INSERT INTO public.app_calls VALUES (62, 'label', true);
INSERT INTO public.app_calls VALUES (63, 'event orders.interrupted {''order'': 2} web', true);
INSERT INTO public.app_calls VALUES (64, 'refreshing', true);
INSERT INTO public.app_calls VALUES (65, 'cancelled by force', true);
INSERT INTO public.app_calls VALUES (66, 'in a child', true);
INSERT INTO public.app_calls VALUES (67, 'rerun hangs', true);
INSERT INTO public.app_calls VALUES (68, 'errback ValueError(''backed up'')', true);
INSERT INTO public.app_changes VALUES (1);
INSERT INTO public.app_changes VALUES (2);
INSERT INTO public.app_dump VALUES ('2027-01-09 11:48:46.153049+00', '{"archived": "1", "dead": "2", "redriven": "3", "retrying": "4", "snoozed": "5", "member succeeded": "7", "member dead": "8", "member delayed": "9", "sleeping": "11", "receiving": "12", "gathering": "13", "chain": "14", "rate 1": "17", "rate 2": "18", "rate 3": "19", "typed result": "20", "member retrying": "22", "compensated": "24", "concurrent waits": "25", "retried step": "26", "impatient": "27", "series": "28", "ordered 1": "29", "ordered 2": "30", "ordered 3": "31", "opened the breaker": "32", "awaiting its code": "34", "logged": "35", "backfill": "37", "followed before": "38", "waits in north": "41", "waits in south": "42", "holds the index": "44", "save 1": "45", "save 2": "46", "retries without a slot": "47", "overtook the retry": "48", "logged privately": "49", "holds the printer": "51", "has the reservation": "52", "behind the reservation": "53", "woken long ago": "54", "first of a series": "55", "label": "60", "posting 1": "61", "posting 2": "62", "draft 1": "63", "draft 2": "64", "released retry": "69", "ahead of the retry": "70", "running": "85", "slot holder": "86", "in a child": "88", "replaced": "89", "refreshing": "91", "dropped": "92", "cancelled by force": "93", "preview 1": "96", "ready": "99", "ready with priority": "100", "delayed": "101", "not due": "102", "unique": "103", "parked 1": "104", "parked 2": "105", "sent early": "108", "debounced": "110", "debounced again": "111", "secret": "112", "one attempt": "113", "expired": "114", "typed": "115", "in context": "116", "placeholder": "118", "refused": "120", "resumed key": "121", "paused key": "122", "behind the breaker": "123", "replacement": "131", "lost its slot": "132", "got the slot": "133", "will fail": "137", "will expire": "138", "was cancelled": "139", "report": "140", "will release its slot": "142", "will overtake": "143", "feed 1": "145", "feed 2": "146", "feed 3": "147", "quote 1": "149", "quote 2": "151", "label again": "95", "label once more": "152", "preview 2": "98", "sync ann 0": "155", "sync ann 1": "156", "sync ann 2": "157", "sync ann 3": "158", "sync bob 1": "159", "sync bob 2": "160", "export ann 1": "161", "north''s first till": "162", "member in north": "164"}');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000001');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000002');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000003');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000004');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000005');
INSERT INTO public.django_migrations VALUES (1, 'pgbus', '0001_initial', '2027-01-09 11:48:13.538874+00');
INSERT INTO public.django_migrations VALUES (2, 'pgbus', '0002_batches', '2027-01-09 11:48:13.647883+00');
INSERT INTO public.django_migrations VALUES (3, 'pgbus', '0003_events', '2027-01-09 11:48:13.746826+00');
INSERT INTO public.django_migrations VALUES (4, 'pgbus', '0004_streams', '2027-01-09 11:48:13.867724+00');
INSERT INTO public.django_migrations VALUES (5, 'pgbus', '0005_insights', '2027-01-09 11:48:13.881932+00');
INSERT INTO public.django_migrations VALUES (6, 'pgbus', '0006_run_now_permission', '2027-01-09 11:48:13.891619+00');
INSERT INTO public.django_migrations VALUES (7, 'pgbus', '0007_index_of_the_parked', '2027-01-09 11:48:13.906697+00');
INSERT INTO public.django_migrations VALUES (8, 'pgbus', '0008_vacuum_after_purges', '2027-01-09 11:48:13.912863+00');
INSERT INTO public.django_migrations VALUES (9, 'pgbus', '0009_index_of_open_entries_by_key', '2027-01-09 11:48:13.93497+00');
INSERT INTO public.django_migrations VALUES (10, 'pgbus', '0010_backlogs_of_keys', '2027-01-09 11:48:13.960312+00');
INSERT INTO public.django_migrations VALUES (11, 'pgbus', '0011_functions_for_runtime_roles', '2027-01-09 11:48:13.989354+00');
INSERT INTO public.django_migrations VALUES (12, 'pgbus', '0012_schedules', '2027-01-09 11:48:14.165457+00');
INSERT INTO public.django_migrations VALUES (13, 'pgbus', '0013_verbose_names', '2027-01-09 11:48:14.275483+00');
INSERT INTO public.django_migrations VALUES (14, 'pgbus', '0014_interrupt_requested', '2027-01-09 11:48:14.321147+00');
INSERT INTO public.django_migrations VALUES (15, 'pgbus', '0015_progress_and_timed_pauses', '2027-01-09 11:48:14.377602+00');
INSERT INTO public.django_migrations VALUES (16, 'pgbus', '0016_result_types', '2027-01-09 11:48:14.395845+00');
INSERT INTO public.django_migrations VALUES (17, 'pgbus', '0017_debounce', '2027-01-09 11:48:14.454707+00');
INSERT INTO public.django_migrations VALUES (18, 'pgbus', '0018_rate_limits', '2027-01-09 11:48:14.503899+00');
INSERT INTO public.django_migrations VALUES (19, 'pgbus', '0019_parked_deadline', '2027-01-09 11:48:14.67584+00');
INSERT INTO public.django_migrations VALUES (20, 'pgbus', '0020_workflows', '2027-01-09 11:48:14.901978+00');
INSERT INTO public.django_migrations VALUES (21, 'pgbus', '0021_index_of_awaited_keys', '2027-01-09 11:48:14.989518+00');
INSERT INTO public.django_migrations VALUES (22, 'pgbus', '0022_group_backoff', '2027-01-09 11:48:15.164006+00');
INSERT INTO public.django_migrations VALUES (23, 'pgbus', '0023_inboxes', '2027-01-09 11:48:15.262448+00');
INSERT INTO public.django_migrations VALUES (24, 'pgbus', '0024_required_features', '2027-01-09 11:48:15.292234+00');
INSERT INTO public.django_migrations VALUES (25, 'pgbus', '0025_schedule_jobs', '2027-01-09 11:48:15.413191+00');
INSERT INTO public.django_migrations VALUES (26, 'pgbus', '0026_compensations', '2027-01-09 11:48:15.461367+00');
INSERT INTO public.django_migrations VALUES (27, 'pgbus', '0027_concurrent_waits_and_message_ids', '2027-01-09 11:48:15.670635+00');
INSERT INTO public.django_migrations VALUES (28, 'pgbus', '0028_archive_function', '2027-01-09 11:48:15.709828+00');
INSERT INTO public.django_migrations VALUES (29, 'pgbus', '0029_index_of_rate_limited_jobs', '2027-01-09 11:48:15.751599+00');
INSERT INTO public.django_migrations VALUES (30, 'pgbus', '0030_limit_overrides', '2027-01-09 11:48:15.792003+00');
INSERT INTO public.django_migrations VALUES (31, 'pgbus', '0031_ordered_jobs', '2027-01-09 11:48:15.892845+00');
INSERT INTO public.django_migrations VALUES (32, 'pgbus', '0032_index_of_turns', '2027-01-09 11:48:15.986133+00');
INSERT INTO public.django_migrations VALUES (33, 'pgbus', '0033_breakers', '2027-01-09 11:48:16.092834+00');
INSERT INTO public.django_migrations VALUES (34, 'pgbus', '0034_on_call_permissions', '2027-01-09 11:48:16.134108+00');
INSERT INTO public.django_migrations VALUES (35, 'pgbus', '0035_movable_streams', '2027-01-09 11:48:16.286515+00');
INSERT INTO public.django_migrations VALUES (36, 'pgbus', '0036_releases', '2027-01-09 11:48:16.420671+00');
INSERT INTO public.django_migrations VALUES (37, 'pgbus', '0037_breakers_and_replays', '2027-01-09 11:48:16.534136+00');
INSERT INTO public.django_migrations VALUES (38, 'pgbus', '0038_dead_entries', '2027-01-09 11:48:16.600869+00');
INSERT INTO public.django_migrations VALUES (39, 'pgbus', '0039_append_function', '2027-01-09 11:48:16.627442+00');
INSERT INTO public.django_migrations VALUES (40, 'pgbus', '0040_job_logs', '2027-01-09 11:48:16.678237+00');
INSERT INTO public.django_migrations VALUES (41, 'pgbus', '0041_tenants', '2027-01-09 11:48:16.810901+00');
INSERT INTO public.django_migrations VALUES (42, 'pgbus', '0042_index_of_parked_queues', '2027-01-09 11:48:16.841234+00');
INSERT INTO public.django_migrations VALUES (43, 'pgbus', '0043_failure_tasks', '2027-01-09 11:48:16.87759+00');
INSERT INTO public.django_migrations VALUES (44, 'pgbus', '0044_index_of_parked_lines', '2027-01-09 11:48:16.915067+00');
INSERT INTO public.django_migrations VALUES (45, 'pgbus', '0045_index_of_parked_events', '2027-01-09 11:48:17.018468+00');
INSERT INTO public.django_migrations VALUES (46, 'pgbus', '0046_index_of_duplicates', '2027-01-09 11:48:17.318466+00');
INSERT INTO public.django_migrations VALUES (47, 'pgbus', '0047_awaited_messages', '2027-01-09 11:48:17.536974+00');
INSERT INTO public.django_migrations VALUES (48, 'pgbus', '0048_entries_permission', '2027-01-09 11:48:17.605737+00');
INSERT INTO public.django_migrations VALUES (49, 'pgbus', '0049_progress_of_groups', '2027-01-09 11:48:17.752335+00');
INSERT INTO public.django_migrations VALUES (50, 'pgbus', '0050_key_failures', '2027-01-09 11:48:17.844259+00');
INSERT INTO public.django_migrations VALUES (51, 'pgbus', '0051_stacks', '2027-01-09 11:48:17.869643+00');
INSERT INTO public.django_migrations VALUES (52, 'pgbus', '0052_drop_guards_against_old_workers', '2027-01-09 11:48:17.994549+00');
INSERT INTO public.django_migrations VALUES (53, 'pgbus', '0053_old_streams_and_schedules', '2027-01-09 11:48:18.124294+00');
INSERT INTO public.django_migrations VALUES (54, 'pgbus', '0054_topic_of_claims', '2027-01-09 11:48:18.206367+00');
INSERT INTO public.django_migrations VALUES (55, 'pgbus', '0055_halted_entry_keys', '2027-01-09 11:48:18.534424+00');
INSERT INTO public.django_migrations VALUES (56, 'pgbus', '0056_removed_retention', '2027-01-09 11:48:18.553141+00');
INSERT INTO public.django_migrations VALUES (57, 'pgbus', '0057_newest_call_wins', '2027-01-09 11:48:18.68966+00');
INSERT INTO public.django_migrations VALUES (58, 'pgbus', '0058_dropped_entries', '2027-01-09 11:48:18.741603+00');
INSERT INTO public.django_migrations VALUES (59, 'pgbus', '0059_fine_histograms', '2027-01-09 11:48:18.758336+00');
INSERT INTO public.django_migrations VALUES (60, 'pgbus', '0060_enqueue_functions', '2027-01-09 11:48:18.771542+00');
INSERT INTO public.django_migrations VALUES (61, 'pgbus', '0061_drop_old_indexes', '2027-01-09 11:48:19.055601+00');
INSERT INTO public.django_migrations VALUES (62, 'pgbus', '0062_keyless_retry_entries', '2027-01-09 11:48:19.381034+00');
INSERT INTO public.django_migrations VALUES (63, 'pgbus', '0063_replacements', '2027-01-09 11:48:19.479635+00');
INSERT INTO public.django_migrations VALUES (64, 'pgbus', '0064_tenant_of_batch', '2027-01-09 11:48:19.536378+00');
INSERT INTO public.django_migrations VALUES (65, 'pgbus', '0065_shares', '2027-01-09 11:48:19.678634+00');
INSERT INTO public.django_migrations VALUES (66, 'pgbus', '0066_enqueue_in_share', '2027-01-09 11:48:19.767626+00');
INSERT INTO public.django_migrations VALUES (67, 'pgbus', '0067_released_retries', '2027-01-09 11:48:19.783613+00');
INSERT INTO public.django_migrations VALUES (68, 'pgbus_celery', '0001_initial', '2027-01-09 11:48:19.803667+00');
INSERT INTO public.pgbus_archive VALUES (57, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:25.912891+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:28.765295+00', '2027-01-09 11:48:28.822846+00', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', NULL);
INSERT INTO public.pgbus_archive VALUES (10, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:22.659159+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:28.822868+00', '2027-01-09 11:48:28.831733+00', NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', NULL);
INSERT INTO public.pgbus_archive VALUES (39, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:25.640919+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:28.832189+00', '2027-01-09 11:48:28.914984+00', NULL, '00000000-0000-0000-0000-000000000032', 'members.joined', NULL);
INSERT INTO public.pgbus_archive VALUES (40, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"member 50 left","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:25.649466+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:28.714249+00', '2027-01-09 11:48:28.844028+00', NULL, 'af678f0b-7814-5f24-b6e0-41b71e2dd885', 'members.left', NULL);
INSERT INTO public.pgbus_archive VALUES (56, '@events', 0, 'filer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:25.912891+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:28.725931+00', '2027-01-09 11:48:28.861815+00', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', NULL);
INSERT INTO public.pgbus_archive VALUES (58, '@events', 0, 'filer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:25.923609+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:28.726725+00', '2027-01-09 11:48:28.902998+00', NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', NULL);
INSERT INTO public.pgbus_archive VALUES (59, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:25.923609+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:28.727356+00', '2027-01-09 11:48:28.822376+00', NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', NULL);
INSERT INTO public.pgbus_archive VALUES (71, '@events', 0, 'labeller', 'default', '{"payload":{"cents":100},"headers":{},"external_id":"product-12","context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"event_digest" : "5a43eb52868228bb4928070aa85c33bc"}', '2027-01-09 11:48:26.179998+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:28.756399+00', '2027-01-09 11:48:28.918489+00', NULL, '50cc288e-e0e3-59e3-afd4-895fb48e310c', 'prices.changed', NULL);
INSERT INTO public.pgbus_archive VALUES (63, 'default', 0, 'app_0_11_0.tasks.save_draft', 'default', '{"args":["draft 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:2290bfc25b2c2549b375330b0aedd903", "name": "", "wait": 60.0}}]', '2027-01-09 11:48:26.024864+00', 'discarded', NULL, 'Replaced by job 64.', NULL, NULL, '2027-01-09 11:48:28.927832+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (1, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["archived"],"kwargs":{"value":{"total":12.5}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:22.368104+00', 'succeeded', '{"total":12.5}', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.061104+00', '2027-01-09 11:48:29.347567+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (7, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member succeeded"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:22.647802+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.362233+00', '2027-01-09 11:48:29.371066+00', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (14, 'default', 0, 'app_0_2_0.tasks.first_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.second_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[],\"kwargs\":{}}","takes_result":true,"limited":false},{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:23.224347+00', 'succeeded', '2', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.435046+00', '2027-01-09 11:48:29.463993+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (65, '@events', 0, 'tracker', 'default', '{"payload":null,"headers":{},"external_id":"parcel-11","context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:26.09634+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:28.751108+00', '2027-01-09 11:48:29.056848+00', NULL, 'c92f727d-4c47-5630-be83-d45c0e21b824', 'parcels.packed', NULL);
INSERT INTO public.pgbus_archive VALUES (36, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas start"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"170b98fb-f775-49d5-84aa-a9a7e13721fe","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"170b98fb-f775-49d5-84aa-a9a7e13721fe","parent_id":null,"argsrepr":"(''canvas start'',)","kwargsrepr":"{}","origin":"gen25055@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"170b98fb-f775-49d5-84aa-a9a7e13721fe","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"80c14c55-7f34-4c2d-93c1-f0cf0e1a8e3c"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"e9356efb-f34b-4bb2-be02-07730dc4f952","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"6fbf340a-c576-4853-bbb1-f454a7602d70","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false},{"task":"app_0_3_0.celery_app.note","args":["canvas middle"],"kwargs":{},"options":{"countdown":300,"task_id":"afc484b0-5642-4fe3-ab1f-f1f123ba5741","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4"},"subtask_type":null,"immutable":true}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["celery"], {}]', '2027-01-09 11:48:25.625827+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.39226+00', '2027-01-09 11:48:29.546058+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (17, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-09 11:48:23.227741+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.788185+00', '2027-01-09 11:48:29.791347+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (20, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["typed result"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:23.259073+00', 'succeeded', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.426214+00', '2027-01-09 11:48:29.451046+00', NULL, NULL, NULL, '[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]');
INSERT INTO public.pgbus_archive VALUES (23, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message handled"],"kwargs":{}}', 1, 1, NULL, NULL, '2027-01-09 11:48:23.285486+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.80689+00', '2027-01-09 11:48:29.807629+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (66, '@events', 0, 'tracker', 'default', '{"payload":null,"headers":{},"external_id":"parcel-11","context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:26.114803+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.825062+00', '2027-01-09 11:48:29.826254+00', NULL, 'c92f727d-4c47-5630-be83-d45c0e21b824', 'parcels.sent', NULL);
INSERT INTO public.pgbus_archive VALUES (45, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 1"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}', '2027-01-09 11:48:25.690122+00', 'discarded', NULL, 'Replaced by job 46.', NULL, NULL, '2027-01-09 11:48:29.883656+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (28, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:23.299774+00', 'succeeded', '{"restarted_as": "78"}', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:30.092536+00', '2027-01-09 11:48:30.487468+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (60, 'default', 0, 'app_0_10_0.tasks.print_label', 'default', '{"args":["label"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:25.953742+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:30.813815+00', '2027-01-09 11:48:30.833637+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (76, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"options":{"creator":13},"args":["child finished",1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:29.733076+00', 'succeeded', '1', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:30.817544+00', '2027-01-09 11:48:30.836363+00', 75, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (73, '@events', 0, 'supplier', 'default', '{"payload":{"shop":"bob"},"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 1, NULL, '[["handler-limit", "shares"], {"limit": {"key": "warehouse", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "81b637d8fcd2c6da", "share_name": "bob"}}]', '2027-01-09 11:48:26.234868+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:30.718204+00', '2027-01-09 11:48:30.786221+00', NULL, '01a2fa47-4bfa-74d7-8167-310de913cabe', 'stock.ordered', NULL);
INSERT INTO public.pgbus_archive VALUES (83, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":38,"path":"app_0_5_0.tasks.followed","reason":"failed","exception":"builtins.ValueError","traceback":"Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n"}},"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:31.123634+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:31.183965+00', '2027-01-09 11:48:31.206244+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (48, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["overtook the retry"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-09 11:48:25.701497+00', 'succeeded', 'null', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:31.270204+00', '2027-01-09 11:48:31.300993+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (92, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["dropped"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-09 11:48:31.95407+00', 'discarded', NULL, 'Job 91 held its key.', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', NULL, '2027-01-09 11:48:35.47822+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (95, 'default', 0, 'app_0_10_0.tasks.print_label', 'default', '{"options":{"rerun":{"original":60,"at":1799495312.383614,"first":60}},"args":["label"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:32.389866+00', 'succeeded', 'null', '', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', '2027-01-09 11:48:35.657796+00', '2027-01-09 11:48:35.685992+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (93, 'default', 0, 'app_0_9_0.tasks.endless', 'default', '{"args":["cancelled by force"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1", "attempt": 1, "exception": "django_pgbus.exceptions.JobCancelled", "failed_at": "2027-01-09T11:48:43.34502+00:00", "traceback": "Last seen at (most recent call last):\n  File \"app_0_9_0/tasks.py\", line 13, in endless\nThe job was cancelled by force.", "started_at": "2027-01-09T11:48:35.682457+00:00"}]', NULL, '2027-01-09 11:48:32.002297+00', 'discarded', NULL, '', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', '2027-01-09 11:48:35.682457+00', '2027-01-09 11:48:43.34502+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (135, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery unreported"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"c4c155be-8e6b-4997-b05c-02eed56e86c2","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"c4c155be-8e6b-4997-b05c-02eed56e86c2","parent_id":null,"argsrepr":"(''celery unreported'',)","kwargsrepr":"{}","origin":"gen25055@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"c4c155be-8e6b-4997-b05c-02eed56e86c2","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"2970dd15-26be-4f08-be6b-8cde83d2fad4"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 11:48:44.405385+00', 'discarded', NULL, '', NULL, NULL, '2027-01-09 11:48:44.41302+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (139, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-09 11:48:44.425998+00', 'discarded', NULL, '', NULL, NULL, '2027-01-09 11:48:44.442147+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (51, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["holds the printer"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:25.711789+00', 'discarded', NULL, '', NULL, NULL, '2027-01-09 11:48:44.459409+00', 50, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (55, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series"],"kwargs":{"restarts":3},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:25.853535+00', 'succeeded', '{"restarted_as": "84"}', '', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:30.732145+00', '2026-12-10 11:48:30.802961+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (149, 'default', 0, 'app_0_9_0.tasks.quote', 'default', '{"options":{"expires":1.0},"args":["quote 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "quote", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 11:48:44.578399+00', 'discarded', NULL, 'expired', NULL, NULL, '2027-01-09 11:48:45.703925+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (155, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync ann 0"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 11:48:45.921198+00', 'discarded', NULL, '', NULL, NULL, '2027-01-09 11:48:46.005961+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_batch_counts VALUES (1, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (2, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (3, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (4, 21, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (5, 43, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (7, 6, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (8, 75, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (9, 75, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (10, 6, 0, 0, 1);
INSERT INTO public.pgbus_batch_counts VALUES (11, 79, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (12, 75, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (13, 117, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (15, 163, 1, 0, 0);
INSERT INTO public.pgbus_batches VALUES (6, 'import', '{"file":7}', '{"on_finish": {"task": "upgrade_app.tasks.batch_finished", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-09 11:48:22.492275+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (21, 'export', '{"file":8}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-09 11:48:23.265456+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (43, '', '{}', '{}', 'index-7', 0, 0, 0, '2027-01-09 11:48:25.675595+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (75, 'Children of job 13', '{}', '{}', '', 0, 0, 0, '2027-01-09 11:48:29.731993+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (79, 'Children of job 27', '{}', '{}', '', 0, 0, 0, '2027-01-09 11:48:30.550131+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (117, 'hooks', '{"file":9}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-09 11:48:44.121535+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (50, '', '{}', '{}', 'printer', 1, 0, 1, '2027-01-09 11:48:25.706774+00', '2027-01-09 11:48:44.469383+00', NULL);
INSERT INTO public.pgbus_batches VALUES (163, 'stocktaking', '{}', '{}', '', 0, 0, 0, '2027-01-09 11:48:46.142178+00', NULL, 'north');
INSERT INTO public.pgbus_blocked_executions VALUES (18, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-09 11:48:23.237408+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-09 11:48:23.237408+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (19, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-09 11:48:23.243984+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-09 11:48:23.243984+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (30, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 11:48:23.309672+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-09 11:48:23.309672+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (31, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 11:48:23.315845+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-09 11:48:23.315845+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (62, 'default', 0, 'app_0_11_0.tasks.post', 'default', '{"args":["posting 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "journal", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 11:48:25.990992+00', 'semaphore', 'journal', 'journal', NULL, false, '2027-01-09 11:48:25.990992+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (68, '@events', 0, 'stocktaker', 'default', '{"payload":{"shelf":"top","number":2},"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '[["handler-limit"], {"limit": {"key": "top", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}]', '2027-01-09 11:48:26.127992+00', 'semaphore', 'top', 'top', NULL, false, '2027-01-09 11:48:29.359252+00', NULL, '01a2fa47-4b8f-7352-a338-1d93d89aa5ed', 'stock.counted', NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (46, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 2"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}', '2027-01-09 11:48:25.696885+00', 'key', 'index-7', NULL, NULL, false, '2027-01-09 11:48:29.956602+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (53, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["behind the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-09 11:48:25.772237+00', 'key', 'printer', NULL, NULL, false, '2027-01-09 11:48:29.956602+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (32, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["opened the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}, "parked_in_outage": true}]', '2027-01-09 11:48:23.320972+00', 'breaker', 'service', NULL, '2027-01-09 11:49:30.494099+00', false, '2027-01-09 11:48:31.124252+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (34, 'default', 0, 'app_0_4_0.tasks.added', 'default', '{"args":["awaiting its code"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, NULL, '2027-01-09 11:48:25.566367+00', 'feature', 'default: task=app_0_4_0.tasks.added=', NULL, NULL, false, '2027-01-09 11:48:35.38993+00', NULL, NULL, NULL, 1799498915.350604, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (98, 'default', 0, 'app_0_12_0.tasks.preview', 'default', '{"options":{"expires":300.0,"waits_behind":96},"args":["preview 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "preview", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}', '2027-01-09 11:48:43.714146+00', 'key', 'preview', NULL, NULL, false, '2027-01-09 11:48:43.764894+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (104, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:44.080904+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-09 11:48:44.080904+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (105, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:44.086286+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-09 11:48:44.086286+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (121, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["resumed key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "resumed key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:44.162239+00', 'semaphore', 'resumed key', 'resumed key', NULL, false, '2027-01-09 11:48:44.162239+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (122, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["paused key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "paused key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:44.171994+00', 'semaphore', 'paused key', 'paused key', NULL, false, '2027-01-09 11:48:44.171994+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (131, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replacement"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 11:48:44.319671+00', 'key', 'pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', NULL, NULL, false, '2027-01-09 11:48:44.319671+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (132, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["lost its slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:44.33072+00', 'semaphore', 'released', 'released', '2027-01-09 11:48:46.365467+00', false, '2027-01-09 11:48:44.365467+00', NULL, NULL, NULL, NULL, true);
INSERT INTO public.pgbus_blocked_executions VALUES (143, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will overtake"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-09 11:48:44.451935+00', 'semaphore', 'payments', 'payments', NULL, false, '2027-01-09 11:48:44.451935+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (146, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:44.495804+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-09 11:48:44.495804+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (147, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:44.499249+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-09 11:48:44.499249+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (157, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync ann 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 11:48:45.968813+00', 'semaphore', 'vendor', 'vendor', NULL, false, '2027-01-09 11:48:45.968813+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (158, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync ann 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 11:48:45.984574+00', 'semaphore', 'vendor', 'vendor', NULL, false, '2027-01-09 11:48:45.984574+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (159, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync bob 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "81b637d8fcd2c6da", "share_name": "bob"}}]', '2027-01-09 11:48:46.064377+00', 'semaphore', 'vendor', 'vendor', NULL, false, '2027-01-09 11:48:46.064377+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (160, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync bob 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "81b637d8fcd2c6da", "share_name": "bob"}}]', '2027-01-09 11:48:46.076718+00', 'semaphore', 'vendor', 'vendor', NULL, false, '2027-01-09 11:48:46.076718+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_breakers VALUES ('service', '', 1, '2027-01-09 11:48:30.484847+00', 1, '2027-01-09 11:49:30.499156+00', false, 32, NULL, NULL, NULL, 300, '{"job": 32, "task": "app_0_3_0.tasks.behind_breaker", "queue": "default", "exception": "django_pgbus.exceptions.TryLater", "is_wait_requested": true}');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 36, NULL, '2027-01-16 12:48:25.881942+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:6fbf340a-c576-4853-bbb1-f454a7602d70', 36, NULL, '2027-01-16 12:48:25.881942+00');
INSERT INTO public.pgbus_celery_ids VALUES ('170b98fb-f775-49d5-84aa-a9a7e13721fe', 36, 1, '2027-01-16 12:48:25.881942+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 74, NULL, '2027-01-16 12:48:29+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:6fbf340a-c576-4853-bbb1-f454a7602d70', 74, NULL, '2027-01-16 12:48:29+00');
INSERT INTO public.pgbus_celery_ids VALUES ('afc484b0-5642-4fe3-ab1f-f1f123ba5741', 74, NULL, '2027-01-16 12:48:29+00');
INSERT INTO public.pgbus_celery_ids VALUES ('36442879-81d5-4b97-be43-f26b3455da8a', 33, -1, '2027-01-16 12:48:23.883509+00');
INSERT INTO public.pgbus_celery_ids VALUES ('f514bcb9-b9b2-44fd-b52c-8c39fe25c476', 90, -1, '2027-01-16 12:48:31.084854+00');
INSERT INTO public.pgbus_celery_ids VALUES ('12b4c834-71ce-41d0-ae16-e9619583e67f', 125, NULL, '2027-01-16 12:48:44.675911+00');
INSERT INTO public.pgbus_celery_ids VALUES ('973904ef-d32b-4bb6-b197-327bfbe7c75b', 126, NULL, '2027-01-16 12:48:44.213362+00');
INSERT INTO public.pgbus_celery_ids VALUES ('known-id', 127, NULL, '2027-01-16 12:48:44.661192+00');
INSERT INTO public.pgbus_celery_ids VALUES ('9ea5a41a-22c4-4c3c-859e-9e951d57f510', 128, NULL, '2027-01-16 12:48:44.814114+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:c88efee8-61d9-4231-a821-3ff9983b6645', 128, NULL, '2027-01-16 12:48:44.814114+00');
INSERT INTO public.pgbus_celery_ids VALUES ('revoked-id', 0, NULL, '2027-01-16 14:48:44.277826+00');
INSERT INTO public.pgbus_celery_ids VALUES ('c4c155be-8e6b-4997-b05c-02eed56e86c2', 135, NULL, '2027-01-16 12:48:44.165499+00');
INSERT INTO public.pgbus_celery_ids VALUES ('c4c155be-8e6b-4997-b05c-02eed56e86c2', 0, NULL, '2027-01-16 14:48:44.418484+00');
INSERT INTO public.pgbus_compensations VALUES (24, 'release', 'upgrade_app.tasks.echo', 'default', 0, 'default', '{"args":["compensation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'nap', NULL, true);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'paid', 'concurrent waits', true);
INSERT INTO public.pgbus_dead_letters VALUES (2, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:29.219697+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:29.149723+00:00"}]', NULL, '2027-01-09 11:48:22.417742+00', 'exhausted', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.149723+00', '2027-01-09 11:48:29.807975+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (3, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["redriven"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:29.333241+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:29.158774+00:00"}]', NULL, '2027-01-09 11:48:22.434274+00', 'exhausted', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.158774+00', '2027-01-09 11:48:29.807975+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (8, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["member dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:29.397608+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:29.354159+00:00"}]', NULL, '2027-01-09 11:48:22.651723+00', 'exhausted', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:29.354159+00', '2027-01-09 11:48:29.807975+00', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (29, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:30.256351+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_3_0/tasks.py\", line 62, in ordered\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:30.191263+00:00"}]', '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 11:48:23.302757+00', 'exhausted', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:30.191263+00', '2027-01-09 11:48:30.959944+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (38, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:30.204225+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n", "started_at": "2027-01-09T11:48:30.200419+00:00"}]', '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-09 11:48:25.636903+00', 'exhausted', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:30.200419+00', '2027-01-09 11:48:31.116476+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (61, 'default', 0, 'app_0_11_0.tasks.post', 'default', '{"args":["posting 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:30.841694+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_11_0/tasks.py\", line 11, in post\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:30.814718+00:00"}]', '[["ordered"], {"limit": {"key": "journal", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 11:48:25.982246+00', 'exhausted', '777bfced-e970-48ac-85e4-516088b162c3', '2027-01-09 11:48:30.814718+00', '2027-01-09 11:48:31.116476+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (90, 'celery', 0, 'app_0_5_0.tasks.failing', 'default', '{"args":["backed up"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_5_0.tasks.failing","id":"f514bcb9-b9b2-44fd-b52c-8c39fe25c476","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"f514bcb9-b9b2-44fd-b52c-8c39fe25c476","parent_id":null,"argsrepr":"[''backed up'']","kwargsrepr":"{}","origin":"gen25055@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"f514bcb9-b9b2-44fd-b52c-8c39fe25c476","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"1a07d316-5608-4b65-b6f4-d4ad6b7057d9"},"embed":{"callbacks":null,"errbacks":[{"task":"app_0_5_0.tasks.errback","args":[],"kwargs":{},"options":{},"subtask_type":null,"immutable":false}],"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:35.753334+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 118, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 321, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 67, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_5_0/tasks.py\", line 43, in failing\n    raise ValueError(name)\nValueError: backed up\n", "started_at": "2027-01-09T11:48:35.683804+00:00"}]', '[["celery"], {}]', '2027-01-09 11:48:31.910723+00', 'gave_up', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', '2027-01-09 11:48:35.683804+00', '2027-01-09 11:48:35.781907+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (120, 'default', 0, 'django_pgbus.brokers.inbox.redrive.receive_again', 'default', '{"args":[],"kwargs":{"inbox":"default","message_id":"message-refused","subject":"pgbus.shop.>","masked_body":"{\"task\": \"upgrade_app.tasks.tried_once\", \"args\": [\"message refused\"]}","headers":{}}}', 0, 1, '[{"attempt": 1, "exception": "django_pgbus.exceptions.MessageRefused", "failed_at": "2027-01-09T11:48:44.142431+00:00", "traceback": "django_pgbus.exceptions.MessageRefused: The task upgrade_app.tasks.tried_once is not listed in PGBUS[''INBOXES''][''default''][''TASKS'']. To accept the message, add the task there and retry the dead letter.", "started_at": "2027-01-09T11:48:44.142431+00:00"}]', NULL, '2027-01-09 11:48:44.142431+00', 'gave_up', NULL, NULL, '2027-01-09 11:48:44.142431+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (9, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:22.653549+00', '2027-01-09 11:53:22.652787+00', 'scheduled', 6, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (44, 'default', 0, 'app_0_6_0.tasks.await_replacement', 'default', '{"args":["holds the index"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:25.684498+00', '2027-01-09 11:53:25.683664+00', 'scheduled', 43, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (64, 'default', 0, 'app_0_11_0.tasks.save_draft', 'default', '{"args":["draft 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:2290bfc25b2c2549b375330b0aedd903", "name": "", "wait": 60.0, "waited": 0.006057}}]', '2027-01-09 11:48:26.030921+00', '2027-01-09 11:49:26.030921+00', 'debounced', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (74, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas middle"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"afc484b0-5642-4fe3-ab1f-f1f123ba5741","shadow":null,"eta":"2027-01-09T11:53:29.521640+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"170b98fb-f775-49d5-84aa-a9a7e13721fe","parent_id":"170b98fb-f775-49d5-84aa-a9a7e13721fe","argsrepr":"[''canvas middle'']","kwargsrepr":"{}","origin":"gen25075@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"afc484b0-5642-4fe3-ab1f-f1f123ba5741","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"a03e8b13-fa4e-4335-9562-3e06f9e9e842"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"e9356efb-f34b-4bb2-be02-07730dc4f952","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"6fbf340a-c576-4853-bbb1-f454a7602d70","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 11:48:29.53249+00', '2027-01-09 11:53:29.52164+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (4, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:29.341922+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:29.196944+00:00"}]', NULL, '2027-01-09 11:48:22.47493+00', '2027-01-09 11:49:29.793056+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (67, '@events', 0, 'stocktaker', 'default', '{"payload":{"shelf":"top","number":1},"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:28.907617+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_11_0/handlers.py\", line 19, in count\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:28.870756+00:00"}]', '[["handler-limit"], {"limit": {"key": "top", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}]', '2027-01-09 11:48:26.118706+00', '2027-01-09 11:49:29.793056+00', 'retry', NULL, '01a2fa47-4b86-773c-b6f5-cb869e0498d5', 'stock.counted', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (5, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:22.487094+00', '2027-01-09 11:49:29.803787+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (22, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["member retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:29.499327+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:29.480047+00:00"}]', NULL, '2027-01-09 11:48:23.269432+00', '2027-01-09 11:49:29.839481+00', 'retry', 21, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (72, '@events', 0, 'supplier', 'default', '{"payload":{"shop":"ann"},"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:29.727186+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_12_0/handlers.py\", line 16, in supply\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:29.487689+00:00"}]', '[["handler-limit", "shares"], {"limit": {"key": "warehouse", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 11:48:26.218058+00', '2027-01-09 11:53:29.839481+00', 'retry', NULL, '01a2fa47-4be4-73b8-83e5-4670e560b4cd', 'stock.ordered', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (11, 'default', 0, 'app_0_2_0.tasks.sleeping', 'default', '{"args":["sleeping"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:23.096935+00', '2027-01-09 11:49:29.849431+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (12, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["receiving"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:23.100122+00', '2058-09-17 13:35:09.849451+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (13, 'default', 0, 'app_0_2_0.tasks.gathering', 'default', '{"args":["gathering"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:23.111262+00', '2027-01-09 12:48:29.849451+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (101, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.061031+00', '2027-01-09 11:53:44.06006+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (102, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["not due"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.06467+00', '2027-02-08 11:48:44.063871+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (35, 'default', 0, 'app_0_4_0.tasks.logged', 'default', '{"args":["logged"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:30.599354+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_4_0/tasks.py\", line 17, in logged\n    fail_before_upgrade()\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:30.403823+00:00"}]', NULL, '2027-01-09 11:48:25.578019+00', '2027-01-09 11:49:30.78629+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (33, 'celery', 0, 'app_0_3_0.celery_app.retried', 'default', '{"options":{"max_attempts":4},"args":["celery retry"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.retried","id":"36442879-81d5-4b97-be43-f26b3455da8a","shadow":null,"eta":"2027-01-09T11:49:29.846758+00:00","expires":null,"group":null,"group_index":null,"retries":1,"timelimit":[null,null],"root_id":"36442879-81d5-4b97-be43-f26b3455da8a","parent_id":"36442879-81d5-4b97-be43-f26b3455da8a","argsrepr":"(''celery retry'',)","kwargsrepr":"{}","origin":"gen25055@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"36442879-81d5-4b97-be43-f26b3455da8a","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","origin":"gen25055@host","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"d502e48a-4bbc-4507-9661-f8afc47d96f6"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "celery.exceptions.Retry", "failed_at": "2027-01-09T11:48:30.153606+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 118, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 321, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 67, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_3_0/celery_app.py\", line 23, in retried\n    raise self.retry(countdown=60)\n          ~~~~~~~~~~^^^^^^^^^^^^^^\n  File \"site-packages/celery/app/task.py\", line 963, in retry\n    raise ret\ncelery.exceptions.Retry: Retry in 60s\n", "started_at": "2027-01-09T11:48:29.50342+00:00", "max_attempts": 4}]', '[["celery", "unbound-rules"], {}]', '2027-01-09 11:48:23.452703+00', '2027-01-09 11:49:30.730217+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (25, 'default', 0, 'app_0_3_0.tasks.concurrent_waits', 'default', '{"args":["concurrent waits"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:23.294154+00', '2027-01-09 11:49:30.790161+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (24, 'default', 0, 'app_0_3_0.tasks.compensated', 'default', '{"args":["compensated"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:23.291982+00', '2058-09-17 13:35:11.082671+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (26, 'default', 0, 'app_0_3_0.tasks.retried_step', 'default', '{"args":["retried step"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:23.296003+00', '2027-01-09 11:49:31.082671+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (27, 'default', 0, 'app_0_3_0.tasks.impatient', 'default', '{"args":["impatient"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:23.297879+00', '2027-01-09 11:49:31.026155+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (41, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in north"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:25.660242+00', '2058-09-17 13:35:11.082671+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (42, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in south"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"south","django_tenants":"south"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:25.665421+00', '2058-09-17 13:35:11.082671+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (77, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"options":{"creator":13},"args":["child snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:29.781658+00', '2027-01-09 11:49:31.082671+00', 'snoozed', 75, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (80, 'default', 0, 'app_0_3_0.tasks.waits_forever', 'default', '{"options":{"creator":27},"args":[],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:30.551198+00', '2058-09-17 13:35:11.082671+00', 'snoozed', 79, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (109, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced"],"kwargs":{"revision":1},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:38b4a64fe8c39ce4796afedfcc53fa66", "name": "", "wait": 60.0}}]', '2027-01-09 11:48:44.102125+00', '2027-01-09 11:49:44.102125+00', 'debounced', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (110, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced"],"kwargs":{"revision":2},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:38b4a64fe8c39ce4796afedfcc53fa66", "name": "", "wait": 60.0}}]', '2027-01-09 11:48:44.104405+00', '2027-01-09 11:49:44.104405+00', 'debounced', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (111, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced again"],"kwargs":{"revision":1},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:0672860c3a8042eeba12c1c005607689", "name": "", "wait": 60.0}}]', '2027-01-09 11:48:44.106152+00', '2027-01-09 11:49:44.106152+00', 'debounced', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (125, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery countdown"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"12b4c834-71ce-41d0-ae16-e9619583e67f","shadow":null,"eta":"2027-01-09T11:53:44.248811+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"12b4c834-71ce-41d0-ae16-e9619583e67f","parent_id":null,"argsrepr":"[''celery countdown'']","kwargsrepr":"{}","origin":"gen25055@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"12b4c834-71ce-41d0-ae16-e9619583e67f","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"0bcf1055-8707-4a08-b019-fe514474155b"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 11:48:44.250688+00', '2027-01-09 11:53:44.248811+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (15, 'default', 0, 'app_0_2_0.tasks.second_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:30.832841+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_2_0/tasks.py\", line 65, in second_link\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:30.817025+00:00"}]', NULL, '2027-01-09 11:48:29.545125+00', '2027-01-09 11:49:31.099844+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (37, 'default', 0, 'app_0_5_0.tasks.backfill', 'default', '{"args":["backfill"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:30.860598+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 28, in backfill\n    return workflows.each(\"rows\", Row.objects.all(), fill, size=2)\n           ~~~~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/looping.py\", line 49, in each\n    loop.advance(step(step_name, work, atomic=atomic))\n                 ~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/run.py\", line 743, in wrapper\n    value = function(*args, **kwargs)\n  File \"django_pgbus/workflows/steps.py\", line 89, in step\n    stored = _run_atomic(run, name, func) if atomic else _store(run, name, func())\n                                                                           ~~~~^^\n  File \"django_pgbus/workflows/looping.py\", line 141, in _run_chunk\n    result = self.func(rows)\n  File \"app_0_5_0/tasks.py\", line 26, in fill\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:30.168979+00:00"}]', NULL, '2027-01-09 11:48:25.635107+00', '2027-01-09 11:49:31.099844+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (47, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["retries without a slot"],"kwargs":{"fails":"before"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:30.559349+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 41, in charge\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:30.419019+00:00"}]', '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-09 11:48:25.699484+00', '2027-01-09 11:53:31.099844+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (49, 'default', 0, 'app_0_6_0.tasks.logs_privately', 'default', '{"args":["logged privately"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:30.758014+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 59, in logs_privately\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:30.688851+00:00"}]', NULL, '2027-01-09 11:48:25.704096+00', '2027-01-09 11:49:31.099844+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (78, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series",2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:31.053911+00', '2027-02-08 11:48:31.151125+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (84, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series",0],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:31.219557+00', '2027-02-08 11:48:31.332681+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (97, 'celery', 100, 'django_pgbus.contrib.celery.running.call_errback', 'default', '{"options":{"sensitive":["packed"],"timeout":null,"max_attempts":5},"args": ["app_0_5_0.tasks.errback", ["W1tbInJlcXVlc3QiLCB7ImxhbmciOiAicHkiLCAidGFzayI6ICJhcHBfMF81XzAudGFza3MuZmFpbGluZyIsICJpZCI6ICJmNTE0YmNiOS1iOWIyLTQ0ZmQtYjUyYy04YzM5ZmUyNWM0NzYiLCAic2hhZG93IjogbnVsbCwgImV0YSI6IG51bGwsICJleHBpcmVzIjogbnVsbCwgImdyb3VwIjogbnVsbCwgImdyb3VwX2luZGV4IjogbnVsbCwgInJldHJpZXMiOiAwLCAidGltZWxpbWl0IjogW251bGwsIG51bGxdLCAicm9vdF9pZCI6ICJmNTE0YmNiOS1iOWIyLTQ0ZmQtYjUyYy04YzM5ZmUyNWM0NzYiLCAicGFyZW50X2lkIjogbnVsbCwgImFyZ3NyZXByIjogIlsnYmFja2VkIHVwJ10iLCAia3dhcmdzcmVwciI6ICJ7fSIsICJvcmlnaW4iOiAiZ2VuMjUwNTVAdm0iLCAiaWdub3JlX3Jlc3VsdCI6IGZhbHNlLCAicmVwbGFjZWRfdGFza19uZXN0aW5nIjogMCwgInN0YW1wZWRfaGVhZGVycyI6IG51bGwsICJzdGFtcHMiOiB7fSwgInByb3BlcnRpZXMiOiB7ImNvcnJlbGF0aW9uX2lkIjogImY1MTRiY2I5LWI5YjItNDRmZC1iNTJjLThjMzlmZTI1YzQ3NiIsICJyZXBseV90byI6ICI1MzBmMGQwNC1kMjA1LTMwZGUtYjdlMy1mZmE3YjU0MjRjYTQiLCAiZGVsaXZlcnlfbW9kZSI6IDIsICJkZWxpdmVyeV9pbmZvIjogeyJleGNoYW5nZSI6ICIiLCAicm91dGluZ19rZXkiOiAiY2VsZXJ5In0sICJwcmlvcml0eSI6IDAsICJib2R5X2VuY29kaW5nIjogbnVsbCwgImRlbGl2ZXJ5X3RhZyI6ICIxYTA3ZDMxNi01NjA4LTRiNjUtYjZmNC1kNGFkNmI3MDU3ZDkifSwgInJlcGx5X3RvIjogIjUzMGYwZDA0LWQyMDUtMzBkZS1iN2UzLWZmYTdiNTQyNGNhNCIsICJjb3JyZWxhdGlvbl9pZCI6ICJmNTE0YmNiOS1iOWIyLTQ0ZmQtYjUyYy04YzM5ZmUyNWM0NzYiLCAiaG9zdG5hbWUiOiAiY2VsZXJ5QG9sZCIsICJkZWxpdmVyeV9pbmZvIjogeyJleGNoYW5nZSI6ICIiLCAicm91dGluZ19rZXkiOiAiY2VsZXJ5IiwgInByaW9yaXR5IjogMCwgInJlZGVsaXZlcmVkIjogZmFsc2V9LCAiYXJncyI6IFsiYmFja2VkIHVwIl0sICJrd2FyZ3MiOiB7fSwgImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IFt7InRhc2siOiAiYXBwXzBfNV8wLnRhc2tzLmVycmJhY2siLCAiYXJncyI6IFtdLCAia3dhcmdzIjoge30sICJvcHRpb25zIjoge30sICJzdWJ0YXNrX3R5cGUiOiBudWxsLCAiaW1tdXRhYmxlIjogZmFsc2V9XSwgImNoYWluIjogbnVsbCwgImNob3JkIjogbnVsbCwgImlzX2VhZ2VyIjogZmFsc2UsICJjYWxsZWRfZGlyZWN0bHkiOiBmYWxzZSwgInRpbWVfbGltaXQiOiBudWxsLCAic29mdF90aW1lX2xpbWl0IjogbnVsbCwgImhlYWRlcnMiOiBudWxsfV0sIFsiZXJyb3IiLCB7ImV4Y190eXBlIjogIlZhbHVlRXJyb3IiLCAiZXhjX21lc3NhZ2UiOiBbImJhY2tlZCB1cCJdLCAiZXhjX21vZHVsZSI6ICJidWlsdGlucyJ9XSwgWyJ2YWx1ZSIsICJUcmFjZWJhY2sgKG1vc3QgcmVjZW50IGNhbGwgbGFzdCk6XG4gIEZpbGUgXCIvd29yay9tYWluLy52ZW52LWNpLTMuMTQvbGliL3B5dGhvbjMuMTQvc2l0ZS1wYWNrYWdlcy9jZWxlcnkvYXBwL3RyYWNlLnB5XCIsIGxpbmUgNTY0LCBpbiB0cmFjZV90YXNrXG4gICAgUiA9IHJldHZhbCA9IGZ1bigqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgICAgICAgIH5+fl5eXl5eXl5eXl5eXl5eXl5eXG4gIEZpbGUgXCIvdG1wL3RtcC5tZDkwczhpTlh5L2RqYW5nb19wZ2J1cy9jb250cmliL2NlbGVyeS9lcnJiYWNrcy5weVwiLCBsaW5lIDExOCwgaW4gPGxhbWJkYT5cbiAgICBsYW1iZGEgc2VsZiwgLywgKmFyZ3MsICoqa3dhcmdzOiBhcm91bmQoc2VsZiwgcGFydGlhbChtZXRob2QsIHNlbGYpLCAqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgfn5+fn5+Xl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXlxuICBGaWxlIFwiL3RtcC90bXAubWQ5MHM4aU5YeS9kamFuZ29fcGdidXMvY29udHJpYi9jZWxlcnkvZW5kaW5nLnB5XCIsIGxpbmUgMzIxLCBpbiBfY2FsbF9pbl9ydW5cbiAgICByZXR1cm4gZW5kaW5nLmNhbGwodGFzaywgcGFydGlhbChmdW5jdGlvbiwgKmFyZ3MsICoqa3dhcmdzKSkgaWYgZW5kaW5nIGVsc2UgZnVuY3Rpb24oKmFyZ3MsICoqa3dhcmdzKVxuICAgICAgICAgICB+fn5+fn5+fn5+fl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXlxuICBGaWxlIFwiL3RtcC90bXAubWQ5MHM4aU5YeS9kamFuZ29fcGdidXMvY29udHJpYi9jZWxlcnkvZW5kaW5nLnB5XCIsIGxpbmUgNjcsIGluIGNhbGxcbiAgICB2YWx1ZSA9IGZ1bmN0aW9uKClcbiAgRmlsZSBcIi93b3JrL21haW4vLnZlbnYtY2ktMy4xNC9saWIvcHl0aG9uMy4xNC9zaXRlLXBhY2thZ2VzL2NlbGVyeS9hcHAvdHJhY2UucHlcIiwgbGluZSA4ODMsIGluIF9fcHJvdGVjdGVkX2NhbGxfX1xuICAgIHJldHVybiBzZWxmLnJ1bigqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgIH5+fn5+fn5+Xl5eXl5eXl5eXl5eXl5eXl5cbiAgRmlsZSBcIi93b3JrL21haW4vdGVzdHMvY29tcGF0aWJpbGl0eS9wcm9qZWN0L2FwcF8wXzVfMC90YXNrcy5weVwiLCBsaW5lIDQzLCBpbiBmYWlsaW5nXG4gICAgcmFpc2UgVmFsdWVFcnJvcihuYW1lKVxuVmFsdWVFcnJvcjogYmFja2VkIHVwXG4iXV0sIHt9XQ==", "application/json", "utf-8"]], "kwargs": {},"context":{"language": "en-us", "timezone": "America/Chicago"}}', 0, 0, NULL, '[["celery-errbacks"], {}]', '2027-01-09 11:48:35.768733+00', '2027-01-09 11:48:49.563759+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (69, 'default', 0, 'app_0_12_0.tasks.scan', 'default', '{"args":["released retry"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "777bfced-e970-48ac-85e4-516088b162c3", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T11:48:30.837508+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_12_0/tasks.py\", line 28, in scan\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T11:48:30.818163+00:00"}]', '{"limit": {"key": "scanner", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:26.156145+00', '2027-01-09 11:53:31.099844+00', 'retry', NULL, NULL, NULL, NULL, NULL, 'scanner', '2027-01-09 11:48:45.798947+00');
INSERT INTO public.pgbus_election VALUES ('dispatcher', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', '2027-01-09 11:48:49.111074+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-handled', '2027-01-09 11:48:23.282667+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-ready', '2027-01-09 11:48:44.138952+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-refused', '2027-01-09 11:48:44.141668+00');
INSERT INTO public.pgbus_inboxes VALUES ('default', '6e896ba3-78c7-4060-8dd0-63cbeb6b411c', '2027-01-09 11:48:35.378068+00', '2027-01-09 11:48:35.377657+00', NULL, '', NULL, 0, 0, 0, 0, 0, NULL, '{"bytes": 0, "max_age": 604800.0, "pending": 0, "is_ahead": null, "messages": 0, "replicas": 3, "max_bytes": null, "is_waiting": null, "is_volatile": false, "max_payload": 1048576, "discards_old": true, "last_fetched": "", "max_messages": null, "last_sequence": 0, "read_sequence": null, "dropped_unread": 0, "first_sequence": 0, "last_broker_id": "", "unacknowledged": 0, "first_stored_at": null, "duplicate_window": 120.0, "acknowledged_floor": 0, "needs_subscription": false, "max_messages_per_subject": null}');
INSERT INTO public.pgbus_job_logs VALUES (35, 1, 1, '2027-01-09 11:48:30.231Z WARNING app_0_4_0.tasks: Zoë signs in with ********.', 0, '', '2027-01-09 11:48:30.491745+00', '2027-01-09 12:48:30.491745+00');
INSERT INTO public.pgbus_job_logs VALUES (49, 1, 1, '', 0, '[Some lines were not stored, because they went only to a log handler that may redact them (PrivateHandler). Look for them in the project''s own log.]', '2027-01-09 11:48:31.047611+00', '2027-01-09 12:48:31.047611+00');
INSERT INTO public.pgbus_levels VALUES ('default', 0, false, '2027-01-09 11:48:22.404932+00');
INSERT INTO public.pgbus_levels VALUES ('@events', 0, false, '2027-01-09 11:48:22.664488+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 0, false, '2027-01-09 11:48:23.455183+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 100, false, '2027-01-09 11:48:35.803913+00');
INSERT INTO public.pgbus_levels VALUES ('mail', 10, false, '2027-01-09 11:48:44.046243+00');
INSERT INTO public.pgbus_limit_overrides VALUES (1, 'semaphore', 'resumed key', '', 0, NULL, '2027-01-09 11:48:44.156298+00');
INSERT INTO public.pgbus_limit_overrides VALUES (2, 'semaphore', 'paused key', '', 0, NULL, '2027-01-09 11:48:44.169305+00');
INSERT INTO public.pgbus_messages VALUES (89, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replaced"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 11:48:31.902708+00', 72, false, true, true, '2027-01-09 11:48:49.002166+00', '2027-01-09 11:48:31.902708+00', '2027-01-09 11:48:35.399582+00', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', NULL, NULL, NULL, false, '{"since": "2027-01-09T11:48:43.119197+00:00", "frames": [{"file": "app_0_4_0/tasks.py", "line": 31, "function": "replaced", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799495315.399582}');
INSERT INTO public.pgbus_messages VALUES (85, 'default', 0, 'upgrade_app.tasks.interrupted', 'default', '{"args":["running"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:31.875474+00', 68, false, true, false, '2027-01-09 11:48:49.002166+00', '2027-01-09 11:48:31.875474+00', '2027-01-09 11:48:35.399582+00', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', NULL, NULL, NULL, false, '{"since": "2027-01-09T11:48:43.119197+00:00", "frames": [{"file": "upgrade_app/tasks.py", "line": 34, "function": "interrupted", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799495315.399582}');
INSERT INTO public.pgbus_messages VALUES (86, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["slot holder"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:31.879361+00', 69, false, true, false, '2027-01-09 11:48:49.002166+00', '2027-01-09 11:48:31.879361+00', '2027-01-09 11:48:35.399582+00', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', NULL, NULL, NULL, false, '{"since": "2027-01-09T11:48:43.119197+00:00", "frames": [{"file": "upgrade_app/tasks.py", "line": 45, "function": "limited", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799495315.399582}');
INSERT INTO public.pgbus_messages VALUES (87, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":2},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 11:48:31.89062+00', 70, false, true, false, '2027-01-09 11:48:49.002166+00', '2027-01-09 11:48:31.89062+00', '2027-01-09 11:48:35.399582+00', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', NULL, '00000000-0000-0000-0000-000000000002', 'orders.interrupted', false, '{"since": "2027-01-09T11:48:43.119197+00:00", "frames": [{"file": "upgrade_app/handlers.py", "line": 10, "function": "on_order", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799495315.399582}');
INSERT INTO public.pgbus_messages VALUES (88, 'default', 0, 'app_0_4_0.tasks.in_child', 'default', '{"args":["in a child"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 11:48:31.89914+00', 71, false, true, false, '2027-01-09 11:48:49.002166+00', '2027-01-09 11:48:31.89914+00', '2027-01-09 11:48:35.399582+00', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', NULL, NULL, NULL, false, '{"since": "2027-01-09T11:48:43.119197+00:00", "frames": [], "claimed_at": 1799495315.399582}');
INSERT INTO public.pgbus_messages VALUES (91, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["refreshing"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-09 11:48:31.951292+00', 74, false, true, false, '2027-01-09 11:48:49.002166+00', '2027-01-09 11:48:31.951292+00', '2027-01-09 11:48:35.399582+00', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', NULL, NULL, NULL, false, '{"since": "2027-01-09T11:48:43.119197+00:00", "frames": [{"file": "app_0_6_0/tasks.py", "line": 32, "function": "refresh", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799495315.399582}');
INSERT INTO public.pgbus_messages VALUES (99, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["ready"],"kwargs":{"value":["Zoë",1,null]},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.021025+00', 82, false, false, false, NULL, '2027-01-09 11:48:44.021025+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (100, 'mail', 10, 'upgrade_app.tasks.echo', 'default', '{"args":["ready with priority"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.026727+00', 83, false, false, false, NULL, '2027-01-09 11:48:44.026727+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (94, '@events', 0, 'mailer', 'default', '{"options":{"rerun":{"original":57,"at":1799495312.345606,"first":57}},"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["event-rerun"], {"idempotent": true}]', '2027-01-09 11:48:25.912891+00', 77, false, true, false, '2027-01-09 11:48:49.002166+00', '2027-01-09 11:48:32.370472+00', '2027-01-09 11:48:35.399582+00', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', false, '{"since": "2027-01-09T11:48:43.119197+00:00", "frames": [{"file": "app_0_9_0/handlers.py", "line": 13, "function": "mail", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799495315.399582}');
INSERT INTO public.pgbus_messages VALUES (96, 'default', 0, 'app_0_12_0.tasks.preview', 'default', '{"args":["preview 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "preview", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}', '2027-01-09 11:48:32.392359+00', 79, false, true, false, '2027-01-09 11:48:49.002166+00', '2027-01-09 11:48:32.392359+00', '2027-01-09 11:48:35.399582+00', 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', NULL, NULL, NULL, false, '{"since": "2027-01-09T11:48:43.119197+00:00", "frames": [{"file": "app_0_12_0/tasks.py", "line": 40, "function": "preview", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799495315.399582}');
INSERT INTO public.pgbus_messages VALUES (103, 'default', 0, 'upgrade_app.tasks.unique', 'default', '{"args":["unique"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "unique", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 11:48:44.068914+00', 84, false, false, false, NULL, '2027-01-09 11:48:44.068914+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (106, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-09 11:48:44.0895+00', 85, false, false, false, NULL, '2027-01-09 11:48:44.0895+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', false, NULL);
INSERT INTO public.pgbus_messages VALUES (107, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":3},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-09 11:48:44.091811+00', 86, false, false, false, NULL, '2027-01-09 11:48:44.091811+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000003', 'orders.ready', false, NULL);
INSERT INTO public.pgbus_messages VALUES (108, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["sent early"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.099836+00', 87, false, false, false, NULL, '2027-01-09 11:48:44.099836+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (112, 'default', 0, 'app_0_2_0.tasks.secret', 'default', '{"args":["secret"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "hunter2-hunter2", "name": "********", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 11:48:44.108248+00', 88, false, false, false, NULL, '2027-01-09 11:48:44.108248+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (113, 'default', 0, 'app_0_2_0.tasks.always_fails', 'default', '{"options":{"max_attempts":1,"timeout":30.0},"args":["one attempt"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.110402+00', 89, false, false, false, NULL, '2027-01-09 11:48:44.110402+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (114, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"options":{"expires":1.0},"args":["expired"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.111712+00', 90, false, false, false, NULL, '2027-01-09 11:48:44.111712+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (115, 'default', 0, 'app_0_2_0.tasks.typed', 'default', '{"args":["typed"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.113178+00', 91, false, false, false, NULL, '2027-01-09 11:48:44.113178+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (116, 'default', 0, 'app_0_2_0.tasks.in_context', 'default', '{"args":["in context"],"kwargs":{},"context":{"language":"de","timezone":"Asia/Tokyo","app_0_2_0.middleware.TenantMiddleware":"acme","django_tenants":"acme"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.119434+00', 92, false, false, false, NULL, '2027-01-09 11:48:44.119434+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (118, 'default', 0, 'django_pgbus.tasks.batching.hooks.hooks_not_completed', 'default', '{"args":[117],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.122016+00', 93, false, false, false, NULL, '2027-01-09 11:48:44.12417+00', NULL, NULL, 117, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (119, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message ready"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.139446+00', 94, false, false, false, NULL, '2027-01-09 11:48:44.139446+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (123, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["behind the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}}]', '2027-01-09 11:48:44.176938+00', 95, false, false, false, NULL, '2027-01-09 11:48:44.176938+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (124, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"slot":"2027-01-09T11:48:44.243929+00:00","args":["manual run"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.245633+00', 96, false, false, false, NULL, '2027-01-09 11:48:44.245633+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (126, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery compressed"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"973904ef-d32b-4bb6-b197-327bfbe7c75b","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"973904ef-d32b-4bb6-b197-327bfbe7c75b","parent_id":null,"argsrepr":"[''celery compressed'']","kwargsrepr":"{}","origin":"gen25055@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{},"compression":"application/x-gzip"},"properties":{"correlation_id":"973904ef-d32b-4bb6-b197-327bfbe7c75b","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"70c3e704-cc68-4132-acca-855f93ae1bcb"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 11:48:44.254946+00', 97, false, false, false, NULL, '2027-01-09 11:48:44.254946+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (127, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery revoked after the upgrade"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"known-id","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"known-id","parent_id":null,"argsrepr":"[''celery revoked after the upgrade'']","kwargsrepr":"{}","origin":"gen25055@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"known-id","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"ce41f678-68db-4392-938a-f8e335ea94ba"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 11:48:44.261045+00', 98, false, false, false, NULL, '2027-01-09 11:48:44.261045+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (140, 'default', 0, 'app_0_5_0.tasks.report', 'default', '{"args":["report"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"unique": {"key": "north:report", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "north"}}', '2027-01-09 11:48:44.427534+00', 108, false, false, false, NULL, '2027-01-09 11:48:44.427534+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (152, 'default', 0, 'app_0_10_0.tasks.print_label', 'default', '{"options":{"rerun":{"original":95,"at":1799495325.783093,"first":60}},"args":["label"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:45.788285+00', 118, false, false, false, NULL, '2027-01-09 11:48:45.788285+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (128, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery link"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"9ea5a41a-22c4-4c3c-859e-9e951d57f510","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"9ea5a41a-22c4-4c3c-859e-9e951d57f510","parent_id":null,"argsrepr":"(''celery link'',)","kwargsrepr":"{}","origin":"gen25055@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"9ea5a41a-22c4-4c3c-859e-9e951d57f510","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"0585f70a-5bdc-4e06-9ed1-5c7f52b4e484"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"app_0_3_0.celery_app.note","args":["2"],"kwargs":{},"options":{"task_id":"c88efee8-61d9-4231-a821-3ff9983b6645","reply_to":"530f0d04-d205-30de-b7e3-ffa7b5424ca4"},"subtask_type":null,"immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 11:48:44.266479+00', 99, false, false, false, NULL, '2027-01-09 11:48:44.266479+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (133, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["got the slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:44.335593+00', 101, false, false, false, NULL, '2027-01-09 11:48:44.38628+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (134, '@events', 0, 'invoicing', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.392719+00', 102, false, false, false, NULL, '2027-01-09 11:48:44.392719+00', NULL, NULL, NULL, '01a2fa47-92e8-756a-aea1-040408806325', 'invoices.before', false, NULL);
INSERT INTO public.pgbus_messages VALUES (136, 'celery', 100, 'django_pgbus.contrib.celery.running.report_ends', 'default', '{"options":{"sensitive":["*"]},"args":[135, false, "{\"task\" : \"app_0_3_0.celery_app.note\", \"state\" : \"discarded\", \"note\" : \"\", \"delivery\" : 0, \"payload\" : \"{\\\"args\\\":[\\\"celery unreported\\\"],\\\"kwargs\\\":{},\\\"celery\\\":{\\\"content-encoding\\\":\\\"utf-8\\\",\\\"content-type\\\":\\\"application/json\\\",\\\"headers\\\":{\\\"lang\\\":\\\"py\\\",\\\"task\\\":\\\"app_0_3_0.celery_app.note\\\",\\\"id\\\":\\\"c4c155be-8e6b-4997-b05c-02eed56e86c2\\\",\\\"shadow\\\":null,\\\"eta\\\":null,\\\"expires\\\":null,\\\"group\\\":null,\\\"group_index\\\":null,\\\"retries\\\":0,\\\"timelimit\\\":[null,null],\\\"root_id\\\":\\\"c4c155be-8e6b-4997-b05c-02eed56e86c2\\\",\\\"parent_id\\\":null,\\\"argsrepr\\\":\\\"(''celery unreported'',)\\\",\\\"kwargsrepr\\\":\\\"{}\\\",\\\"origin\\\":\\\"gen25055@host\\\",\\\"ignore_result\\\":false,\\\"replaced_task_nesting\\\":0,\\\"stamped_headers\\\":null,\\\"stamps\\\":{}},\\\"properties\\\":{\\\"correlation_id\\\":\\\"c4c155be-8e6b-4997-b05c-02eed56e86c2\\\",\\\"reply_to\\\":\\\"530f0d04-d205-30de-b7e3-ffa7b5424ca4\\\",\\\"delivery_mode\\\":2,\\\"delivery_info\\\":{\\\"exchange\\\":\\\"\\\",\\\"routing_key\\\":\\\"celery\\\"},\\\"priority\\\":0,\\\"body_encoding\\\":null,\\\"delivery_tag\\\":\\\"2970dd15-26be-4f08-be6b-8cde83d2fad4\\\"},\\\"embed\\\":{\\\"callbacks\\\":null,\\\"errbacks\\\":null,\\\"chain\\\":null,\\\"chord\\\":null}},\\\"context\\\":{\\\"language\\\":\\\"en-us\\\",\\\"timezone\\\":\\\"America/Chicago\\\"}}\", \"errors\" : null, \"result\" : null}"],"kwargs":{}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 11:48:44.417369+00', 104, false, false, false, NULL, '2027-01-09 11:48:44.417369+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (137, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["will fail"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-09 11:48:44.422129+00', 105, false, false, false, NULL, '2027-01-09 11:48:44.422129+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (138, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"options":{"expires":1.0},"args":["will expire"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-09 11:48:44.423969+00', 106, false, false, false, NULL, '2027-01-09 11:48:44.423969+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (141, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":139,"path":"app_0_5_0.tasks.followed","reason":"cancelled","exception":"django_pgbus.exceptions.JobCancelled","traceback":"The job was cancelled."}},"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:44.44591+00', 109, false, false, false, NULL, '2027-01-09 11:48:44.44591+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (142, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will release its slot"],"kwargs":{"fails":"always"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-09 11:48:44.449321+00', 110, false, false, false, NULL, '2027-01-09 11:48:44.449321+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (144, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"billing:Zoë-60","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-09 11:48:44.455093+00', 111, false, false, false, NULL, '2027-01-09 11:48:44.455093+00', NULL, NULL, NULL, 'd868ec5a-98c5-5329-a37a-961ae82d0422', 'members.paid', false, NULL);
INSERT INTO public.pgbus_messages VALUES (52, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["has the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-09 11:48:25.74433+00', 112, false, false, false, NULL, '2027-01-09 11:48:44.477034+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (145, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:44.486522+00', 113, false, false, false, NULL, '2027-01-09 11:48:44.486522+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (54, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["woken long ago"],"kwargs":{"key":"overdue"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 11:48:25.785757+00', 114, false, false, false, NULL, '2027-01-09 11:48:44.510617+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (148, '@events', 0, 'mailer', 'default', '{"options":{"rerun":{"original":59,"at":1799495324.557503,"first":59}},"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["event-rerun"], {"idempotent": true}]', '2027-01-09 11:48:25.923609+00', 115, false, false, false, NULL, '2027-01-09 11:48:44.56977+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', false, NULL);
INSERT INTO public.pgbus_messages VALUES (151, 'default', 0, 'app_0_9_0.tasks.quote', 'default', '{"options":{"expires":300.0},"args":["quote 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "quote", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 11:48:45.708335+00', 117, false, false, false, NULL, '2027-01-09 11:48:45.708335+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (70, 'default', 0, 'app_0_12_0.tasks.scan', 'default', '{"args":["ahead of the retry"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "scanner", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:26.169402+00', 119, false, false, false, NULL, '2027-01-09 11:48:45.818795+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (153, '@events', 0, 'labeller', 'default', '{"payload":{"cents":100},"headers":{},"external_id":"product-12","context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"event_digest" : "5a43eb52868228bb4928070aa85c33bc"}', '2027-01-09 11:48:45.837953+00', 120, false, false, false, NULL, '2027-01-09 11:48:45.837953+00', NULL, NULL, NULL, '50cc288e-e0e3-59e3-afd4-895fb48e310c', 'prices.changed', false, NULL);
INSERT INTO public.pgbus_messages VALUES (154, '@events', 0, 'labeller', 'default', '{"payload":{"cents":200},"headers":{},"external_id":"product-12","context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"event_digest" : "0a9d76d7312f6457e8fa37c0014e6e92"}', '2027-01-09 11:48:45.856958+00', 121, false, false, false, NULL, '2027-01-09 11:48:45.856958+00', NULL, NULL, NULL, '50cc288e-e0e3-59e3-afd4-895fb48e310c', 'prices.changed', false, NULL);
INSERT INTO public.pgbus_messages VALUES (156, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync ann 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 11:48:45.951039+00', 123, false, false, false, NULL, '2027-01-09 11:48:46.036075+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (161, 'default', 0, 'app_0_12_0.tasks.export', 'default', '{"args":["export ann 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "exports", "name": "", "to": 2, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "each": 1, "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 11:48:46.10456+00', 124, false, false, false, NULL, '2027-01-09 11:48:46.10456+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (162, 'default', 0, 'app_0_12_0.tasks.close_till', 'default', '{"args":["north''s first till"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"limit": {"key": "north:till", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 11:48:46.135553+00', 125, false, false, false, NULL, '2027-01-09 11:48:46.135553+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (164, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member in north"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, NULL, '2027-01-09 11:48:46.142969+00', 126, false, false, false, NULL, '2027-01-09 11:48:46.142969+00', NULL, NULL, 163, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000001', 'upgrade_app.handlers.on_order@public', 10, 1, '2027-01-09 11:48:28.775513+00', '2027-01-09 11:48:28.932163+00', NULL, '2027-01-09 11:48:28.932163+00', 'orders.handled');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000032', 'app_0_5_0.handlers.on_member@north', 39, 1, '2027-01-09 11:48:28.775513+00', '2027-01-09 11:48:28.932163+00', NULL, '2027-01-09 11:48:28.932163+00', 'members.joined');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'filer@public', 56, 1, '2027-01-09 11:48:28.618879+00', '2027-01-09 11:48:28.932163+00', NULL, '2027-01-09 11:48:28.932163+00', 'notices.interrupted');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000386', 'filer@public', 58, 1, '2027-01-09 11:48:28.618879+00', '2027-01-09 11:48:28.932163+00', NULL, '2027-01-09 11:48:28.932163+00', 'notices.ready');
INSERT INTO public.pgbus_processed_events VALUES ('50cc288e-e0e3-59e3-afd4-895fb48e310c', 'labeller@=5a43eb52868228bb4928070aa85c33bc@public', 71, 1, '2027-01-09 11:48:28.618879+00', '2027-01-09 11:48:28.932163+00', NULL, '2027-01-09 11:48:28.932163+00', 'prices.changed');
INSERT INTO public.pgbus_processed_events VALUES ('af678f0b-7814-5f24-b6e0-41b71e2dd885', 'app_0_5_0.handlers.on_member@north', 40, 1, '2027-01-09 11:48:28.618879+00', '2027-01-09 11:48:28.932163+00', NULL, '2027-01-09 11:48:28.932163+00', 'members.left');
INSERT INTO public.pgbus_processed_events VALUES ('c92f727d-4c47-5630-be83-d45c0e21b824', 'tracker@public', 65, 1, '2027-01-09 11:48:28.618879+00', '2027-01-09 11:48:29.476054+00', NULL, '2027-01-09 11:48:29.476054+00', 'parcels.packed');
INSERT INTO public.pgbus_processed_events VALUES ('c92f727d-4c47-5630-be83-d45c0e21b824', 'tracker@public@#parcels.sent', 66, 1, '2027-01-09 11:48:29.81041+00', '2027-01-09 11:48:29.831639+00', NULL, '2027-01-09 11:48:29.831639+00', 'parcels.sent');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'mailer@public', 57, 1, '2027-01-09 11:48:28.618879+00', '2027-01-09 11:48:32.369368+00', NULL, '2027-01-09 11:48:32.369368+00', 'notices.interrupted');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000002', 'upgrade_app.handlers.on_order@public', 87, 1, '2027-01-09 11:48:35.6252+00', '2027-01-09 11:48:43.045215+00', '2027-01-09 11:48:49.045215+00', NULL, NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'mailer#rerun@public', 94, 1, '2027-01-09 11:48:35.6252+00', '2027-01-09 11:48:43.045215+00', '2027-01-09 11:48:49.045215+00', NULL, NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000386', 'mailer@public', 59, 1, '2027-01-09 11:48:28.618879+00', '2027-01-09 11:48:44.568199+00', NULL, '2027-01-09 11:48:44.568199+00', 'notices.ready');
INSERT INTO public.pgbus_progress VALUES (14, 1, 1, 2, 'half', '2027-01-09 11:48:29.45101+00', '2027-01-16 12:48:29.45101+00');
INSERT INTO public.pgbus_progress VALUES (37, 1, 2, 5, 'rows', '2027-01-09 11:48:31.017016+00', '2027-01-16 12:48:31.017016+00');
INSERT INTO public.pgbus_rate_limits VALUES ('carrier', '', 1, 300, 1, '2027-01-09 11:53:30.519846+00', '2027-01-09 11:53:30.319846+00', '[]');
INSERT INTO public.pgbus_releases VALUES ('e7025e95c6b1ede04996e4b39a6d5f78', 'f575b027ca80f565a1731d29b73ed8e5', '["app_0_10_0", "app_0_11_0", "app_0_12_0", "app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"limit": {"to": 2, "key": true, "each": 1, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "bookings/reception": ["app_0_11_0.streams", {"keyed": true, "routes": false, "handler": "app_0_11_0.streams.book"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()", "sensitive": ["masked_call", "masked_context"]}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "tracker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.track", "queue": "@events", "patterns": ["parcels.#"], "priority": 0, "idempotent": true}, "", []], "labeller": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.relabel", "queue": "@events", "patterns": ["prices.changed"], "priority": 0, "idempotent": false}, "", []], "supplier": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.supply", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.ordered"], "priority": 0, "idempotent": false}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "stocktaker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.count", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.counted"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "middleware": {"language": ["", {}, "", []], "timezone": ["", {}, "", []], "django_tenants": ["", {}, "", []], "app_0_2_0.middleware.TenantMiddleware": ["", {}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_10_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_11_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_12_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}, "stream without retention": {"ledger": ["", {}, "", []], "changes": ["", {}, "", []], "payouts": ["", {}, "", []], "refunds": ["", {}, "", []], "bookings": ["", {}, "", []], "transfers": ["", {}, "", []]}}', '2027-01-09 11:48:24.512911+00', '2027-01-09 11:48:24.512911+00', '2027-01-09 11:48:24.512911+00', NULL, NULL);
INSERT INTO public.pgbus_releases VALUES ('1f9f7e230632b73f522e48f1012e16bb', 'e3a820772cfdd3f4304a2cd522acf853', '["app_0_10_0", "app_0_11_0", "app_0_12_0", "app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"limit": {"to": 2, "key": true, "each": 1, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "bookings/reception": ["app_0_11_0.streams", {"keyed": true, "routes": false, "handler": "app_0_11_0.streams.book"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()", "sensitive": ["masked_call", "masked_context"]}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "tracker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.track", "queue": "@events", "patterns": ["parcels.#"], "priority": 0, "idempotent": true}, "", []], "labeller": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.relabel", "queue": "@events", "patterns": ["prices.changed"], "priority": 0, "idempotent": false}, "", []], "supplier": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.supply", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.ordered"], "priority": 0, "idempotent": false}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "stocktaker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.count", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.counted"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "middleware": {"language": ["", {}, "", []], "timezone": ["", {}, "", []], "django_tenants": ["", {}, "", []], "app_0_2_0.middleware.TenantMiddleware": ["", {}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_10_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_11_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_12_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}, "stream without retention": {"ledger": ["", {}, "", []], "changes": ["", {}, "", []], "payouts": ["", {}, "", []], "refunds": ["", {}, "", []], "bookings": ["", {}, "", []], "transfers": ["", {}, "", []]}}', '2027-01-09 11:48:20.281003+00', '2027-01-09 11:48:25.496497+00', '2027-01-09 11:48:25.496497+00', NULL, NULL);
INSERT INTO public.pgbus_releases VALUES ('4177d7eca575633341f9eff6b7998602', 'f575b027ca80f565a1731d29b73ed8e5', '["app_0_10_0", "app_0_11_0", "app_0_12_0", "app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"limit": {"to": 2, "key": true, "each": 1, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "bookings/reception": ["app_0_11_0.streams", {"keyed": true, "routes": false, "handler": "app_0_11_0.streams.book"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()", "sensitive": ["masked_call", "masked_context"]}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "tracker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.track", "queue": "@events", "patterns": ["parcels.#"], "priority": 0, "idempotent": true}, "", []], "labeller": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.relabel", "queue": "@events", "patterns": ["prices.changed"], "priority": 0, "idempotent": false}, "", []], "supplier": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.supply", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.ordered"], "priority": 0, "idempotent": false}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "stocktaker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.count", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.counted"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"celery.map": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.chain": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord": ["", {"context": false, "parameters": [["header", 1, true], ["body", 1, true], ["partial_args", 1, false], ["interval", 1, false], ["countdown", 1, false], ["max_retries", 1, false], ["eager", 1, false], ["kwargs", 4, true]]}, "", []], "celery.group": ["", {"context": false, "parameters": [["tasks", 1, true], ["result", 1, true], ["group_id", 1, true], ["partial_args", 1, true], ["add_to_parent", 1, false]]}, "", []], "celery.chunks": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true], ["n", 1, true]]}, "", []], "celery.starmap": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.accumulate": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord_unlock": ["", {"context": false, "parameters": [["group_id", 1, true], ["callback", 1, true], ["interval", 1, false], ["max_retries", 1, false], ["result", 1, false], ["Result", 1, false], ["GroupResult", 1, false], ["result_from_tuple", 1, false], ["kwargs", 4, true]]}, "", []], "app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "celery.backend_cleanup": ["", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.errback": ["", {"context": false, "parameters": [["request", 1, true], ["error", 1, true], ["traceback", 1, true]]}, "", []], "app_0_5_0.tasks.failing": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.note": ["", {"context": false, "parameters": [["words", 2, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.celery_app.holds": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.retried": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.holds_late": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["id", 1, true], ["terminated", 1, true], ["copied", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["name", 1, true], ["packed", 1, true]]}, "", []]}, "middleware": {"language": ["", {}, "", []], "timezone": ["", {}, "", []], "django_tenants": ["", {}, "", []], "app_0_2_0.middleware.TenantMiddleware": ["", {}, "", []]}, "Celery task": {"celery.map": ["", {}, "", []], "celery.chain": ["", {}, "", []], "celery.chord": ["", {}, "", []], "celery.group": ["", {}, "", []], "celery.chunks": ["", {}, "", []], "celery.starmap": ["", {}, "", []], "celery.accumulate": ["", {}, "", []], "celery.chord_unlock": ["", {}, "", []], "celery.backend_cleanup": ["", {}, "", []], "app_0_5_0.tasks.errback": ["", {}, "", []], "app_0_5_0.tasks.failing": ["", {}, "", []], "app_0_3_0.celery_app.note": ["", {}, "", []], "app_0_3_0.celery_app.holds": ["", {}, "", []], "app_0_3_0.celery_app.retried": ["", {}, "", []], "app_0_3_0.celery_app.holds_late": ["", {}, "", []]}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_10_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_11_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_12_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []], "django_pgbus.contrib.celery.running": ["", {"queues": ["default"]}, "", []]}, "stream without retention": {"ledger": ["", {}, "", []], "changes": ["", {}, "", []], "payouts": ["", {}, "", []], "refunds": ["", {}, "", []], "bookings": ["", {}, "", []], "transfers": ["", {}, "", []]}}', '2027-01-09 11:48:24.512911+00', '2027-01-09 11:48:24.512911+00', NULL, '2027-01-09 11:48:35.984759+00', '{"ff2d5482-6e18-4c5f-9348-fe0cc9315434": "2027-01-09T11:48:52.14811+00:00"}');
INSERT INTO public.pgbus_run_counts VALUES (1, 'raw', '2027-01-09 11:48:30.264174+00', '@events', 'mailer', true, 2, 0, 0, 0, 0, 0, 0.15257076999932906, 5.6256081490000724, 0.09502003799934755, '{0,0,0,0,2,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 2000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (2, 'raw', '2027-01-09 11:48:30.264174+00', '@events', 'upgrade_app.handlers.on_order', true, 1, 0, 0, 0, 0, 0, 0.008864554999490792, 6.168925173999924, 0.008864554999490792, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (3, 'raw', '2027-01-09 11:48:30.264174+00', '@events', 'app_0_5_0.handlers.on_member', true, 2, 0, 0, 0, 0, 0, 0.212573937000343, 6.266165545000149, 0.12977898300050583, '{0,0,0,0,1,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (4, 'raw', '2027-01-09 11:48:30.264174+00', '@events', 'filer', true, 2, 0, 0, 0, 0, 0, 0.31215713700021297, 5.624678072000279, 0.17627335300039704, '{0,0,0,0,0,2,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 2000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (5, 'raw', '2027-01-09 11:48:30.264174+00', '@events', 'labeller', true, 1, 0, 0, 0, 0, 0, 0.1620897499997227, 2.5816042980004568, 0.1620897499997227, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (6, 'raw', '2027-01-09 11:48:30.264174+00', '@events', 'stocktaker', true, 0, 1, 0, 0, 0, 0, 0.03686128000026656, 2.6235370389995296, 0.03686128000026656, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (7, 'raw', '2027-01-09 11:48:30.264174+00', '@events', 'tracker', true, 2, 0, 0, 0, 0, 0, 0.3069324809994214, 6.354568747000485, 0.3057402730000831, '{1,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (8, 'raw', '2027-01-09 11:48:30.264174+00', 'default', 'upgrade_app.tasks.retried', false, 0, 2, 0, 0, 0, 0, 0.16425878300105978, 12.75882194300084, 0.14497817100073007, '{0,0,1,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,2,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (9, 'raw', '2027-01-09 11:48:30.264174+00', 'default', 'upgrade_app.tasks.snoozed', false, 0, 0, 0, 1, 0, 0, 0.007505990000026941, 6.549229731999731, 0.007505990000026941, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (10, 'raw', '2027-01-09 11:48:30.264174+00', 'default', 'upgrade_app.tasks.echo', false, 4, 0, 0, 0, 0, 0, 0.3208660440004678, 25.70729854900128, 0.2864626179998595, '{1,1,1,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,4,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001, 3000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (11, 'raw', '2027-01-09 11:48:30.264174+00', 'default', 'upgrade_app.tasks.tried_once', false, 0, 0, 3, 0, 0, 0, 0.28789094899912016, 19.598014553999747, 0.17446789699988585, '{0,0,0,1,1,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,3,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 3000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (12, 'raw', '2027-01-09 11:48:30.264174+00', 'default', 'app_0_2_0.tasks.first_link', false, 1, 0, 0, 0, 0, 0, 0.028947461999450752, 6.153779928999938, 0.028947461999450752, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (13, 'raw', '2027-01-09 11:48:30.264174+00', 'celery', 'app_0_3_0.celery_app.note', false, 1, 0, 0, 0, 0, 0, 0.38995713499934936, 3.5404533400005676, 0.38995713499934936, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (14, 'raw', '2027-01-09 11:48:30.264174+00', '@events', 'supplier', true, 0, 1, 0, 0, 0, 0, 0.23949727200033522, 3.2390514859998802, 0.23949727200033522, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (15, 'raw', '2027-01-09 11:48:30.264174+00', 'default', 'app_0_2_0.tasks.rate_limited', false, 1, 0, 0, 0, 0, 0, 0.003162353999869083, 0.20784040099988488, 0.003162353999869083, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (16, 'raw', '2027-01-09 11:48:30.264174+00', 'default', 'app_0_2_0.tasks.receiving', false, 0, 0, 0, 1, 0, 0, 0.4119812059998367, 6.241505001000405, 0.4119812059998367, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (17, 'raw', '2027-01-09 11:48:30.264174+00', 'default', 'app_0_2_0.tasks.gathering', false, 0, 0, 0, 1, 0, 0, 0.40809805800017784, 6.25649919100033, 0.40809805800017784, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (18, 'raw', '2027-01-09 11:48:30.264174+00', 'default', 'app_0_2_0.tasks.sleeping', false, 0, 0, 0, 1, 0, 0, 0.4284441939998942, 6.2421363420007765, 0.4284441939998942, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (19, 'raw', '2027-01-09 11:48:31.591151+00', 'celery', 'app_0_3_0.celery_app.retried', false, 0, 1, 0, 0, 0, 0, 0.6501862080003775, 5.644517271000041, 0.6501862080003775, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (20, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_3_0.tasks.concurrent_waits', false, 0, 0, 0, 1, 0, 0, 0.12022099499972683, 6.518973396000547, 0.12022099499972683, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (21, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', 1, 0);
INSERT INTO public.pgbus_run_counts VALUES (22, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_3_0.tasks.ordered', false, 0, 0, 1, 0, 0, 0, 0.06508784800007561, 6.687929785000051, 0.06508784800007561, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (23, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_4_0.tasks.logged', false, 0, 1, 0, 0, 0, 0, 0.19553050000013172, 4.4434530369999266, 0.19553050000013172, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (24, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_3_0.tasks.retried_step', false, 0, 0, 0, 1, 0, 0, 0.46498481500020716, 6.674929105999581, 0.46498481500020716, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (25, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_5_0.tasks.followed', false, 0, 0, 1, 0, 0, 0, 0.003806463999353582, 4.400451322999288, 0.003806463999353582, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (26, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_3_0.tasks.series', false, 1, 0, 0, 1, 0, 0, 0.4060501310004838, 6.713863463000052, 0.3949315959998785, '{0,0,1,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,1,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (27, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_5_0.tasks.receiving', false, 0, 0, 0, 3, 0, 0, 1.0182977819995358, 14.042636768998818, 0.4701669400001265, '{0,0,0,0,0,1,2,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,3,0,0,0,0,0,0}', 1000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 2000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (28, 'raw', '2027-01-09 11:48:31.591151+00', '@events', 'supplier', true, 1, 0, 0, 0, 0, 0, 0.06801718400038226, 0.7470114329998978, 0.06801718400038226, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (29, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_3_0.tasks.behind_breaker', false, 0, 0, 0, 1, 0, 0, 0.5196262700001171, 6.677861559000121, 0.5196262700001171, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (30, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_6_0.tasks.charge', false, 1, 1, 0, 0, 0, 0, 0.17111845899944456, 4.782920618999924, 0.140329931999986, '{0,0,0,1,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (31, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_6_0.tasks.logs_privately', false, 0, 1, 0, 0, 0, 0, 0.06916316200022266, 4.753105559999312, 0.06916316200022266, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (32, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_3_0.tasks.impatient', false, 0, 0, 0, 1, 0, 0, 0.7560591290002776, 6.673753609999039, 0.7560591290002776, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (33, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_7_0.tasks.poll', false, 3, 0, 0, 1, 0, 0, 0.10160502999951859, 5.048460787001204, 0.07081558600020799, '{2,0,1,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,2,0,1,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (34, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'upgrade_app.tasks.snoozed', false, 0, 0, 0, 1, 0, 0, 0.012303480999435124, 1.0353922040003454, 0.012303480999435124, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (35, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_10_0.tasks.print_label', false, 1, 0, 0, 0, 0, 0, 0.01982249899992894, 4.826280592999865, 0.01982249899992894, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (36, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_3_0.tasks.compensated', false, 0, 0, 0, 1, 0, 0, 0.8663548949998585, 6.673431573999551, 0.8663548949998585, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (37, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'upgrade_app.tasks.echo', false, 1, 0, 0, 0, 0, 0, 0.018819424999492185, 1.0793200560001424, 0.018819424999492185, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (38, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_2_0.tasks.second_link', false, 0, 1, 0, 0, 0, 0, 0.015815777000170783, 1.2512911060002807, 0.015815777000170783, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (39, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_12_0.tasks.scan', false, 0, 1, 0, 0, 0, 0, 0.019345558999702916, 4.6408639400005995, 0.019345558999702916, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (40, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_11_0.tasks.post', false, 0, 0, 1, 0, 0, 0, 0.026976313999512058, 4.8004878750007265, 0.026976313999512058, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (41, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_3_0.tasks.waits_forever', false, 0, 0, 0, 1, 0, 0, 0.015575138000713196, 0.2883607550002125, 0.015575138000713196, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (42, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_5_0.tasks.backfill', false, 0, 1, 0, 0, 0, 0, 0.6916192529997716, 4.401126871999622, 0.6916192529997716, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (43, 'raw', '2027-01-09 11:48:31.591151+00', 'default', 'app_0_5_0.tasks.clean_up', false, 1, 0, 0, 0, 0, 0, 0.022279372000411968, 0.053983996999704686, 0.022279372000411968, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (44, 'raw', '2027-01-09 11:48:36.436112+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', 1, 0);
INSERT INTO public.pgbus_run_counts VALUES (45, 'raw', '2027-01-09 11:48:36.436112+00', 'default', 'app_0_10_0.tasks.print_label', false, 1, 0, 0, 0, 0, 0, 0.028195832000164955, 3.179038211000261, 0.028195832000164955, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_schedule_versions VALUES ('4469a4791f1ca28374b369b410d9c481', '2027-01-09 11:48:28.461073+00', '2027-01-09 11:48:58.461073+00');
INSERT INTO public.pgbus_schedules VALUES (1, 'app_0_2_0.tasks.leap_day', 'app_0_2_0.tasks.leap_day', '{"args":[],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', '["4469a4791f1ca28374b369b410d9c481"]', NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-09 11:48:28.593421+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (2, 'due', 'upgrade_app.tasks.echo', '{"args":["scheduled"],"kwargs":{}}', NULL, NULL, NULL, NULL, '00:05:00', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2027-01-09 11:50:00+00', '2027-01-09 11:50:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-09 11:48:44.13023+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (3, 'paused', 'upgrade_app.tasks.echo', '{"args":["scheduled while paused"],"kwargs":{}}', NULL, NULL, NULL, '* * * * *', NULL, 'Europe/Berlin', 'latest', 100, 'allow', NULL, NULL, '2027-01-09 11:48:44.137158+00', '', '2027-01-09 11:49:00+00', '2027-01-09 11:49:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-09 11:48:44.134094+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (4, 'by hand', 'upgrade_app.tasks.echo', '{"args":["manual run"],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', '2027-01-09 11:48:44.243929+00', 124, '2027-01-09 11:48:44.246647+00', NULL, '', NULL, '2027-01-09 11:48:44.196306+00', '{"runs": [[124, 1799495324243929, true]], "periods": []}', NULL);
INSERT INTO public.pgbus_schedules VALUES (5, 'yearly', 'upgrade_app.tasks.echo', '{"args":["yearly"],"kwargs":{}}', NULL, NULL, NULL, NULL, '365 days', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, '2027-01-09 11:48:44.440764+00', '', '2027-12-18 00:00:00+00', '2027-12-18 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-09 11:48:44.436913+00', NULL, 'north');
INSERT INTO public.pgbus_semaphore_slots VALUES (67, 'top', 1, 900, NULL, '2027-01-09 11:48:28.804744+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (29, 'account', 1, 900, NULL, '2027-01-09 11:48:23.302757+00', true);
INSERT INTO public.pgbus_semaphore_slots VALUES (61, 'journal', 1, 900, NULL, '2027-01-09 11:48:25.982246+00', true);
INSERT INTO public.pgbus_semaphore_slots VALUES (86, 'printer', 1, 900, '2027-01-09 12:03:43.013112+00', '2027-01-09 11:48:31.879361+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (133, 'released', 1, 900, NULL, '2027-01-09 11:48:44.38628+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (142, 'payments', 1, 900, NULL, '2027-01-09 11:48:44.449321+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (145, 'feeds', 1, 900, NULL, '2027-01-09 11:48:44.486522+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (70, 'scanner', 1, 900, NULL, '2027-01-09 11:48:45.818795+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (156, 'vendor', 1, 900, NULL, '2027-01-09 11:48:46.036075+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (161, 'exports', 1, 900, NULL, '2027-01-09 11:48:46.10456+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (162, 'north:till', 1, 900, NULL, '2027-01-09 11:48:46.135553+00', false);
INSERT INTO public.pgbus_semaphores VALUES ('account', '', 1, NULL);
INSERT INTO public.pgbus_semaphores VALUES ('journal', '', 1, NULL);
INSERT INTO public.pgbus_semaphores VALUES ('scanner', '', 1, NULL);
INSERT INTO public.pgbus_semaphores VALUES ('top', '', 1, NULL);
INSERT INTO public.pgbus_semaphores VALUES ('printer', '', 1, NULL);
INSERT INTO public.pgbus_semaphores VALUES ('released', '', 1, NULL);
INSERT INTO public.pgbus_semaphores VALUES ('payments', '', 1, NULL);
INSERT INTO public.pgbus_semaphores VALUES ('feeds', '', 1, NULL);
INSERT INTO public.pgbus_semaphores VALUES ('vendor', '', 1, '{"0": "49915e0d7d4b402e"}');
INSERT INTO public.pgbus_semaphores VALUES ('exports', '', 2, NULL);
INSERT INTO public.pgbus_semaphores VALUES ('north:till', '', 1, NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'before receiving', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-09 11:48:29.547137+00', '2027-01-09 11:48:29.549672+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'before sleep', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-09 11:48:29.548403+00', '2027-01-09 11:48:29.686072+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'declined', 'step', 2, 'failed', '{"classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"details":{"$":"error","classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"args":["no funds"],"attributes":{"reason":"no funds"},"str":"no funds"},"turn":[1799495309.686072,1]}', NULL, NULL, NULL, false, 1, '2027-01-09 11:48:29.73354+00', '2027-01-09 11:48:29.783831+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'paid', 'receive', 2, 'waiting', NULL, 'receiving', NULL, NULL, false, 1, '2027-01-09 11:48:29.676632+00', NULL, 'c9ef6ec13adc5aed', 'public');
INSERT INTO public.pgbus_steps VALUES (13, 'children', 'gather', 1, 'waiting', '{"children": [76, 77]}', NULL, 75, NULL, false, 1, '2027-01-09 11:48:29.7296+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'nap', 'sleep', 3, 'waiting', NULL, NULL, NULL, '2027-01-09 11:49:29.795062+00', false, 1, '2027-01-09 11:48:29.778166+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (25, 'nap', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-01-09 11:49:29.859318+00', false, 1, '2027-01-09 11:48:29.859277+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (25, 'paid', 'receive', 2, 'waiting', NULL, 'concurrent waits', NULL, NULL, false, 1, '2027-01-09 11:48:29.868937+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (24, 'release', 'on_cancel', 1, 'done', '{"task":"upgrade_app.tasks.echo"}', NULL, NULL, NULL, false, 1, '2027-01-09 11:48:30.147417+00', '2027-01-09 11:48:30.15609+00', 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (26, 'book (next attempt)', 'sleep', 2, 'waiting', '{"failures": 1}', NULL, NULL, '2027-01-09 11:49:30.204609+00', false, 1, '2027-01-09 11:48:30.06557+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_steps VALUES (41, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-09 11:48:30.286871+00', NULL, '6fffb537c7a1faa8', 'north');
INSERT INTO public.pgbus_steps VALUES (27, 'children', 'gather', 1, 'waiting', '{"children": [80]}', NULL, 79, '2027-01-09 11:49:30.667236+00', false, 1, '2027-01-09 11:48:30.117065+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (42, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-09 11:48:30.579435+00', NULL, '6fffb537c7a1faa8', 'south');
INSERT INTO public.pgbus_steps VALUES (24, 'paid', 'receive', 2, 'waiting', NULL, 'compensated', NULL, NULL, false, 1, '2027-01-09 11:48:30.553296+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (37, 'rows', 'step', 1, 'done', '{"last":["00000000-0000-0000-0000-000000000005"],"rows":5}', NULL, NULL, NULL, false, 1, '2027-01-09 11:48:30.762707+00', '2027-01-09 11:48:30.80867+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (54, 'approval', 'receive', 1, 'waiting', NULL, 'overdue', NULL, NULL, false, 1, '2027-01-09 11:48:30.785309+00', NULL, '6fffb537c7a1faa8', 'public');
INSERT INTO public.pgbus_steps VALUES (37, 'rows:1', 'step', 2, 'done', '{"last":["00000000-0000-0000-0000-000000000002"],"rows":2}', NULL, NULL, NULL, false, 1, '2027-01-09 11:48:30.827613+00', '2027-01-09 11:48:30.841471+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (80, 'never', 'receive', 1, 'waiting', NULL, 'never', NULL, NULL, false, 1, '2027-01-09 11:48:30.845505+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (78, 'next month', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-02-08 11:48:31.083428+00', false, 1, '2027-01-09 11:48:31.083402+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (84, 'pause', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-02-08 11:48:31.322435+00', false, 1, '2027-01-09 11:48:31.322412+00', NULL, 'afe3242c32c33a51', NULL);
INSERT INTO public.pgbus_stream_1_p0 VALUES (1, '2027-01-09 11:48:26.145933+00', '"a1"');
INSERT INTO public.pgbus_stream_1_p0 VALUES (2, '2027-01-09 11:48:26.145933+00', '"b2"');
INSERT INTO public.pgbus_stream_1_p0 VALUES (3, '2027-01-09 11:48:26.145933+00', '"a3"');
INSERT INTO public.pgbus_stream_2_p0 VALUES (1, '2027-01-09 11:48:25.616789+00', '1');
INSERT INTO public.pgbus_stream_2_p0 VALUES (2, '2027-01-09 11:48:44.402279+00', '2');
INSERT INTO public.pgbus_stream_3_p0 VALUES (1, '2027-01-09 11:48:22.68491+00', '{"number":1}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (2, '2027-01-09 11:48:22.68491+00', '{"number":2}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (3, '2027-01-09 11:48:22.68491+00', '{"number":3}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (4, '2027-01-09 11:48:22.68491+00', '{"number":4}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (5, '2027-01-09 11:48:31.893692+00', '{"number":5}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (6, '2027-01-09 11:48:44.093956+00', '{"number":6}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (7, '2027-01-09 11:48:44.093956+00', '{"number":7}');
INSERT INTO public.pgbus_stream_4_p0 VALUES (1, '2027-01-09 11:48:25.906684+00', '"a1"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (2, '2027-01-09 11:48:25.906684+00', '"b2"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (3, '2027-01-09 11:48:25.906684+00', '"b3"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (4, '2027-01-09 11:48:25.906684+00', '"c4"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (5, '2027-01-09 11:48:25.906684+00', '"d5"');
INSERT INTO public.pgbus_stream_5_p0 VALUES (1, '2027-01-09 11:48:44.149072+00', '{"database":"east","shard":49,"job":{"task":"upgrade_app.tasks.echo"},"masked_context":{"language":"en-us","timezone":"America/Chicago"},"call":{"args":["remote"],"kwargs":{}}}');
INSERT INTO public.pgbus_stream_6_p0 VALUES (1, '2027-01-09 11:48:25.944983+00', '"a1"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (2, '2027-01-09 11:48:25.944983+00', '"b2"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (3, '2027-01-09 11:48:25.944983+00', '"a3"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (1, '2027-01-09 11:48:25.876626+00', '"a1"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (2, '2027-01-09 11:48:31.972511+00', '"b2"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (3, '2027-01-09 11:48:31.972511+00', '"a3"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (4, '2027-01-09 11:48:31.972511+00', '"c4"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (5, '2027-01-09 11:48:31.972511+00', '"d5"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (6, '2027-01-09 11:48:31.972511+00', '"e6"');
INSERT INTO public.pgbus_stream_cursors VALUES (7, 6, 0, 0, 0, NULL, 1, '7728773415116419535/17280', 0, 6, '2027-01-09 11:48:35.036927+00', '2027-01-09 11:48:37.056458+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (1, 3, 2, 0, 0, NULL, 1, '7728773415116419535/17028', 0, 3, '2027-01-09 11:48:28.916584+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (2, 1, 1, 0, 0, NULL, 1, '7728773415116419535/17070', 0, 1, '2027-01-09 11:48:28.574233+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (5, 0, 0, 0, 0, NULL, 1, '7728773415116419535/17196', 0, 0, '2027-01-09 11:48:21.889146+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (3, 5, 1, 0, 0, NULL, 1, '7728773415116419535/17112', 0, 5, '2027-01-09 11:48:35.015152+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (4, 5, 0, 0, 0, NULL, 1, '7728773415116419535/17154', 0, 5, '2027-01-09 11:48:28.673919+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (6, 3, 0, 0, 0, NULL, 1, '7728773415116419535/17238', 0, 3, '2027-01-09 11:48:28.744198+00', NULL, '2027-01-09 11:48:28.843838+00', 3, 'builtins.ValueError');
INSERT INTO public.pgbus_stream_cursors VALUES (8, 6, 0, 0, 0, NULL, 1, '7728773415116419535/17280', 0, 6, '2027-01-09 11:48:35.022584+00', '2027-01-09 11:48:37.056458+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (1, 1, 'ready', 0, '2027-01-09 11:53:28.702286+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 11:48:28.702286+00', NULL, NULL, 8, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (2, 1, 'ready', 0, '2027-01-09 11:53:28.776736+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 11:48:28.776736+00', NULL, NULL, 7, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (8, 1, 'ready', 0, '2027-01-09 11:53:28.946721+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-09 11:48:28.946721+00', NULL, NULL, 6, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (9, 2, 'ready', 0, '2027-01-09 11:48:28.946721+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-09 11:48:28.946721+00', NULL, NULL, 6, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (10, 3, 'ready', 0, '2027-01-09 11:48:28.946721+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-09 11:48:28.946721+00', NULL, NULL, 6, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (11, 2, 'ready', 1, '2027-01-09 11:49:28.954323+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 11:48:28.954323+00', '2027-01-09 11:48:28.954323+00', NULL, NULL, 3, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (12, 3, 'dead', 1, '2027-01-09 11:48:28.954323+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 11:48:28.954323+00', '2027-01-09 11:48:28.954323+00', '{"number":3}', '2027-01-09 11:48:22.68491+00', 3, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (13, 1, 'dead', 1, '2027-01-09 11:48:29.353783+00', 'a', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_11_0/streams.py", line 14, in book
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 11:48:29.353783+00', '2027-01-09 11:48:29.353783+00', '"a1"', '2027-01-09 11:48:26.145933+00', 1, false, NULL, NULL, true);
INSERT INTO public.pgbus_stream_exceptions VALUES (14, 3, 'ready', 0, '2027-01-09 11:48:29.353783+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 11:48:29.353783+00', NULL, NULL, 1, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (5, 3, 'ready', 0, '2027-01-09 11:48:31.986909+00', 'b', NULL, NULL, '', '', NULL, '2027-01-09 10:48:28.783419+00', NULL, NULL, 4, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (15, 3, 'ready', 0, '2027-01-09 11:48:35.132242+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 11:48:35.132242+00', NULL, NULL, 7, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (6, 4, 'ready', 1, '2027-01-10 11:48:35.354532+00', 'c', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 10:48:28.783419+00', '2027-01-09 10:48:28.783419+00', NULL, NULL, 4, false, NULL, '2027-01-09 11:48:35.116941+00', false);
INSERT INTO public.pgbus_stream_exceptions VALUES (7, 5, 'dead', 2, '2027-01-09 11:48:35.368437+00', 'd', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 11:48:35.368437+00', '2027-01-09 10:48:28.783419+00', '"d5"', '2027-01-09 11:48:25.906684+00', 4, false, NULL, '2027-01-09 11:48:35.116941+00', true);
INSERT INTO public.pgbus_stream_exceptions VALUES (3, 1, 'ready', 6, '2027-01-10 11:48:35.881244+00', 'a', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 11:48:35.881244+00', '2027-01-09 11:48:35.30482+00', NULL, NULL, 4, false, NULL, '2027-01-09 11:48:35.872004+00', false);
INSERT INTO public.pgbus_stream_exceptions VALUES (4, 2, 'ready', 6, '2027-01-10 11:48:35.866732+00', 'b', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 11:48:35.866732+00', '2027-01-09 10:48:28.783419+00', NULL, NULL, 4, false, NULL, '2027-01-09 11:48:35.801233+00', false);
INSERT INTO public.pgbus_stream_exceptions VALUES (16, 3, 'ready', 0, '2027-01-09 11:48:35.92939+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 11:48:35.92939+00', NULL, NULL, 8, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_groups VALUES (1, 'reception', 'app_0_11_0.streams.book', true, false, NULL, '2027-01-09 11:48:21.552704+00', '2027-01-09 11:48:34.902931+00', 1, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (2, 'audit', 'app_0_4_0.handlers.on_change', false, false, NULL, '2027-01-09 11:48:21.573438+00', '2027-01-09 11:48:34.902931+00', 2, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (3, 'totals', 'upgrade_app.streams.on_entry', false, false, NULL, '2027-01-09 11:48:21.589259+00', '2027-01-09 11:48:34.902931+00', 3, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (4, 'bank', 'app_0_8_0.streams.pay', true, false, NULL, '2027-01-09 11:48:21.622345+00', '2027-01-09 11:48:34.902931+00', 4, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (5, 'relay', 'django_pgbus.brokers.remote.relay()', false, false, NULL, '2027-01-09 11:48:21.796027+00', '2027-01-09 11:48:34.902931+00', 5, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (6, 'cashier', 'app_0_9_0.streams.refund', true, false, NULL, '2027-01-09 11:48:21.947132+00', '2027-01-09 11:48:34.902931+00', 6, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (7, 'atomic', 'app_0_7_0.streams.atomic', true, false, NULL, '2027-01-09 11:48:22.136791+00', '2027-01-09 11:48:34.902931+00', 7, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (8, 'plain', 'app_0_7_0.streams.plain', true, false, NULL, '2027-01-09 11:48:22.289509+00', '2027-01-09 11:48:34.902931+00', 7, NULL, NULL, 0, '', NULL, '2027-01-09 11:48:31.967619+00', 0, NULL, 0);
INSERT INTO public.pgbus_stream_keys VALUES (11, 'a', 8, 9);
INSERT INTO public.pgbus_stream_keys VALUES (12, 'b', 8, 9);
INSERT INTO public.pgbus_stream_keys VALUES (13, 'c', 8, 9);
INSERT INTO public.pgbus_stream_keys VALUES (14, 'd', 8, 9);
INSERT INTO public.pgbus_stream_keys VALUES (15, 'e', 8, 9);
INSERT INTO public.pgbus_stream_keys VALUES (16, 'a', 7, 10);
INSERT INTO public.pgbus_stream_keys VALUES (17, 'b', 7, 10);
INSERT INTO public.pgbus_stream_keys VALUES (18, 'c', 7, 10);
INSERT INTO public.pgbus_stream_keys VALUES (19, 'd', 7, 10);
INSERT INTO public.pgbus_stream_keys VALUES (20, 'e', 7, 10);
INSERT INTO public.pgbus_stream_leases VALUES (8, '6c7e3b6f-e7f6-4d80-8dcb-0b8e8fe955d3', 4, 5, 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', '2027-01-09 11:48:49.094931+00', 0, '2027-01-09 11:48:35.014518+00', 3, NULL);
INSERT INTO public.pgbus_stream_leases VALUES (9, 'f5f1fd91-31da-4405-931a-e4056774c68f', 4, 6, 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', '2027-01-09 11:48:49.094931+00', 0, '2027-01-09 11:48:35.022244+00', 8, '2027-01-09 11:48:37.056458+00');
INSERT INTO public.pgbus_stream_leases VALUES (10, '991e5cfd-57c7-4294-99a9-00b11dd4c0ae', 4, 6, 'bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', '2027-01-09 11:48:49.094931+00', 0, '2027-01-09 11:48:35.036428+00', 7, '2027-01-09 11:48:37.056458+00');
INSERT INTO public.pgbus_streams VALUES (1, 'bookings', 1000, NULL, false, '2027-01-09 11:48:20.400235+00', NULL);
INSERT INTO public.pgbus_streams VALUES (2, 'changes', 1000, NULL, false, '2027-01-09 11:48:20.465954+00', NULL);
INSERT INTO public.pgbus_streams VALUES (3, 'ledger', 1000, NULL, false, '2027-01-09 11:48:20.523932+00', NULL);
INSERT INTO public.pgbus_streams VALUES (4, 'payouts', 1000, NULL, false, '2027-01-09 11:48:20.91312+00', NULL);
INSERT INTO public.pgbus_streams VALUES (5, 'pgbus.remote', 10000000, '7 days', false, '2027-01-09 11:48:21.062665+00', NULL);
INSERT INTO public.pgbus_streams VALUES (6, 'refunds', 1000, NULL, false, '2027-01-09 11:48:21.199765+00', NULL);
INSERT INTO public.pgbus_streams VALUES (7, 'transfers', 1000, NULL, false, '2027-01-09 11:48:21.400588+00', NULL);
INSERT INTO public.pgbus_subscriptions VALUES (1, 'members.#', 'app_0_5_0.handlers.on_member', '@events', 0, true, 'members', '', '^\.members(?:\.[^.]+)*$', '2027-01-09 11:48:20.320634+00', '2027-01-09 11:48:35.259072+00');
INSERT INTO public.pgbus_subscriptions VALUES (2, 'notices.#', 'filer', '@events', 0, true, 'notices', '', '^\.notices(?:\.[^.]+)*$', '2027-01-09 11:48:20.320634+00', '2027-01-09 11:48:35.259072+00');
INSERT INTO public.pgbus_subscriptions VALUES (4, 'prices.changed', 'labeller', '@events', 0, false, 'prices.changed', 'prices.changed', '^\.prices\.changed$', '2027-01-09 11:48:20.320634+00', '2027-01-09 11:48:35.259072+00');
INSERT INTO public.pgbus_subscriptions VALUES (5, 'notices.#', 'mailer', '@events', 0, true, 'notices', '', '^\.notices(?:\.[^.]+)*$', '2027-01-09 11:48:20.320634+00', '2027-01-09 11:48:35.259072+00');
INSERT INTO public.pgbus_subscriptions VALUES (6, 'stock.counted', 'stocktaker', '@events', 0, false, 'stock.counted', 'stock.counted', '^\.stock\.counted$', '2027-01-09 11:48:20.320634+00', '2027-01-09 11:48:35.259072+00');
INSERT INTO public.pgbus_subscriptions VALUES (7, 'stock.ordered', 'supplier', '@events', 0, false, 'stock.ordered', 'stock.ordered', '^\.stock\.ordered$', '2027-01-09 11:48:20.320634+00', '2027-01-09 11:48:35.259072+00');
INSERT INTO public.pgbus_subscriptions VALUES (8, 'parcels.#', 'tracker', '@events', 0, true, 'parcels', '', '^\.parcels(?:\.[^.]+)*$', '2027-01-09 11:48:20.320634+00', '2027-01-09 11:48:35.259072+00');
INSERT INTO public.pgbus_subscriptions VALUES (9, 'orders.#', 'upgrade_app.handlers.on_order', '@events', 0, true, 'orders', '', '^\.orders(?:\.[^.]+)*$', '2027-01-09 11:48:20.320634+00', '2027-01-09 11:48:35.259072+00');
INSERT INTO public.pgbus_unbindings VALUES ('invoicing', 'invoices.#');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('index-7', '', 43, 0, 'until_finished', '', '2027-01-09 11:48:25.676059+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('preview', '', 96, 1, 'while_executing', 'default', '2027-01-09 11:48:35.454969+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('refresh', '', 91, 1, 'while_executing', 'default', '2027-01-09 11:48:35.454969+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('unique', '', 103, NULL, 'until_executed', 'default', '2027-01-09 11:48:44.068914+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('hunter2-hunter2', '********', 112, NULL, 'until_executed', 'default', '2027-01-09 11:48:44.108248+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', '', 89, NULL, 'until_executed', 'default', '2027-01-09 11:48:44.318145+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('replaced', '', 131, NULL, 'until_executed', 'default', '2027-01-09 11:48:44.319671+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('north:report', '', 140, NULL, 'until_executed', 'default', '2027-01-09 11:48:44.427534+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('printer', '', 52, NULL, 'while_executing', 'default', '2027-01-09 11:48:44.478512+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('quote', '', 151, NULL, 'until_executed', 'default', '2027-01-09 11:48:45.708335+00');
INSERT INTO public.pgbus_workers VALUES ('bdc3da62-7cd4-4f9e-ad38-4b2e2cfa72a1', 'ff2d5482-6e18-4c5f-9348-fe0cc9315434', 'old', 'host', 25166, '0.12.0', '*,@*: 10', 20, 10, 0, 'running', true, '00:00:06', '2027-01-09 11:48:34.841031+00', '2027-01-09 11:48:43.111074+00', 'bookings/reception, changes/audit, ledger/totals, payouts/bank, pgbus.remote/relay, refunds/cashier, transfers/atomic, transfers/plain', 'breaker,celery,celery-errbacks,debounce,event-rerun,handler-limit,on-failure,ordered,overrides,shares,unbound-rules', '4177d7eca575633341f9eff6b7998602');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:public:unclaimed', 'first', '2027-01-16 11:48:44.151645+00');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:north:early', 'first', '2027-01-16 11:48:44.429841+00');
INSERT INTO public.pgbus_workflow_messages VALUES (1, 'sent early', '"stored message"', '2027-01-09 11:48:44.095258+00', '2027-01-16 11:48:44.095258+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (2, 'unclaimed', '1', '2027-01-09 11:48:44.151645+00', '2027-01-16 11:48:44.151645+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (3, 'early', '"stored for north"', '2027-01-09 11:48:44.429841+00', '2027-01-16 11:48:44.429841+00', false, 'north', true);
INSERT INTO public.pgbus_workflow_messages VALUES (4, 'overdue', '"kept past its expiry"', '2027-01-09 11:48:44.503924+00', '2027-01-09 11:49:44.503924+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_waits VALUES (11, 1, 'nap', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (25, 1, 'nap', NULL, true, true);
INSERT INTO public.pgbus_workflow_waits VALUES (26, 1, 'book (next attempt)', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (78, 1, 'next month', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (84, 1, 'pause', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (12, 1, 'paid', 'receiving', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (13, 1, 'children', 'pgbus:batch:75', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (24, 1, 'paid', 'compensated', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (27, 1, 'children', 'pgbus:batch:79', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (41, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (42, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (80, 1, 'never', 'never', true, false);
SELECT pg_catalog.setval('public.app_calls_id_seq', 68, true);
SELECT pg_catalog.setval('public.django_migrations_id_seq', 68, true);
SELECT pg_catalog.setval('public.pgbus_batch_counts_id_seq', 15, true);
SELECT pg_catalog.setval('public.pgbus_event_counts_id_seq', 1, false);
SELECT pg_catalog.setval('public.pgbus_limit_overrides_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_position', 126, true);
SELECT pg_catalog.setval('public.pgbus_run_counts_id_seq', 45, true);
SELECT pg_catalog.setval('public.pgbus_schedules_id_seq', 5, true);
SELECT pg_catalog.setval('public.pgbus_stream_1_position', 3, true);
SELECT pg_catalog.setval('public.pgbus_stream_2_position', 2, true);
SELECT pg_catalog.setval('public.pgbus_stream_3_position', 7, true);
SELECT pg_catalog.setval('public.pgbus_stream_4_position', 5, true);
SELECT pg_catalog.setval('public.pgbus_stream_5_position', 1, true);
SELECT pg_catalog.setval('public.pgbus_stream_6_position', 3, true);
SELECT pg_catalog.setval('public.pgbus_stream_7_position', 6, true);
SELECT pg_catalog.setval('public.pgbus_stream_exceptions_id_seq', 16, true);
SELECT pg_catalog.setval('public.pgbus_stream_groups_id_seq', 8, true);
SELECT pg_catalog.setval('public.pgbus_stream_keys_id_seq', 20, true);
SELECT pg_catalog.setval('public.pgbus_stream_leases_id_seq', 10, true);
SELECT pg_catalog.setval('public.pgbus_streams_id_seq', 7, true);
SELECT pg_catalog.setval('public.pgbus_subscriptions_id_seq', 45, true);
SELECT pg_catalog.setval('public.pgbus_task_id', 164, true);
SELECT pg_catalog.setval('public.pgbus_workflow_messages_id_seq', 4, true);
ALTER TABLE ONLY public.app_calls
    ADD CONSTRAINT app_calls_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.app_rows
    ADD CONSTRAINT app_rows_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.django_migrations
    ADD CONSTRAINT django_migrations_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_archive
    ADD CONSTRAINT pgbus_archive_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_batch_counts
    ADD CONSTRAINT pgbus_batch_counts_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_batches
    ADD CONSTRAINT pgbus_batches_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_blocked_executions
    ADD CONSTRAINT pgbus_blocked_executions_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_breakers
    ADD CONSTRAINT pgbus_breakers_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.pgbus_celery_ids
    ADD CONSTRAINT pgbus_celery_ids_pkey PRIMARY KEY (task_id, job_id);
ALTER TABLE ONLY public.pgbus_compensations
    ADD CONSTRAINT pgbus_compensations_pkey PRIMARY KEY (job_id, name);
ALTER TABLE ONLY public.pgbus_concurrent_waits
    ADD CONSTRAINT pgbus_concurrent_waits_pkey PRIMARY KEY (job_id, step);
ALTER TABLE ONLY public.pgbus_dead_letters
    ADD CONSTRAINT pgbus_dead_letters_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_delayed
    ADD CONSTRAINT pgbus_delayed_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_election
    ADD CONSTRAINT pgbus_election_pkey PRIMARY KEY (office);
ALTER TABLE ONLY public.pgbus_event_counts
    ADD CONSTRAINT pgbus_event_counts_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_inbox_messages
    ADD CONSTRAINT pgbus_inbox_messages_pkey PRIMARY KEY (inbox, message_id);
ALTER TABLE ONLY public.pgbus_inboxes
    ADD CONSTRAINT pgbus_inboxes_pkey PRIMARY KEY (name);
ALTER TABLE ONLY public.pgbus_job_logs
    ADD CONSTRAINT pgbus_job_logs_pkey PRIMARY KEY (job_id, delivery);
ALTER TABLE ONLY public.pgbus_levels
    ADD CONSTRAINT pgbus_levels_pkey PRIMARY KEY (queue, priority, suspect);
ALTER TABLE ONLY public.pgbus_limit_overrides
    ADD CONSTRAINT pgbus_limit_overrides_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_messages
    ADD CONSTRAINT pgbus_messages_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_limit_overrides
    ADD CONSTRAINT pgbus_overrides_once UNIQUE (kind, key);
ALTER TABLE ONLY public.pgbus_processed_events
    ADD CONSTRAINT pgbus_processed_events_pkey PRIMARY KEY (event_id, handler);
ALTER TABLE ONLY public.pgbus_progress
    ADD CONSTRAINT pgbus_progress_pkey PRIMARY KEY (job_id);
ALTER TABLE ONLY public.pgbus_queue_states
    ADD CONSTRAINT pgbus_queue_states_pkey PRIMARY KEY (queue);
ALTER TABLE ONLY public.pgbus_rate_limits
    ADD CONSTRAINT pgbus_rate_limits_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.pgbus_releases
    ADD CONSTRAINT pgbus_releases_pkey PRIMARY KEY (fingerprint);
ALTER TABLE ONLY public.pgbus_run_counts
    ADD CONSTRAINT pgbus_run_counts_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_schedule_jobs
    ADD CONSTRAINT pgbus_schedule_jobs_pkey PRIMARY KEY (schedule_id, job_id);
ALTER TABLE ONLY public.pgbus_schedule_versions
    ADD CONSTRAINT pgbus_schedule_versions_pkey PRIMARY KEY (fingerprint);
ALTER TABLE ONLY public.pgbus_schedules
    ADD CONSTRAINT pgbus_schedules_name UNIQUE (name);
ALTER TABLE ONLY public.pgbus_schedules
    ADD CONSTRAINT pgbus_schedules_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_semaphore_slots
    ADD CONSTRAINT pgbus_semaphore_slots_pkey PRIMARY KEY (message_id);
ALTER TABLE ONLY public.pgbus_semaphores
    ADD CONSTRAINT pgbus_semaphores_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.pgbus_semaphore_slots
    ADD CONSTRAINT pgbus_slots_once UNIQUE (key, ordinal);
ALTER TABLE ONLY public.pgbus_steps
    ADD CONSTRAINT pgbus_steps_pkey PRIMARY KEY (job_id, name);
ALTER TABLE ONLY public.pgbus_stream_cursors
    ADD CONSTRAINT pgbus_stream_cursors_pkey PRIMARY KEY (group_id);
ALTER TABLE ONLY public.pgbus_stream_exceptions
    ADD CONSTRAINT pgbus_stream_exceptions_once UNIQUE (group_id, "position");
ALTER TABLE ONLY public.pgbus_stream_exceptions
    ADD CONSTRAINT pgbus_stream_exceptions_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_stream_groups
    ADD CONSTRAINT pgbus_stream_groups_once UNIQUE (stream_id, name);
ALTER TABLE ONLY public.pgbus_stream_groups
    ADD CONSTRAINT pgbus_stream_groups_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_stream_keys
    ADD CONSTRAINT pgbus_stream_keys_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_stream_leases
    ADD CONSTRAINT pgbus_stream_leases_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_stream_leases
    ADD CONSTRAINT pgbus_stream_leases_token_key UNIQUE (token);
ALTER TABLE ONLY public.pgbus_stream_routed
    ADD CONSTRAINT pgbus_stream_routed_pkey PRIMARY KEY (group_id, "position");
ALTER TABLE ONLY public.pgbus_streams
    ADD CONSTRAINT pgbus_streams_name_key UNIQUE (name);
ALTER TABLE ONLY public.pgbus_streams
    ADD CONSTRAINT pgbus_streams_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_subscriptions
    ADD CONSTRAINT pgbus_subscriptions_once UNIQUE (handler, pattern);
ALTER TABLE ONLY public.pgbus_subscriptions
    ADD CONSTRAINT pgbus_subscriptions_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_unbindings
    ADD CONSTRAINT pgbus_unbindings_pkey PRIMARY KEY (handler, pattern);
ALTER TABLE ONLY public.pgbus_uniqueness_keys
    ADD CONSTRAINT pgbus_uniqueness_keys_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.pgbus_workers
    ADD CONSTRAINT pgbus_workers_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_workflow_message_ids
    ADD CONSTRAINT pgbus_workflow_message_ids_pkey PRIMARY KEY (key, message_id);
ALTER TABLE ONLY public.pgbus_workflow_messages
    ADD CONSTRAINT pgbus_workflow_messages_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_workflow_waits
    ADD CONSTRAINT pgbus_workflow_waits_pkey PRIMARY KEY (job_id);
CREATE INDEX pgbus_archive_batch ON public.pgbus_archive USING btree (batch_id, id) WHERE (batch_id IS NOT NULL);
CREATE INDEX pgbus_archive_event ON public.pgbus_archive USING btree (event_id, id) WHERE (event_id IS NOT NULL);
CREATE INDEX pgbus_archive_finished ON public.pgbus_archive USING btree (finished_at);
CREATE INDEX pgbus_batch_counts_batch ON public.pgbus_batch_counts USING btree (batch_id, id);
CREATE INDEX pgbus_batches_finished ON public.pgbus_batches USING btree (finished_at) WHERE (finished_at IS NOT NULL);
CREATE INDEX pgbus_batches_unfinished ON public.pgbus_batches USING btree (id) WHERE (finished_at IS NULL);
CREATE INDEX pgbus_blocked_awaited ON public.pgbus_blocked_executions USING btree (waits_for, key COLLATE "C") WHERE ((due_at IS NULL) AND (length(key) > 0));
CREATE INDEX pgbus_blocked_batch ON public.pgbus_blocked_executions USING btree (batch_id, id) WHERE (batch_id IS NOT NULL);
CREATE INDEX pgbus_blocked_deadline ON public.pgbus_blocked_executions USING btree (deadline) WHERE (deadline IS NOT NULL);
CREATE INDEX pgbus_blocked_due ON public.pgbus_blocked_executions USING btree (queue, due_at) WHERE (due_at IS NOT NULL);
CREATE INDEX pgbus_blocked_event ON public.pgbus_blocked_executions USING btree (event_id, id) WHERE (event_id IS NOT NULL);
CREATE INDEX pgbus_blocked_line ON public.pgbus_blocked_executions USING btree (waits_for, key, due_at, priority DESC, id) WHERE (waits_for IS NOT NULL);
CREATE INDEX pgbus_blocked_line_by_queue ON public.pgbus_blocked_executions USING btree (waits_for, key, queue, priority DESC, id) WHERE ((due_at IS NULL) AND ((waits_for)::text = ANY ((ARRAY['semaphore'::character varying, 'key'::character varying])::text[])) AND (length((queue)::text) > 0));
CREATE INDEX pgbus_blocked_newest ON public.pgbus_blocked_executions USING btree (hashtextextended(split_part(split_part((constraints)::text,
CASE
    WHEN (strpos((constraints)::text, '"debounce": {"key": '::text) > 0) THEN '"debounce": {"key": '::text
    ELSE '"unique": {"key": '::text
END, 2), ', "name": '::text, 1), hashtextextended(
CASE
    WHEN (strpos((constraints)::text, '"debounce": {"key": '::text) > 0) THEN ''::text
    ELSE task
END, (0)::bigint)), ((id + 0))) WHERE ((strpos((constraints)::text, '"debounce": {"key": '::text) > 0) OR (strpos((constraints)::text, '"unstarted_delivery": '::text) > 0));
CREATE INDEX pgbus_blocked_parked ON public.pgbus_blocked_executions USING btree (parked_at);
CREATE INDEX pgbus_blocked_queue ON public.pgbus_blocked_executions USING btree (queue) WHERE (length((waits_for)::text) > 0);
CREATE INDEX pgbus_blocked_rates ON public.pgbus_blocked_executions USING btree (key, queue, priority DESC, id) WHERE ((due_at IS NULL) AND ((waits_for)::text = 'rate'::text) AND (length((queue)::text) > 0));
CREATE INDEX pgbus_blocked_shares ON public.pgbus_blocked_executions USING btree (key, queue, priority, COALESCE("left"(split_part((constraints)::text, '"share": "'::text, 2), 16), ''::text) COLLATE "C", ((id + 0))) WHERE ((((waits_for)::text = 'semaphore'::text) AND (due_at IS NULL)) IS TRUE);
CREATE INDEX pgbus_blocked_turns ON public.pgbus_blocked_executions USING btree (waits_for, key, queue, parked_at, id) WHERE (NOT ((waits_for)::text = ANY ((ARRAY['semaphore'::character varying, 'key'::character varying, 'rate'::character varying, 'feature'::character varying])::text[])));
CREATE INDEX pgbus_breakers_idle ON public.pgbus_breakers USING btree (next_at);
CREATE INDEX pgbus_breakers_key_3eedbe25_like ON public.pgbus_breakers USING btree (key text_pattern_ops);
CREATE INDEX pgbus_celery_ids_check ON public.pgbus_celery_ids USING btree (check_at);
CREATE INDEX pgbus_celery_ids_revoked ON public.pgbus_celery_ids USING btree (check_at) WHERE (job_id = 0);
CREATE INDEX pgbus_concurrent_key ON public.pgbus_concurrent_waits USING btree (key, job_id);
CREATE INDEX pgbus_concurrent_unchecked ON public.pgbus_concurrent_waits USING btree (job_id) WHERE (NOT checked);
CREATE INDEX pgbus_dead_letters_batch ON public.pgbus_dead_letters USING btree (batch_id, id) WHERE (batch_id IS NOT NULL);
CREATE INDEX pgbus_dead_letters_died ON public.pgbus_dead_letters USING btree (died_at);
CREATE INDEX pgbus_dead_letters_event ON public.pgbus_dead_letters USING btree (event_id, id) WHERE (event_id IS NOT NULL);
CREATE INDEX pgbus_dead_letters_newest ON public.pgbus_dead_letters USING btree (hashtextextended(split_part(split_part((constraints)::text,
CASE
    WHEN (strpos((constraints)::text, '"debounce": {"key": '::text) > 0) THEN '"debounce": {"key": '::text
    ELSE '"unique": {"key": '::text
END, 2), ', "name": '::text, 1), hashtextextended(
CASE
    WHEN (strpos((constraints)::text, '"debounce": {"key": '::text) > 0) THEN ''::text
    ELSE task
END, (0)::bigint)), ((id + 0))) WHERE (((strpos((constraints)::text, '"debounce": {"key": '::text) > 0) OR (strpos((constraints)::text, '"unstarted_delivery": '::text) > 0)) AND (superseded_by IS NULL));
CREATE INDEX pgbus_dead_letters_queue ON public.pgbus_dead_letters USING btree (queue, died_at);
CREATE INDEX pgbus_delayed_batch ON public.pgbus_delayed USING btree (batch_id, id) WHERE (batch_id IS NOT NULL);
CREATE INDEX pgbus_delayed_due ON public.pgbus_delayed USING btree (queue, due_at);
CREATE INDEX pgbus_delayed_event ON public.pgbus_delayed USING btree (event_id, id) WHERE (event_id IS NOT NULL);
CREATE INDEX pgbus_delayed_newest ON public.pgbus_delayed USING btree (hashtextextended(split_part(split_part((constraints)::text,
CASE
    WHEN (strpos((constraints)::text, '"debounce": {"key": '::text) > 0) THEN '"debounce": {"key": '::text
    ELSE '"unique": {"key": '::text
END, 2), ', "name": '::text, 1), hashtextextended(
CASE
    WHEN (strpos((constraints)::text, '"debounce": {"key": '::text) > 0) THEN ''::text
    ELSE task
END, (0)::bigint)), ((id + 0))) WHERE (((strpos((constraints)::text, '"debounce": {"key": '::text) > 0) OR (strpos((constraints)::text, '"unstarted_delivery": '::text) > 0)) AND (NOT ((reason)::text = 'scheduled'::text)));
CREATE INDEX pgbus_election_office_2bcd3943_like ON public.pgbus_election USING btree (office varchar_pattern_ops);
CREATE INDEX pgbus_event_counts_kind ON public.pgbus_event_counts USING btree (status, reason, name);
CREATE INDEX pgbus_inbox_messages_age ON public.pgbus_inbox_messages USING btree (received_at);
CREATE INDEX pgbus_inboxes_name_839b29ef_like ON public.pgbus_inboxes USING btree (name text_pattern_ops);
CREATE INDEX pgbus_job_logs_check ON public.pgbus_job_logs USING btree (check_at);
CREATE INDEX pgbus_mailbox_expiry ON public.pgbus_workflow_messages USING btree (expires_at);
CREATE INDEX pgbus_mailbox_ids_expiry ON public.pgbus_workflow_message_ids USING btree (expires_at);
CREATE INDEX pgbus_mailbox_key ON public.pgbus_workflow_messages USING btree (key, id);
CREATE INDEX pgbus_mailbox_unchecked ON public.pgbus_workflow_messages USING btree (id) WHERE (NOT checked);
CREATE INDEX pgbus_messages_batch ON public.pgbus_messages USING btree (batch_id, id) WHERE (batch_id IS NOT NULL);
CREATE INDEX pgbus_messages_event ON public.pgbus_messages USING btree (event_id, id) WHERE (event_id IS NOT NULL);
CREATE INDEX pgbus_messages_line ON public.pgbus_messages USING btree (queue, priority, suspect, "position");
CREATE INDEX pgbus_messages_newest ON public.pgbus_messages USING btree (hashtextextended(split_part(split_part((constraints)::text,
CASE
    WHEN (strpos((constraints)::text, '"debounce": {"key": '::text) > 0) THEN '"debounce": {"key": '::text
    ELSE '"unique": {"key": '::text
END, 2), ', "name": '::text, 1), hashtextextended(
CASE
    WHEN (strpos((constraints)::text, '"debounce": {"key": '::text) > 0) THEN ''::text
    ELSE task
END, (0)::bigint)), ((id + 0))) WHERE ((strpos((constraints)::text, '"debounce": {"key": '::text) > 0) OR (strpos((constraints)::text, '"unstarted_delivery": '::text) > 0));
CREATE INDEX pgbus_overrides_paused ON public.pgbus_limit_overrides USING btree (kind, key) WHERE (value = 0);
CREATE INDEX pgbus_processed_events_done ON public.pgbus_processed_events USING btree (completed_at) WHERE (completed_at IS NOT NULL);
CREATE INDEX pgbus_processed_events_pending ON public.pgbus_processed_events USING btree (message_id) WHERE (completed_at IS NULL);
CREATE INDEX pgbus_progress_check ON public.pgbus_progress USING btree (check_at);
CREATE INDEX pgbus_queue_states_queue_26eb69d0_like ON public.pgbus_queue_states USING btree (queue varchar_pattern_ops);
CREATE INDEX pgbus_rate_limits_key_ccea2fa7_like ON public.pgbus_rate_limits USING btree (key text_pattern_ops);
CREATE INDEX pgbus_rates_idle ON public.pgbus_rate_limits USING btree (next_at) WHERE (wake_at IS NULL);
CREATE INDEX pgbus_rates_wake ON public.pgbus_rate_limits USING btree (wake_at) WHERE (wake_at IS NOT NULL);
CREATE INDEX pgbus_releases_fingerprint_4a069327_like ON public.pgbus_releases USING btree (fingerprint varchar_pattern_ops);
CREATE INDEX pgbus_run_counts_span ON public.pgbus_run_counts USING btree (resolution, bucket);
CREATE INDEX pgbus_schedule_jobs_job ON public.pgbus_schedule_jobs USING btree (job_id);
CREATE INDEX pgbus_schedule_versions_fingerprint_7290617c_like ON public.pgbus_schedule_versions USING btree (fingerprint varchar_pattern_ops);
CREATE INDEX pgbus_schedules_due ON public.pgbus_schedules USING btree (due_at) WHERE ((paused_at IS NULL) AND (removed_at IS NULL));
CREATE INDEX pgbus_schedules_in_code ON public.pgbus_schedules USING btree (id) WHERE (declared_by IS NOT NULL);
CREATE INDEX pgbus_semaphores_key_443e9bb9_like ON public.pgbus_semaphores USING btree (key text_pattern_ops);
CREATE INDEX pgbus_slots_leased ON public.pgbus_semaphore_slots USING btree (leased_until) WHERE (leased_until IS NOT NULL);
CREATE INDEX pgbus_steps_batch ON public.pgbus_steps USING btree (batch_id) WHERE (batch_id IS NOT NULL);
CREATE INDEX pgbus_steps_receiving ON public.pgbus_steps USING btree (key, started_at) WHERE ((kind = 'receive'::text) AND (state = 'waiting'::text));
CREATE UNIQUE INDEX pgbus_stream_1_pkey ON ONLY public.pgbus_stream_1 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_1 REPLICA IDENTITY USING INDEX pgbus_stream_1_pkey;
CREATE UNIQUE INDEX pgbus_stream_1_p0_position_idx ON public.pgbus_stream_1_p0 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_1_p0 REPLICA IDENTITY USING INDEX pgbus_stream_1_p0_position_idx;
CREATE UNIQUE INDEX pgbus_stream_1_p1_position_idx ON public.pgbus_stream_1_p1 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_1_p1 REPLICA IDENTITY USING INDEX pgbus_stream_1_p1_position_idx;
CREATE UNIQUE INDEX pgbus_stream_1_p2_position_idx ON public.pgbus_stream_1_p2 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_1_p2 REPLICA IDENTITY USING INDEX pgbus_stream_1_p2_position_idx;
CREATE UNIQUE INDEX pgbus_stream_2_pkey ON ONLY public.pgbus_stream_2 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_2 REPLICA IDENTITY USING INDEX pgbus_stream_2_pkey;
CREATE UNIQUE INDEX pgbus_stream_2_p0_position_idx ON public.pgbus_stream_2_p0 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_2_p0 REPLICA IDENTITY USING INDEX pgbus_stream_2_p0_position_idx;
CREATE UNIQUE INDEX pgbus_stream_2_p1_position_idx ON public.pgbus_stream_2_p1 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_2_p1 REPLICA IDENTITY USING INDEX pgbus_stream_2_p1_position_idx;
CREATE UNIQUE INDEX pgbus_stream_2_p2_position_idx ON public.pgbus_stream_2_p2 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_2_p2 REPLICA IDENTITY USING INDEX pgbus_stream_2_p2_position_idx;
CREATE UNIQUE INDEX pgbus_stream_3_pkey ON ONLY public.pgbus_stream_3 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_3 REPLICA IDENTITY USING INDEX pgbus_stream_3_pkey;
CREATE UNIQUE INDEX pgbus_stream_3_p0_position_idx ON public.pgbus_stream_3_p0 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_3_p0 REPLICA IDENTITY USING INDEX pgbus_stream_3_p0_position_idx;
CREATE UNIQUE INDEX pgbus_stream_3_p1_position_idx ON public.pgbus_stream_3_p1 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_3_p1 REPLICA IDENTITY USING INDEX pgbus_stream_3_p1_position_idx;
CREATE UNIQUE INDEX pgbus_stream_3_p2_position_idx ON public.pgbus_stream_3_p2 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_3_p2 REPLICA IDENTITY USING INDEX pgbus_stream_3_p2_position_idx;
CREATE UNIQUE INDEX pgbus_stream_4_pkey ON ONLY public.pgbus_stream_4 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_4 REPLICA IDENTITY USING INDEX pgbus_stream_4_pkey;
CREATE UNIQUE INDEX pgbus_stream_4_p0_position_idx ON public.pgbus_stream_4_p0 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_4_p0 REPLICA IDENTITY USING INDEX pgbus_stream_4_p0_position_idx;
CREATE UNIQUE INDEX pgbus_stream_4_p1_position_idx ON public.pgbus_stream_4_p1 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_4_p1 REPLICA IDENTITY USING INDEX pgbus_stream_4_p1_position_idx;
CREATE UNIQUE INDEX pgbus_stream_4_p2_position_idx ON public.pgbus_stream_4_p2 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_4_p2 REPLICA IDENTITY USING INDEX pgbus_stream_4_p2_position_idx;
CREATE UNIQUE INDEX pgbus_stream_5_pkey ON ONLY public.pgbus_stream_5 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_5 REPLICA IDENTITY USING INDEX pgbus_stream_5_pkey;
CREATE UNIQUE INDEX pgbus_stream_5_p0_position_idx ON public.pgbus_stream_5_p0 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_5_p0 REPLICA IDENTITY USING INDEX pgbus_stream_5_p0_position_idx;
CREATE UNIQUE INDEX pgbus_stream_5_p1_position_idx ON public.pgbus_stream_5_p1 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_5_p1 REPLICA IDENTITY USING INDEX pgbus_stream_5_p1_position_idx;
CREATE UNIQUE INDEX pgbus_stream_5_p2_position_idx ON public.pgbus_stream_5_p2 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_5_p2 REPLICA IDENTITY USING INDEX pgbus_stream_5_p2_position_idx;
CREATE UNIQUE INDEX pgbus_stream_6_pkey ON ONLY public.pgbus_stream_6 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_6 REPLICA IDENTITY USING INDEX pgbus_stream_6_pkey;
CREATE UNIQUE INDEX pgbus_stream_6_p0_position_idx ON public.pgbus_stream_6_p0 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_6_p0 REPLICA IDENTITY USING INDEX pgbus_stream_6_p0_position_idx;
CREATE UNIQUE INDEX pgbus_stream_6_p1_position_idx ON public.pgbus_stream_6_p1 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_6_p1 REPLICA IDENTITY USING INDEX pgbus_stream_6_p1_position_idx;
CREATE UNIQUE INDEX pgbus_stream_6_p2_position_idx ON public.pgbus_stream_6_p2 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_6_p2 REPLICA IDENTITY USING INDEX pgbus_stream_6_p2_position_idx;
CREATE UNIQUE INDEX pgbus_stream_7_pkey ON ONLY public.pgbus_stream_7 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_7 REPLICA IDENTITY USING INDEX pgbus_stream_7_pkey;
CREATE UNIQUE INDEX pgbus_stream_7_p0_position_idx ON public.pgbus_stream_7_p0 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_7_p0 REPLICA IDENTITY USING INDEX pgbus_stream_7_p0_position_idx;
CREATE UNIQUE INDEX pgbus_stream_7_p1_position_idx ON public.pgbus_stream_7_p1 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_7_p1 REPLICA IDENTITY USING INDEX pgbus_stream_7_p1_position_idx;
CREATE UNIQUE INDEX pgbus_stream_7_p2_position_idx ON public.pgbus_stream_7_p2 USING btree ("position");
ALTER TABLE ONLY public.pgbus_stream_7_p2 REPLICA IDENTITY USING INDEX pgbus_stream_7_p2_position_idx;
CREATE INDEX pgbus_stream_exceptions_dead ON public.pgbus_stream_exceptions USING btree (failed_at) WHERE (((status)::text = 'dead'::text) AND (failed_at IS NOT NULL));
CREATE INDEX pgbus_stream_exceptions_due ON public.pgbus_stream_exceptions USING btree (group_id, status, due_at);
CREATE INDEX pgbus_stream_exceptions_halts ON public.pgbus_stream_exceptions USING btree (group_id, "position") WHERE (halts_key AND ((status)::text = 'dead'::text));
CREATE INDEX pgbus_stream_exceptions_keys ON public.pgbus_stream_exceptions USING btree (group_id, key, (
CASE
    WHEN ((status)::text = 'ready'::text) THEN due_at
    WHEN ((status)::text = 'running'::text) THEN until
    ELSE NULL::timestamp with time zone
END)) WHERE ((
CASE
    WHEN ((status)::text = 'ready'::text) THEN due_at
    WHEN ((status)::text = 'running'::text) THEN until
    ELSE NULL::timestamp with time zone
END IS NOT NULL) AND (key IS NOT NULL));
CREATE INDEX pgbus_stream_exceptions_no_key ON public.pgbus_stream_exceptions USING btree (group_id, "position") WHERE ((key IS NULL) AND (NOT ((status)::text = 'dead'::text)));
CREATE INDEX pgbus_stream_exceptions_open ON public.pgbus_stream_exceptions USING btree (group_id, "position") WHERE ((status)::text = ANY ((ARRAY['ready'::character varying, 'running'::character varying])::text[]));
CREATE INDEX pgbus_stream_exceptions_order ON public.pgbus_stream_exceptions USING btree (group_id, key, "position") WHERE ((key IS NOT NULL) AND ((NOT ((status)::text = 'dead'::text)) OR halts_key));
CREATE INDEX pgbus_stream_groups_stream_id_2d900dcb ON public.pgbus_stream_groups USING btree (stream_id);
CREATE INDEX pgbus_stream_keys_held ON public.pgbus_stream_keys USING btree (group_id, key);
CREATE INDEX pgbus_stream_keys_lease_id_ea5ab856 ON public.pgbus_stream_keys USING btree (lease_id);
CREATE INDEX pgbus_stream_leases_group_id_a6f6af18 ON public.pgbus_stream_leases USING btree (group_id);
CREATE INDEX pgbus_streams_name_ccb06755_like ON public.pgbus_streams USING btree (name varchar_pattern_ops);
CREATE INDEX pgbus_subscriptions_route ON public.pgbus_subscriptions USING btree (prefix, suffix);
CREATE INDEX pgbus_uniqueness_created ON public.pgbus_uniqueness_keys USING btree (created_at);
CREATE INDEX pgbus_uniqueness_keys_key_094c8e49_like ON public.pgbus_uniqueness_keys USING btree (key text_pattern_ops);
CREATE INDEX pgbus_uniqueness_message ON public.pgbus_uniqueness_keys USING btree (message_id);
CREATE INDEX pgbus_waits_key ON public.pgbus_workflow_waits USING btree (key, job_id);
CREATE INDEX pgbus_waits_unchecked ON public.pgbus_workflow_waits USING btree (job_id) WHERE (NOT checked);
ALTER INDEX public.pgbus_stream_1_pkey ATTACH PARTITION public.pgbus_stream_1_p0_position_idx;
ALTER INDEX public.pgbus_stream_1_pkey ATTACH PARTITION public.pgbus_stream_1_p1_position_idx;
ALTER INDEX public.pgbus_stream_1_pkey ATTACH PARTITION public.pgbus_stream_1_p2_position_idx;
ALTER INDEX public.pgbus_stream_2_pkey ATTACH PARTITION public.pgbus_stream_2_p0_position_idx;
ALTER INDEX public.pgbus_stream_2_pkey ATTACH PARTITION public.pgbus_stream_2_p1_position_idx;
ALTER INDEX public.pgbus_stream_2_pkey ATTACH PARTITION public.pgbus_stream_2_p2_position_idx;
ALTER INDEX public.pgbus_stream_3_pkey ATTACH PARTITION public.pgbus_stream_3_p0_position_idx;
ALTER INDEX public.pgbus_stream_3_pkey ATTACH PARTITION public.pgbus_stream_3_p1_position_idx;
ALTER INDEX public.pgbus_stream_3_pkey ATTACH PARTITION public.pgbus_stream_3_p2_position_idx;
ALTER INDEX public.pgbus_stream_4_pkey ATTACH PARTITION public.pgbus_stream_4_p0_position_idx;
ALTER INDEX public.pgbus_stream_4_pkey ATTACH PARTITION public.pgbus_stream_4_p1_position_idx;
ALTER INDEX public.pgbus_stream_4_pkey ATTACH PARTITION public.pgbus_stream_4_p2_position_idx;
ALTER INDEX public.pgbus_stream_5_pkey ATTACH PARTITION public.pgbus_stream_5_p0_position_idx;
ALTER INDEX public.pgbus_stream_5_pkey ATTACH PARTITION public.pgbus_stream_5_p1_position_idx;
ALTER INDEX public.pgbus_stream_5_pkey ATTACH PARTITION public.pgbus_stream_5_p2_position_idx;
ALTER INDEX public.pgbus_stream_6_pkey ATTACH PARTITION public.pgbus_stream_6_p0_position_idx;
ALTER INDEX public.pgbus_stream_6_pkey ATTACH PARTITION public.pgbus_stream_6_p1_position_idx;
ALTER INDEX public.pgbus_stream_6_pkey ATTACH PARTITION public.pgbus_stream_6_p2_position_idx;
ALTER INDEX public.pgbus_stream_7_pkey ATTACH PARTITION public.pgbus_stream_7_p0_position_idx;
ALTER INDEX public.pgbus_stream_7_pkey ATTACH PARTITION public.pgbus_stream_7_p1_position_idx;
ALTER INDEX public.pgbus_stream_7_pkey ATTACH PARTITION public.pgbus_stream_7_p2_position_idx;
CREATE TRIGGER app_append AFTER INSERT ON public.app_changes FOR EACH ROW EXECUTE FUNCTION public.app_append();
CREATE TRIGGER pgbus_check_features BEFORE UPDATE OF worker ON public.pgbus_messages FOR EACH ROW WHEN ((json_typeof(old.constraints) = 'array'::text)) EXECUTE FUNCTION public.pgbus_check_features();
CREATE TRIGGER pgbus_end_concurrent_waits AFTER DELETE OR UPDATE OF delivery ON public.pgbus_workflow_waits FOR EACH ROW WHEN (old.concurrent) EXECUTE FUNCTION public.pgbus_end_concurrent_waits();
CREATE TRIGGER pgbus_keep_ordered_slot BEFORE DELETE ON public.pgbus_semaphore_slots FOR EACH ROW WHEN (old.ordered) EXECUTE FUNCTION public.pgbus_keep_ordered_slot();
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_1 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_1 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_1_p0 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_1_p0 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_1_p1 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_1_p1 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_1_p2 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_1_p2 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_2 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_2 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_2_p0 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_2_p0 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_2_p1 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_2_p1 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_2_p2 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_2_p2 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_3 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_3 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_3_p0 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_3_p0 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_3_p1 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_3_p1 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_3_p2 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_3_p2 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_4 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_4 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_4_p0 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_4_p0 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_4_p1 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_4_p1 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_4_p2 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_4_p2 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_5 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_5 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_5_p0 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_5_p0 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_5_p1 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_5_p1 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_5_p2 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_5_p2 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_6 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_6 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_6_p0 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_6_p0 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_6_p1 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_6_p1 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_6_p2 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_6_p2 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_7 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_7 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_7_p0 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_7_p0 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_7_p1 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_7_p1 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
CREATE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON public.pgbus_stream_7_p2 FOR EACH STATEMENT EXECUTE FUNCTION public.pgbus_take_transaction_id();
ALTER TABLE public.pgbus_stream_7_p2 ENABLE ALWAYS TRIGGER pgbus_take_transaction_id;
ALTER TABLE ONLY public.pgbus_stream_cursors
    ADD CONSTRAINT pgbus_stream_cursors_group_id_8e221edb_fk_pgbus_str FOREIGN KEY (group_id) REFERENCES public.pgbus_stream_groups(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.pgbus_stream_exceptions
    ADD CONSTRAINT pgbus_stream_excepti_group_id_0983a77c_fk_pgbus_str FOREIGN KEY (group_id) REFERENCES public.pgbus_stream_groups(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.pgbus_stream_groups
    ADD CONSTRAINT pgbus_stream_groups_stream_id_2d900dcb_fk_pgbus_streams_id FOREIGN KEY (stream_id) REFERENCES public.pgbus_streams(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.pgbus_stream_keys
    ADD CONSTRAINT pgbus_stream_keys_group_id_2e3f3ac2_fk_pgbus_stream_groups_id FOREIGN KEY (group_id) REFERENCES public.pgbus_stream_groups(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.pgbus_stream_keys
    ADD CONSTRAINT pgbus_stream_keys_lease_id_ea5ab856_fk_pgbus_stream_leases_id FOREIGN KEY (lease_id) REFERENCES public.pgbus_stream_leases(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.pgbus_stream_leases
    ADD CONSTRAINT pgbus_stream_leases_group_id_a6f6af18_fk_pgbus_stream_groups_id FOREIGN KEY (group_id) REFERENCES public.pgbus_stream_groups(id) DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY public.pgbus_stream_routed
    ADD CONSTRAINT pgbus_stream_routed_group_id_e1b884c7_fk_pgbus_stream_groups_id FOREIGN KEY (group_id) REFERENCES public.pgbus_stream_groups(id) DEFERRABLE INITIALLY DEFERRED;
