-- Written by django-pgbus 0.12.0 (commit b707dad0) through write_dump.py. Do not edit.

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
INSERT INTO public.app_calls VALUES (1, 'change 1', true);
INSERT INTO public.app_calls VALUES (2, 'entry 1', true);
INSERT INTO public.app_calls VALUES (3, 'entry 2', true);
INSERT INTO public.app_calls VALUES (4, 'entry 3', true);
INSERT INTO public.app_calls VALUES (5, 'entry 4', true);
INSERT INTO public.app_calls VALUES (6, 'tracked parcels.packed', true);
INSERT INTO public.app_calls VALUES (7, 'price 100', true);
INSERT INTO public.app_calls VALUES (8, 'mailed notices.interrupted', true);
INSERT INTO public.app_calls VALUES (9, 'members.left in north', true);
INSERT INTO public.app_calls VALUES (10, 'event orders.handled {''order'': 1} web', true);
INSERT INTO public.app_calls VALUES (11, 'mailed notices.ready', true);
INSERT INTO public.app_calls VALUES (12, 'filed notices.interrupted', true);
INSERT INTO public.app_calls VALUES (13, 'members.joined in north', true);
INSERT INTO public.app_calls VALUES (14, 'filed notices.ready', true);
INSERT INTO public.app_calls VALUES (15, 'count 2', true);
INSERT INTO public.app_calls VALUES (16, 'tracked parcels.sent', true);
INSERT INTO public.app_calls VALUES (17, 'booking a1', true);
INSERT INTO public.app_calls VALUES (18, 'booking b2', true);
INSERT INTO public.app_calls VALUES (19, 'redriven', true);
INSERT INTO public.app_calls VALUES (20, 'archived', true);
INSERT INTO public.app_calls VALUES (21, 'snoozed', true);
INSERT INTO public.app_calls VALUES (22, 'retrying', true);
INSERT INTO public.app_calls VALUES (23, 'member succeeded', true);
INSERT INTO public.app_calls VALUES (24, 'member dead', true);
INSERT INTO public.app_calls VALUES (25, 'dead', true);
INSERT INTO public.app_calls VALUES (26, 'canvas start', true);
INSERT INTO public.app_calls VALUES (27, 'first link', true);
INSERT INTO public.app_calls VALUES (28, 'message handled', true);
INSERT INTO public.app_calls VALUES (29, 'celery retry 0', true);
INSERT INTO public.app_calls VALUES (30, 'typed result', true);
INSERT INTO public.app_calls VALUES (31, 'member retrying', true);
INSERT INTO public.app_calls VALUES (32, 'rate 1', true);
INSERT INTO public.app_calls VALUES (33, 'ordered 1', true);
INSERT INTO public.app_calls VALUES (34, 'opened the breaker', true);
INSERT INTO public.app_calls VALUES (35, 'logged', true);
INSERT INTO public.app_calls VALUES (36, 'before sleep', true);
INSERT INTO public.app_calls VALUES (37, 'declined', true);
INSERT INTO public.app_calls VALUES (38, 'before receiving', true);
INSERT INTO public.app_calls VALUES (39, 'retried step', true);
INSERT INTO public.app_calls VALUES (40, 'retries without a slot', true);
INSERT INTO public.app_calls VALUES (41, 'rows 1 2', true);
INSERT INTO public.app_calls VALUES (42, 'label', true);
INSERT INTO public.app_calls VALUES (43, 'posting 1', true);
INSERT INTO public.app_calls VALUES (44, 'released retry', true);
INSERT INTO public.app_calls VALUES (45, 'rows 3 4', true);
INSERT INTO public.app_calls VALUES (46, 'supply ann', true);
INSERT INTO public.app_calls VALUES (47, 'second link', true);
INSERT INTO public.app_calls VALUES (48, 'child finished', true);
INSERT INTO public.app_calls VALUES (49, 'child snoozed', true);
INSERT INTO public.app_calls VALUES (50, 'followed before: failed in None with ValueError', true);
INSERT INTO public.app_calls VALUES (51, 'overtook the retry', true);
INSERT INTO public.app_calls VALUES (52, 'supply bob', true);
INSERT INTO public.app_calls VALUES (53, 'entry 5', true);
INSERT INTO public.app_calls VALUES (54, 'label', true);
INSERT INTO public.app_calls VALUES (55, 'replaced', true);
INSERT INTO public.app_calls VALUES (56, 'cancelled by force', true);
INSERT INTO public.app_calls VALUES (57, 'refreshing', true);
INSERT INTO public.app_calls VALUES (58, 'preview 1', true);
INSERT INTO public.app_calls VALUES (59, 'running', true);
INSERT INTO public.app_calls VALUES (60, 'slot holder', true);
INSERT INTO public.app_calls VALUES (61, 'plain b2', true);
INSERT INTO public.app_calls VALUES (62, 'plain c4', true);
INSERT INTO public.app_calls VALUES (63, 'rerun hangs', true);
INSERT INTO public.app_calls VALUES (64, 'atomic b2', true);
INSERT INTO public.app_calls VALUES (65, 'event orders.interrupted {''order'': 2} web', true);
INSERT INTO public.app_calls VALUES (66, 'atomic c4', true);
INSERT INTO public.app_calls VALUES (67, 'in a child', true);
INSERT INTO public.app_calls VALUES (68, 'errback ValueError(''backed up'')', true);
INSERT INTO public.app_changes VALUES (1);
INSERT INTO public.app_changes VALUES (2);
INSERT INTO public.app_dump VALUES ('2027-01-09 09:11:29.204015+00', '{"archived": "1", "dead": "2", "redriven": "3", "retrying": "4", "snoozed": "5", "member succeeded": "7", "member dead": "8", "member delayed": "9", "sleeping": "11", "receiving": "12", "gathering": "13", "chain": "14", "rate 1": "17", "rate 2": "18", "rate 3": "19", "typed result": "20", "member retrying": "22", "compensated": "24", "concurrent waits": "25", "retried step": "26", "impatient": "27", "series": "28", "ordered 1": "29", "ordered 2": "30", "ordered 3": "31", "opened the breaker": "32", "awaiting its code": "34", "logged": "35", "backfill": "37", "followed before": "38", "waits in north": "41", "waits in south": "42", "holds the index": "44", "save 1": "45", "save 2": "46", "retries without a slot": "47", "overtook the retry": "48", "logged privately": "49", "holds the printer": "51", "has the reservation": "52", "behind the reservation": "53", "woken long ago": "54", "first of a series": "55", "label": "60", "posting 1": "61", "posting 2": "62", "draft 1": "63", "draft 2": "64", "released retry": "69", "ahead of the retry": "70", "running": "85", "slot holder": "86", "in a child": "88", "replaced": "89", "refreshing": "91", "dropped": "92", "cancelled by force": "93", "preview 1": "96", "ready": "99", "ready with priority": "100", "delayed": "101", "not due": "102", "unique": "103", "parked 1": "104", "parked 2": "105", "sent early": "108", "debounced": "110", "debounced again": "111", "secret": "112", "one attempt": "113", "expired": "114", "typed": "115", "in context": "116", "placeholder": "118", "refused": "120", "resumed key": "121", "paused key": "122", "behind the breaker": "123", "replacement": "131", "lost its slot": "132", "got the slot": "133", "will fail": "137", "will expire": "138", "was cancelled": "139", "report": "140", "will release its slot": "142", "will overtake": "143", "feed 1": "145", "feed 2": "146", "feed 3": "147", "quote 1": "149", "quote 2": "151", "label again": "95", "label once more": "152", "preview 2": "98", "sync ann 0": "155", "sync ann 1": "156", "sync ann 2": "157", "sync ann 3": "158", "sync bob 1": "159", "sync bob 2": "160", "export ann 1": "161", "north''s first till": "162", "member in north": "164"}');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000001');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000002');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000003');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000004');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000005');
INSERT INTO public.django_migrations VALUES (1, 'pgbus', '0001_initial', '2027-01-09 09:11:09.677837+00');
INSERT INTO public.django_migrations VALUES (2, 'pgbus', '0002_batches', '2027-01-09 09:11:09.737487+00');
INSERT INTO public.django_migrations VALUES (3, 'pgbus', '0003_events', '2027-01-09 09:11:09.824618+00');
INSERT INTO public.django_migrations VALUES (4, 'pgbus', '0004_streams', '2027-01-09 09:11:09.936779+00');
INSERT INTO public.django_migrations VALUES (5, 'pgbus', '0005_insights', '2027-01-09 09:11:09.950598+00');
INSERT INTO public.django_migrations VALUES (6, 'pgbus', '0006_run_now_permission', '2027-01-09 09:11:09.956865+00');
INSERT INTO public.django_migrations VALUES (7, 'pgbus', '0007_index_of_the_parked', '2027-01-09 09:11:09.972169+00');
INSERT INTO public.django_migrations VALUES (8, 'pgbus', '0008_vacuum_after_purges', '2027-01-09 09:11:09.980071+00');
INSERT INTO public.django_migrations VALUES (9, 'pgbus', '0009_index_of_open_entries_by_key', '2027-01-09 09:11:10.004606+00');
INSERT INTO public.django_migrations VALUES (10, 'pgbus', '0010_backlogs_of_keys', '2027-01-09 09:11:10.029571+00');
INSERT INTO public.django_migrations VALUES (11, 'pgbus', '0011_functions_for_runtime_roles', '2027-01-09 09:11:10.041945+00');
INSERT INTO public.django_migrations VALUES (12, 'pgbus', '0012_schedules', '2027-01-09 09:11:10.067296+00');
INSERT INTO public.django_migrations VALUES (13, 'pgbus', '0013_verbose_names', '2027-01-09 09:11:10.168882+00');
INSERT INTO public.django_migrations VALUES (14, 'pgbus', '0014_interrupt_requested', '2027-01-09 09:11:10.179829+00');
INSERT INTO public.django_migrations VALUES (15, 'pgbus', '0015_progress_and_timed_pauses', '2027-01-09 09:11:10.19746+00');
INSERT INTO public.django_migrations VALUES (16, 'pgbus', '0016_result_types', '2027-01-09 09:11:10.205625+00');
INSERT INTO public.django_migrations VALUES (17, 'pgbus', '0017_debounce', '2027-01-09 09:11:10.231111+00');
INSERT INTO public.django_migrations VALUES (18, 'pgbus', '0018_rate_limits', '2027-01-09 09:11:10.254969+00');
INSERT INTO public.django_migrations VALUES (19, 'pgbus', '0019_parked_deadline', '2027-01-09 09:11:10.277464+00');
INSERT INTO public.django_migrations VALUES (20, 'pgbus', '0020_workflows', '2027-01-09 09:11:10.313947+00');
INSERT INTO public.django_migrations VALUES (21, 'pgbus', '0021_index_of_awaited_keys', '2027-01-09 09:11:10.325539+00');
INSERT INTO public.django_migrations VALUES (22, 'pgbus', '0022_group_backoff', '2027-01-09 09:11:10.372917+00');
INSERT INTO public.django_migrations VALUES (23, 'pgbus', '0023_inboxes', '2027-01-09 09:11:10.397911+00');
INSERT INTO public.django_migrations VALUES (24, 'pgbus', '0024_required_features', '2027-01-09 09:11:10.424462+00');
INSERT INTO public.django_migrations VALUES (25, 'pgbus', '0025_schedule_jobs', '2027-01-09 09:11:10.440804+00');
INSERT INTO public.django_migrations VALUES (26, 'pgbus', '0026_compensations', '2027-01-09 09:11:10.452711+00');
INSERT INTO public.django_migrations VALUES (27, 'pgbus', '0027_concurrent_waits_and_message_ids', '2027-01-09 09:11:10.504149+00');
INSERT INTO public.django_migrations VALUES (28, 'pgbus', '0028_archive_function', '2027-01-09 09:11:10.51202+00');
INSERT INTO public.django_migrations VALUES (29, 'pgbus', '0029_index_of_rate_limited_jobs', '2027-01-09 09:11:10.526708+00');
INSERT INTO public.django_migrations VALUES (30, 'pgbus', '0030_limit_overrides', '2027-01-09 09:11:10.544255+00');
INSERT INTO public.django_migrations VALUES (31, 'pgbus', '0031_ordered_jobs', '2027-01-09 09:11:10.572235+00');
INSERT INTO public.django_migrations VALUES (32, 'pgbus', '0032_index_of_turns', '2027-01-09 09:11:10.583102+00');
INSERT INTO public.django_migrations VALUES (33, 'pgbus', '0033_breakers', '2027-01-09 09:11:10.597474+00');
INSERT INTO public.django_migrations VALUES (34, 'pgbus', '0034_on_call_permissions', '2027-01-09 09:11:10.607219+00');
INSERT INTO public.django_migrations VALUES (35, 'pgbus', '0035_movable_streams', '2027-01-09 09:11:10.645402+00');
INSERT INTO public.django_migrations VALUES (36, 'pgbus', '0036_releases', '2027-01-09 09:11:10.698705+00');
INSERT INTO public.django_migrations VALUES (37, 'pgbus', '0037_breakers_and_replays', '2027-01-09 09:11:10.748598+00');
INSERT INTO public.django_migrations VALUES (38, 'pgbus', '0038_dead_entries', '2027-01-09 09:11:10.766897+00');
INSERT INTO public.django_migrations VALUES (39, 'pgbus', '0039_append_function', '2027-01-09 09:11:10.775704+00');
INSERT INTO public.django_migrations VALUES (40, 'pgbus', '0040_job_logs', '2027-01-09 09:11:10.793294+00');
INSERT INTO public.django_migrations VALUES (41, 'pgbus', '0041_tenants', '2027-01-09 09:11:10.826659+00');
INSERT INTO public.django_migrations VALUES (42, 'pgbus', '0042_index_of_parked_queues', '2027-01-09 09:11:10.838521+00');
INSERT INTO public.django_migrations VALUES (43, 'pgbus', '0043_failure_tasks', '2027-01-09 09:11:10.851487+00');
INSERT INTO public.django_migrations VALUES (44, 'pgbus', '0044_index_of_parked_lines', '2027-01-09 09:11:10.865277+00');
INSERT INTO public.django_migrations VALUES (45, 'pgbus', '0045_index_of_parked_events', '2027-01-09 09:11:10.878913+00');
INSERT INTO public.django_migrations VALUES (46, 'pgbus', '0046_index_of_duplicates', '2027-01-09 09:11:10.911007+00');
INSERT INTO public.django_migrations VALUES (47, 'pgbus', '0047_awaited_messages', '2027-01-09 09:11:10.931373+00');
INSERT INTO public.django_migrations VALUES (48, 'pgbus', '0048_entries_permission', '2027-01-09 09:11:10.939551+00');
INSERT INTO public.django_migrations VALUES (49, 'pgbus', '0049_progress_of_groups', '2027-01-09 09:11:11.002665+00');
INSERT INTO public.django_migrations VALUES (50, 'pgbus', '0050_key_failures', '2027-01-09 09:11:11.035551+00');
INSERT INTO public.django_migrations VALUES (51, 'pgbus', '0051_stacks', '2027-01-09 09:11:11.044711+00');
INSERT INTO public.django_migrations VALUES (52, 'pgbus', '0052_drop_guards_against_old_workers', '2027-01-09 09:11:11.066208+00');
INSERT INTO public.django_migrations VALUES (53, 'pgbus', '0053_old_streams_and_schedules', '2027-01-09 09:11:11.131559+00');
INSERT INTO public.django_migrations VALUES (54, 'pgbus', '0054_topic_of_claims', '2027-01-09 09:11:11.141461+00');
INSERT INTO public.django_migrations VALUES (55, 'pgbus', '0055_halted_entry_keys', '2027-01-09 09:11:11.178017+00');
INSERT INTO public.django_migrations VALUES (56, 'pgbus', '0056_removed_retention', '2027-01-09 09:11:11.185722+00');
INSERT INTO public.django_migrations VALUES (57, 'pgbus', '0057_newest_call_wins', '2027-01-09 09:11:11.249515+00');
INSERT INTO public.django_migrations VALUES (58, 'pgbus', '0058_dropped_entries', '2027-01-09 09:11:11.278868+00');
INSERT INTO public.django_migrations VALUES (59, 'pgbus', '0059_fine_histograms', '2027-01-09 09:11:11.291392+00');
INSERT INTO public.django_migrations VALUES (60, 'pgbus', '0060_enqueue_functions', '2027-01-09 09:11:11.305338+00');
INSERT INTO public.django_migrations VALUES (61, 'pgbus', '0061_drop_old_indexes', '2027-01-09 09:11:11.351745+00');
INSERT INTO public.django_migrations VALUES (62, 'pgbus', '0062_keyless_retry_entries', '2027-01-09 09:11:11.386265+00');
INSERT INTO public.django_migrations VALUES (63, 'pgbus', '0063_replacements', '2027-01-09 09:11:11.396255+00');
INSERT INTO public.django_migrations VALUES (64, 'pgbus', '0064_tenant_of_batch', '2027-01-09 09:11:11.404486+00');
INSERT INTO public.django_migrations VALUES (65, 'pgbus', '0065_shares', '2027-01-09 09:11:11.430062+00');
INSERT INTO public.django_migrations VALUES (66, 'pgbus', '0066_enqueue_in_share', '2027-01-09 09:11:11.439625+00');
INSERT INTO public.django_migrations VALUES (67, 'pgbus', '0067_released_retries', '2027-01-09 09:11:11.454603+00');
INSERT INTO public.django_migrations VALUES (68, 'pgbus_celery', '0001_initial', '2027-01-09 09:11:11.472384+00');
INSERT INTO public.pgbus_archive VALUES (63, 'default', 0, 'app_0_11_0.tasks.save_draft', 'default', '{"args":["draft 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:2290bfc25b2c2549b375330b0aedd903", "name": "", "wait": 60.0}}]', '2027-01-09 09:11:15.086733+00', 'discarded', NULL, 'Replaced by job 64.', NULL, NULL, '2027-01-09 09:11:16.764978+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (10, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:12.809252+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.769246+00', '2027-01-09 09:11:16.770868+00', NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', NULL);
INSERT INTO public.pgbus_archive VALUES (40, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"member 50 left","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:15.033278+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.730684+00', '2027-01-09 09:11:16.769879+00', NULL, 'af678f0b-7814-5f24-b6e0-41b71e2dd885', 'members.left', NULL);
INSERT INTO public.pgbus_archive VALUES (57, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:15.072065+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.731508+00', '2027-01-09 09:11:16.768864+00', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', NULL);
INSERT INTO public.pgbus_archive VALUES (59, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:15.075962+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.734888+00', '2027-01-09 09:11:16.771779+00', NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', NULL);
INSERT INTO public.pgbus_archive VALUES (65, '@events', 0, 'tracker', 'default', '{"payload":null,"headers":{},"external_id":"parcel-11","context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:15.090859+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.736546+00', '2027-01-09 09:11:16.763501+00', NULL, 'c92f727d-4c47-5630-be83-d45c0e21b824', 'parcels.packed', NULL);
INSERT INTO public.pgbus_archive VALUES (39, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:15.029454+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.764686+00', '2027-01-09 09:11:16.777111+00', NULL, '00000000-0000-0000-0000-000000000032', 'members.joined', NULL);
INSERT INTO public.pgbus_archive VALUES (56, '@events', 0, 'filer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:15.072065+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.729935+00', '2027-01-09 09:11:16.768497+00', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', NULL);
INSERT INTO public.pgbus_archive VALUES (58, '@events', 0, 'filer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:15.075962+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.722096+00', '2027-01-09 09:11:16.775306+00', NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', NULL);
INSERT INTO public.pgbus_archive VALUES (71, '@events', 0, 'labeller', 'default', '{"payload":{"cents":100},"headers":{},"external_id":"product-12","context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"event_digest" : "5a43eb52868228bb4928070aa85c33bc"}', '2027-01-09 09:11:15.106266+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.75196+00', '2027-01-09 09:11:16.764395+00', NULL, '50cc288e-e0e3-59e3-afd4-895fb48e310c', 'prices.changed', NULL);
INSERT INTO public.pgbus_archive VALUES (45, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 1"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}', '2027-01-09 09:11:15.045704+00', 'discarded', NULL, 'Replaced by job 46.', NULL, NULL, '2027-01-09 09:11:16.827465+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (66, '@events', 0, 'tracker', 'default', '{"payload":null,"headers":{},"external_id":"parcel-11","context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:15.093262+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.793442+00', '2027-01-09 09:11:16.794571+00', NULL, 'c92f727d-4c47-5630-be83-d45c0e21b824', 'parcels.sent', NULL);
INSERT INTO public.pgbus_archive VALUES (1, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["archived"],"kwargs":{"value":{"total":12.5}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:12.638334+00', 'succeeded', '{"total":12.5}', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.857134+00', '2027-01-09 09:11:16.864947+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (7, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member succeeded"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:12.797417+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.876863+00', '2027-01-09 09:11:16.891726+00', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (36, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas start"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"ef66a535-6ee4-4b33-93d6-13df0e6137d9","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"ef66a535-6ee4-4b33-93d6-13df0e6137d9","parent_id":null,"argsrepr":"(''canvas start'',)","kwargsrepr":"{}","origin":"gen3675@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"ef66a535-6ee4-4b33-93d6-13df0e6137d9","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"df792053-40f0-4552-8bbb-2b3440245aca"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"4533275e-7f3b-4379-b8e2-ce09dca7845d","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"d38c97d3-b68a-4bbb-9034-ef1c96363298","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false},{"task":"app_0_3_0.celery_app.note","args":["canvas middle"],"kwargs":{},"options":{"countdown":300,"task_id":"57ff39d2-2fd6-433e-a66b-d55669f87e63","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527"},"subtask_type":null,"immutable":true}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["celery"], {}]', '2027-01-09 09:11:15.018366+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.963562+00', '2027-01-09 09:11:16.991779+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (14, 'default', 0, 'app_0_2_0.tasks.first_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.second_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[],\"kwargs\":{}}","takes_result":true,"limited":false},{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:13.186781+00', 'succeeded', '2', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.930716+00', '2027-01-09 09:11:16.934564+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (20, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["typed result"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:13.200736+00', 'succeeded', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.961271+00', '2027-01-09 09:11:16.966074+00', NULL, NULL, NULL, '[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]');
INSERT INTO public.pgbus_archive VALUES (23, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message handled"],"kwargs":{}}', 1, 1, NULL, NULL, '2027-01-09 09:11:13.210719+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.934793+00', '2027-01-09 09:11:16.94195+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (17, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-09 09:11:13.189711+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.985666+00', '2027-01-09 09:11:16.987651+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (28, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:13.219911+00', 'succeeded', '{"restarted_as": "77"}', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.988025+00', '2027-01-09 09:11:17.112528+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (60, 'default', 0, 'app_0_10_0.tasks.print_label', 'default', '{"args":["label"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:15.079771+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:17.144508+00', '2027-01-09 09:11:17.150302+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (79, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"options":{"creator":13},"args":["child finished",1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:17.117758+00', 'succeeded', '1', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:17.182494+00', '2027-01-09 09:11:17.186972+00', 78, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (82, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":38,"path":"app_0_5_0.tasks.followed","reason":"failed","exception":"builtins.ValueError","traceback":"Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n"}},"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:17.227777+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:17.251756+00', '2027-01-09 09:11:17.253884+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (48, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["overtook the retry"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-09 09:11:15.051479+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:17.269379+00', '2027-01-09 09:11:17.270427+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (73, '@events', 0, 'supplier', 'default', '{"payload":{"shop":"bob"},"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 1, NULL, '[["handler-limit", "shares"], {"limit": {"key": "warehouse", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "81b637d8fcd2c6da", "share_name": "bob"}}]', '2027-01-09 09:11:15.110185+00', 'succeeded', 'null', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:17.290346+00', '2027-01-09 09:11:17.291868+00', NULL, '01a2f9b7-63a5-70f5-a08b-900a43b43938', 'stock.ordered', NULL);
INSERT INTO public.pgbus_archive VALUES (92, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["dropped"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-09 09:11:17.615093+00', 'discarded', NULL, 'Job 91 held its key.', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', NULL, '2027-01-09 09:11:19.433117+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (95, 'default', 0, 'app_0_10_0.tasks.print_label', 'default', '{"options":{"rerun":{"original":60,"at":1799485877.968419,"first":60}},"args":["label"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:17.975195+00', 'succeeded', 'null', '', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', '2027-01-09 09:11:19.459253+00', '2027-01-09 09:11:19.492666+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (93, 'default', 0, 'app_0_9_0.tasks.endless', 'default', '{"args":["cancelled by force"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b214f9c4-cd69-4bf5-9d52-2de66df8efe2", "attempt": 1, "exception": "django_pgbus.exceptions.JobCancelled", "failed_at": "2027-01-09T09:11:27.516618+00:00", "traceback": "Last seen at (most recent call last):\n  File \"app_0_9_0/tasks.py\", line 13, in endless\nThe job was cancelled by force.", "started_at": "2027-01-09T09:11:19.452754+00:00"}]', NULL, '2027-01-09 09:11:17.6274+00', 'discarded', NULL, '', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', '2027-01-09 09:11:19.452754+00', '2027-01-09 09:11:27.516618+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (135, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery unreported"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"f1cea231-39a9-48c5-aa8a-dc3796adbd8a","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"f1cea231-39a9-48c5-aa8a-dc3796adbd8a","parent_id":null,"argsrepr":"(''celery unreported'',)","kwargsrepr":"{}","origin":"gen3675@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"f1cea231-39a9-48c5-aa8a-dc3796adbd8a","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"5aa44a78-186a-46c7-82f0-0e2819f7de12"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 09:11:27.896028+00', 'discarded', NULL, '', NULL, NULL, '2027-01-09 09:11:27.899074+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (139, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-09 09:11:27.910588+00', 'discarded', NULL, '', NULL, NULL, '2027-01-09 09:11:27.923765+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (51, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["holds the printer"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:15.056829+00', 'discarded', NULL, '', NULL, NULL, '2027-01-09 09:11:27.940125+00', 50, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (55, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series"],"kwargs":{"restarts":3},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:15.067031+00', 'succeeded', '{"restarted_as": "84"}', '', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:17.142643+00', '2026-12-10 09:11:17.164998+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (149, 'default', 0, 'app_0_9_0.tasks.quote', 'default', '{"options":{"expires":1.0},"args":["quote 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "quote", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 09:11:28.022763+00', 'discarded', NULL, 'expired', NULL, NULL, '2027-01-09 09:11:29.130984+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (155, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync ann 0"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 09:11:29.165276+00', 'discarded', NULL, '', NULL, NULL, '2027-01-09 09:11:29.176552+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_batch_counts VALUES (1, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (2, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (3, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (4, 21, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (5, 43, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (7, 6, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (8, 6, 0, 0, 1);
INSERT INTO public.pgbus_batch_counts VALUES (9, 75, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (10, 78, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (11, 78, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (12, 78, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (13, 117, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (15, 163, 1, 0, 0);
INSERT INTO public.pgbus_batches VALUES (6, 'import', '{"file":7}', '{"on_finish": {"task": "upgrade_app.tasks.batch_finished", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-09 09:11:12.653975+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (21, 'export', '{"file":8}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-09 09:11:13.204137+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (43, '', '{}', '{}', 'index-7', 0, 0, 0, '2027-01-09 09:11:15.039577+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (75, 'Children of job 27', '{}', '{}', '', 0, 0, 0, '2027-01-09 09:11:17.067915+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (78, 'Children of job 13', '{}', '{}', '', 0, 0, 0, '2027-01-09 09:11:17.102923+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (117, 'hooks', '{"file":9}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-09 09:11:27.765311+00', NULL, NULL);
INSERT INTO public.pgbus_batches VALUES (50, '', '{}', '{}', 'printer', 1, 0, 1, '2027-01-09 09:11:15.055703+00', '2027-01-09 09:11:27.945122+00', NULL);
INSERT INTO public.pgbus_batches VALUES (163, 'stocktaking', '{}', '{}', '', 0, 0, 0, '2027-01-09 09:11:29.197979+00', NULL, 'north');
INSERT INTO public.pgbus_blocked_executions VALUES (18, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-09 09:11:13.193711+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-09 09:11:13.193711+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (19, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-09 09:11:13.196142+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-09 09:11:13.196142+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (30, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 09:11:13.227509+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-09 09:11:13.227509+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (31, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 09:11:13.230761+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-09 09:11:13.230761+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (62, 'default', 0, 'app_0_11_0.tasks.post', 'default', '{"args":["posting 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "journal", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 09:11:15.083407+00', 'semaphore', 'journal', 'journal', NULL, false, '2027-01-09 09:11:15.083407+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (67, '@events', 0, 'stocktaker', 'default', '{"payload":{"shelf":"top","number":1},"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '[["handler-limit"], {"limit": {"key": "top", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}]', '2027-01-09 09:11:15.095254+00', 'semaphore', 'top', 'top', NULL, false, '2027-01-09 09:11:16.830393+00', NULL, '01a2f9b7-6396-74a7-8150-27e791fa949b', 'stock.counted', NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (46, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 2"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}', '2027-01-09 09:11:15.047505+00', 'key', 'index-7', NULL, NULL, false, '2027-01-09 09:11:16.84513+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (53, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["behind the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-09 09:11:15.063515+00', 'key', 'printer', NULL, NULL, false, '2027-01-09 09:11:16.84513+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (32, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["opened the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}, "parked_in_outage": true}]', '2027-01-09 09:11:13.233293+00', 'breaker', 'service', NULL, '2027-01-09 09:12:17.053314+00', false, '2027-01-09 09:11:17.236957+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (34, 'default', 0, 'app_0_4_0.tasks.added', 'default', '{"args":["awaiting its code"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, NULL, '2027-01-09 09:11:15.006936+00', 'feature', 'default: task=app_0_4_0.tasks.added=', NULL, NULL, false, '2027-01-09 09:11:19.412796+00', NULL, NULL, NULL, 1799489479.380981, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (98, 'default', 0, 'app_0_12_0.tasks.preview', 'default', '{"options":{"expires":300.0,"waits_behind":96},"args":["preview 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "preview", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}', '2027-01-09 09:11:27.551508+00', 'key', 'preview', NULL, NULL, false, '2027-01-09 09:11:27.564274+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (104, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:27.73368+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-09 09:11:27.73368+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (105, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:27.735636+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-09 09:11:27.735636+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (121, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["resumed key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "resumed key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:27.802368+00', 'semaphore', 'resumed key', 'resumed key', NULL, false, '2027-01-09 09:11:27.802368+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (122, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["paused key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "paused key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:27.807473+00', 'semaphore', 'paused key', 'paused key', NULL, false, '2027-01-09 09:11:27.807473+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (131, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replacement"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 09:11:27.852717+00', 'key', 'pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', NULL, NULL, false, '2027-01-09 09:11:27.852717+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (132, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["lost its slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:27.860654+00', 'semaphore', 'released', 'released', '2027-01-09 09:11:29.869389+00', false, '2027-01-09 09:11:27.869389+00', NULL, NULL, NULL, NULL, true);
INSERT INTO public.pgbus_blocked_executions VALUES (143, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will overtake"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-09 09:11:27.933658+00', 'semaphore', 'payments', 'payments', NULL, false, '2027-01-09 09:11:27.933658+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (146, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:27.956921+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-09 09:11:27.956921+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (147, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:27.959726+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-09 09:11:27.959726+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (157, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync ann 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 09:11:29.170979+00', 'semaphore', 'vendor', 'vendor', NULL, false, '2027-01-09 09:11:29.170979+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (158, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync ann 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 09:11:29.173871+00', 'semaphore', 'vendor', 'vendor', NULL, false, '2027-01-09 09:11:29.173871+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (159, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync bob 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "81b637d8fcd2c6da", "share_name": "bob"}}]', '2027-01-09 09:11:29.189332+00', 'semaphore', 'vendor', 'vendor', NULL, false, '2027-01-09 09:11:29.189332+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (160, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync bob 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "81b637d8fcd2c6da", "share_name": "bob"}}]', '2027-01-09 09:11:29.191984+00', 'semaphore', 'vendor', 'vendor', NULL, false, '2027-01-09 09:11:29.191984+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_breakers VALUES ('service', '', 1, '2027-01-09 09:11:17.047424+00', 1, '2027-01-09 09:12:17.055845+00', false, 32, NULL, NULL, NULL, 300, '{"job": 32, "task": "app_0_3_0.tasks.behind_breaker", "queue": "default", "exception": "django_pgbus.exceptions.TryLater", "is_wait_requested": true}');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:d38c97d3-b68a-4bbb-9034-ef1c96363298', 36, NULL, '2027-01-16 10:11:15.558285+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 36, NULL, '2027-01-16 10:11:15.558285+00');
INSERT INTO public.pgbus_celery_ids VALUES ('ef66a535-6ee4-4b33-93d6-13df0e6137d9', 36, 1, '2027-01-16 10:11:15.558285+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:d38c97d3-b68a-4bbb-9034-ef1c96363298', 74, NULL, '2027-01-16 10:11:16+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 74, NULL, '2027-01-16 10:11:16+00');
INSERT INTO public.pgbus_celery_ids VALUES ('57ff39d2-2fd6-433e-a66b-d55669f87e63', 74, NULL, '2027-01-16 10:11:16+00');
INSERT INTO public.pgbus_celery_ids VALUES ('bf62f264-4975-4e82-aa15-021dc2c87b55', 33, -1, '2027-01-16 10:11:13.770055+00');
INSERT INTO public.pgbus_celery_ids VALUES ('6b495473-e0c4-4882-8e47-7bc3fb55e9d9', 90, -1, '2027-01-16 10:11:17.295208+00');
INSERT INTO public.pgbus_celery_ids VALUES ('c9da4f39-9d9d-49fa-a22c-09f6e4e84041', 125, NULL, '2027-01-16 10:11:27.089573+00');
INSERT INTO public.pgbus_celery_ids VALUES ('7c05adec-96cf-4b95-ad1f-9d43b0d9dced', 126, NULL, '2027-01-16 10:11:27.242214+00');
INSERT INTO public.pgbus_celery_ids VALUES ('known-id', 127, NULL, '2027-01-16 10:11:27.541666+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:f66a00bc-d8da-4c17-a79c-67e9c39ba642', 128, NULL, '2027-01-16 10:11:27.49373+00');
INSERT INTO public.pgbus_celery_ids VALUES ('bebdd88e-3c1a-465c-bc3c-d6e2de015f41', 128, NULL, '2027-01-16 10:11:27.49373+00');
INSERT INTO public.pgbus_celery_ids VALUES ('revoked-id', 0, NULL, '2027-01-16 12:11:27.839711+00');
INSERT INTO public.pgbus_celery_ids VALUES ('f1cea231-39a9-48c5-aa8a-dc3796adbd8a', 135, NULL, '2027-01-16 10:11:27.283214+00');
INSERT INTO public.pgbus_celery_ids VALUES ('f1cea231-39a9-48c5-aa8a-dc3796adbd8a', 0, NULL, '2027-01-16 12:11:27.903822+00');
INSERT INTO public.pgbus_compensations VALUES (24, 'release', 'upgrade_app.tasks.echo', 'default', 0, 'default', '{"args":["compensation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'nap', NULL, true);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'paid', 'concurrent waits', true);
INSERT INTO public.pgbus_dead_letters VALUES (3, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["redriven"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:16.882745+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:16.873207+00:00"}]', NULL, '2027-01-09 09:11:12.644268+00', 'exhausted', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.873207+00', '2027-01-09 09:11:16.961677+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (8, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["member dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:16.885427+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:16.881479+00:00"}]', NULL, '2027-01-09 09:11:12.800616+00', 'exhausted', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.881479+00', '2027-01-09 09:11:16.961677+00', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (2, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:16.88422+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:16.856468+00:00"}]', NULL, '2027-01-09 09:11:12.642353+00', 'exhausted', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.856468+00', '2027-01-09 09:11:17.116442+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (29, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:16.981316+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_3_0/tasks.py\", line 62, in ordered\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:16.976338+00:00"}]', '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 09:11:13.222539+00', 'exhausted', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:16.976338+00', '2027-01-09 09:11:17.221958+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (38, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:17.055019+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n", "started_at": "2027-01-09T09:11:17.054404+00:00"}]', '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-09 09:11:15.027954+00', 'exhausted', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:17.054404+00', '2027-01-09 09:11:17.221958+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (61, 'default', 0, 'app_0_11_0.tasks.post', 'default', '{"args":["posting 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:17.15424+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_11_0/tasks.py\", line 11, in post\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:17.145225+00:00"}]', '[["ordered"], {"limit": {"key": "journal", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-09 09:11:15.081404+00', 'exhausted', '4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd', '2027-01-09 09:11:17.145225+00', '2027-01-09 09:11:17.264842+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (90, 'celery', 0, 'app_0_5_0.tasks.failing', 'default', '{"args":["backed up"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_5_0.tasks.failing","id":"6b495473-e0c4-4882-8e47-7bc3fb55e9d9","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"6b495473-e0c4-4882-8e47-7bc3fb55e9d9","parent_id":null,"argsrepr":"[''backed up'']","kwargsrepr":"{}","origin":"gen3675@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"6b495473-e0c4-4882-8e47-7bc3fb55e9d9","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"0156ffb4-1f21-44d2-bd92-7a4eb1408f50"},"embed":{"callbacks":null,"errbacks":[{"task":"app_0_5_0.tasks.errback","args":[],"kwargs":{},"options":{},"subtask_type":null,"immutable":false}],"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b214f9c4-cd69-4bf5-9d52-2de66df8efe2", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:19.56177+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 118, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 321, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 67, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_5_0/tasks.py\", line 43, in failing\n    raise ValueError(name)\nValueError: backed up\n", "started_at": "2027-01-09T09:11:19.520788+00:00"}]', '[["celery"], {}]', '2027-01-09 09:11:17.61053+00', 'gave_up', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', '2027-01-09 09:11:19.520788+00', '2027-01-09 09:11:19.582055+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (120, 'default', 0, 'django_pgbus.brokers.inbox.redrive.receive_again', 'default', '{"args":[],"kwargs":{"inbox":"default","message_id":"message-refused","subject":"pgbus.shop.>","masked_body":"{\"task\": \"upgrade_app.tasks.tried_once\", \"args\": [\"message refused\"]}","headers":{}}}', 0, 1, '[{"attempt": 1, "exception": "django_pgbus.exceptions.MessageRefused", "failed_at": "2027-01-09T09:11:27.789798+00:00", "traceback": "django_pgbus.exceptions.MessageRefused: The task upgrade_app.tasks.tried_once is not listed in PGBUS[''INBOXES''][''default''][''TASKS'']. To accept the message, add the task there and retry the dead letter.", "started_at": "2027-01-09T09:11:27.789798+00:00"}]', NULL, '2027-01-09 09:11:27.789798+00', 'gave_up', NULL, NULL, '2027-01-09 09:11:27.789798+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (9, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:12.802899+00', '2027-01-09 09:16:12.801965+00', 'scheduled', 6, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (44, 'default', 0, 'app_0_6_0.tasks.await_replacement', 'default', '{"args":["holds the index"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:15.041817+00', '2027-01-09 09:16:15.041208+00', 'scheduled', 43, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (64, 'default', 0, 'app_0_11_0.tasks.save_draft', 'default', '{"args":["draft 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:2290bfc25b2c2549b375330b0aedd903", "name": "", "wait": 60.0, "waited": 0.002425}}]', '2027-01-09 09:11:15.089158+00', '2027-01-09 09:12:15.089158+00', 'debounced', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (68, '@events', 0, 'stocktaker', 'default', '{"payload":{"shelf":"top","number":2},"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:16.781301+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_11_0/handlers.py\", line 19, in count\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:16.771772+00:00"}]', '[["handler-limit"], {"limit": {"key": "top", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}]', '2027-01-09 09:11:15.097406+00', '2027-01-09 09:12:16.796304+00', 'retry', NULL, '01a2f9b7-6399-7122-bd2d-96d3ebc4dd3c', 'stock.counted', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (5, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:12.651237+00', '2027-01-09 09:12:16.897178+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (4, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:16.881297+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:16.859378+00:00"}]', NULL, '2027-01-09 09:11:12.646036+00', '2027-01-09 09:12:16.904862+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (74, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas middle"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"57ff39d2-2fd6-433e-a66b-d55669f87e63","shadow":null,"eta":"2027-01-09T09:16:16.976141+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"ef66a535-6ee4-4b33-93d6-13df0e6137d9","parent_id":"ef66a535-6ee4-4b33-93d6-13df0e6137d9","argsrepr":"[''canvas middle'']","kwargsrepr":"{}","origin":"gen3696@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"57ff39d2-2fd6-433e-a66b-d55669f87e63","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"649a2ed5-de56-4629-b533-1a5954ddb439"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"4533275e-7f3b-4379-b8e2-ce09dca7845d","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"d38c97d3-b68a-4bbb-9034-ef1c96363298","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 09:11:16.985872+00', '2027-01-09 09:16:16.976141+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (22, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["member retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:16.976619+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:16.931621+00:00"}]', NULL, '2027-01-09 09:11:13.204945+00', '2027-01-09 09:12:17.102475+00', 'retry', 21, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (11, 'default', 0, 'app_0_2_0.tasks.sleeping', 'default', '{"args":["sleeping"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:13.079335+00', '2027-01-09 09:12:17.205205+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (12, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["receiving"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:13.081729+00', '2058-09-17 10:57:57.205254+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (26, 'default', 0, 'app_0_3_0.tasks.retried_step', 'default', '{"args":["retried step"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:13.216255+00', '2027-01-09 09:12:17.205254+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (27, 'default', 0, 'app_0_3_0.tasks.impatient', 'default', '{"args":["impatient"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:13.218229+00', '2027-01-09 09:12:17.17989+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (42, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in south"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"south","django_tenants":"south"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:15.037574+00', '2058-09-17 10:57:57.205254+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (101, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.72278+00', '2027-01-09 09:16:27.7222+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (102, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["not due"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.727716+00', '2027-02-08 09:11:27.727079+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (109, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced"],"kwargs":{"revision":1},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:38b4a64fe8c39ce4796afedfcc53fa66", "name": "", "wait": 60.0}}]', '2027-01-09 09:11:27.745698+00', '2027-01-09 09:12:27.745698+00', 'debounced', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (110, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced"],"kwargs":{"revision":2},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:38b4a64fe8c39ce4796afedfcc53fa66", "name": "", "wait": 60.0}}]', '2027-01-09 09:11:27.747122+00', '2027-01-09 09:12:27.747122+00', 'debounced', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (35, 'default', 0, 'app_0_4_0.tasks.logged', 'default', '{"args":["logged"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:17.035853+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_4_0/tasks.py\", line 17, in logged\n    fail_before_upgrade()\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:17.010008+00:00"}]', NULL, '2027-01-09 09:11:15.009992+00', '2027-01-09 09:12:17.218324+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (33, 'celery', 0, 'app_0_3_0.celery_app.retried', 'default', '{"options":{"max_attempts":4},"args":["celery retry"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.retried","id":"bf62f264-4975-4e82-aa15-021dc2c87b55","shadow":null,"eta":"2027-01-09T09:12:17.030119+00:00","expires":null,"group":null,"group_index":null,"retries":1,"timelimit":[null,null],"root_id":"bf62f264-4975-4e82-aa15-021dc2c87b55","parent_id":"bf62f264-4975-4e82-aa15-021dc2c87b55","argsrepr":"(''celery retry'',)","kwargsrepr":"{}","origin":"gen3675@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"bf62f264-4975-4e82-aa15-021dc2c87b55","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","origin":"gen3675@host","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"4da202cb-e2b1-4c2d-be8c-b17fca8d6835"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "celery.exceptions.Retry", "failed_at": "2027-01-09T09:11:17.05357+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 118, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 321, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 67, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_3_0/celery_app.py\", line 23, in retried\n    raise self.retry(countdown=60)\n          ~~~~~~~~~~^^^^^^^^^^^^^^\n  File \"site-packages/celery/app/task.py\", line 963, in retry\n    raise ret\ncelery.exceptions.Retry: Retry in 60s\n", "started_at": "2027-01-09T09:11:16.888614+00:00", "max_attempts": 4}]', '[["celery", "unbound-rules"], {}]', '2027-01-09 09:11:13.382755+00', '2027-01-09 09:12:17.198436+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (15, 'default', 0, 'app_0_2_0.tasks.second_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:17.190865+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_2_0/tasks.py\", line 65, in second_link\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:17.166743+00:00"}]', NULL, '2027-01-09 09:11:17.04905+00', '2027-01-09 09:12:17.245053+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (37, 'default', 0, 'app_0_5_0.tasks.backfill', 'default', '{"args":["backfill"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:17.182354+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 28, in backfill\n    return workflows.each(\"rows\", Row.objects.all(), fill, size=2)\n           ~~~~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/looping.py\", line 49, in each\n    loop.advance(step(step_name, work, atomic=atomic))\n                 ~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/run.py\", line 743, in wrapper\n    value = function(*args, **kwargs)\n  File \"django_pgbus/workflows/steps.py\", line 89, in step\n    stored = _run_atomic(run, name, func) if atomic else _store(run, name, func())\n                                                                           ~~~~^^\n  File \"django_pgbus/workflows/looping.py\", line 141, in _run_chunk\n    result = self.func(rows)\n  File \"app_0_5_0/tasks.py\", line 26, in fill\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:17.023959+00:00"}]', NULL, '2027-01-09 09:11:15.026158+00', '2027-01-09 09:12:17.245053+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (111, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced again"],"kwargs":{"revision":1},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["debounce"], {"debounce": {"key": "pgbus-debounce:0672860c3a8042eeba12c1c005607689", "name": "", "wait": 60.0}}]', '2027-01-09 09:11:27.74873+00', '2027-01-09 09:12:27.74873+00', 'debounced', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (125, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery countdown"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"c9da4f39-9d9d-49fa-a22c-09f6e4e84041","shadow":null,"eta":"2027-01-09T09:16:27.818801+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"c9da4f39-9d9d-49fa-a22c-09f6e4e84041","parent_id":null,"argsrepr":"[''celery countdown'']","kwargsrepr":"{}","origin":"gen3675@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"c9da4f39-9d9d-49fa-a22c-09f6e4e84041","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"5f59044b-8367-4af0-8f01-697736f8fb32"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 09:11:27.820463+00', '2027-01-09 09:16:27.818801+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (47, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["retries without a slot"],"kwargs":{"fails":"before"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:17.12636+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 41, in charge\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:17.116947+00:00"}]', '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-09 09:11:15.049301+00', '2027-01-09 09:16:17.245053+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (49, 'default', 0, 'app_0_6_0.tasks.logs_privately', 'default', '{"args":["logged privately"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:17.136286+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 59, in logs_privately\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:17.135512+00:00"}]', NULL, '2027-01-09 09:11:15.053984+00', '2027-01-09 09:12:17.245053+00', 'retry', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (72, '@events', 0, 'supplier', 'default', '{"payload":{"shop":"ann"},"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:17.18126+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_12_0/handlers.py\", line 16, in supply\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:17.175744+00:00"}]', '[["handler-limit", "shares"], {"limit": {"key": "warehouse", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 09:11:15.108349+00', '2027-01-09 09:16:17.245053+00', 'retry', NULL, '01a2f9b7-63a4-738c-8030-479752b26d72', 'stock.ordered', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (13, 'default', 0, 'app_0_2_0.tasks.gathering', 'default', '{"args":["gathering"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:13.083367+00', '2027-01-09 10:11:17.260027+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (24, 'default', 0, 'app_0_3_0.tasks.compensated', 'default', '{"args":["compensated"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:13.213039+00', '2058-09-17 10:57:57.260027+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (25, 'default', 0, 'app_0_3_0.tasks.concurrent_waits', 'default', '{"args":["concurrent waits"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:13.214584+00', '2027-01-09 09:12:17.206098+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (41, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in north"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:15.035702+00', '2058-09-17 10:57:57.260027+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (76, 'default', 0, 'app_0_3_0.tasks.waits_forever', 'default', '{"options":{"creator":27},"args":[],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:17.069798+00', '2058-09-17 10:57:57.260027+00', 'snoozed', 75, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (77, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series",2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:17.191244+00', '2027-02-08 09:11:17.260007+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (80, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"options":{"creator":13},"args":["child snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:17.130297+00', '2027-01-09 09:12:17.260027+00', 'snoozed', 78, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (84, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series",0],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:17.301513+00', '2027-02-08 09:11:17.313457+00', 'snoozed', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (97, 'celery', 100, 'django_pgbus.contrib.celery.running.call_errback', 'default', '{"options":{"sensitive":["packed"],"timeout":null,"max_attempts":5},"args": ["app_0_5_0.tasks.errback", ["W1tbInJlcXVlc3QiLCB7ImxhbmciOiAicHkiLCAidGFzayI6ICJhcHBfMF81XzAudGFza3MuZmFpbGluZyIsICJpZCI6ICI2YjQ5NTQ3My1lMGM0LTQ4ODItOGU0Ny03YmMzZmI1NWU5ZDkiLCAic2hhZG93IjogbnVsbCwgImV0YSI6IG51bGwsICJleHBpcmVzIjogbnVsbCwgImdyb3VwIjogbnVsbCwgImdyb3VwX2luZGV4IjogbnVsbCwgInJldHJpZXMiOiAwLCAidGltZWxpbWl0IjogW251bGwsIG51bGxdLCAicm9vdF9pZCI6ICI2YjQ5NTQ3My1lMGM0LTQ4ODItOGU0Ny03YmMzZmI1NWU5ZDkiLCAicGFyZW50X2lkIjogbnVsbCwgImFyZ3NyZXByIjogIlsnYmFja2VkIHVwJ10iLCAia3dhcmdzcmVwciI6ICJ7fSIsICJvcmlnaW4iOiAiZ2VuMzY3NUB2bSIsICJpZ25vcmVfcmVzdWx0IjogZmFsc2UsICJyZXBsYWNlZF90YXNrX25lc3RpbmciOiAwLCAic3RhbXBlZF9oZWFkZXJzIjogbnVsbCwgInN0YW1wcyI6IHt9LCAicHJvcGVydGllcyI6IHsiY29ycmVsYXRpb25faWQiOiAiNmI0OTU0NzMtZTBjNC00ODgyLThlNDctN2JjM2ZiNTVlOWQ5IiwgInJlcGx5X3RvIjogIjE5YTdmYmU5LWM3ODItM2ZhZC05ZTgyLTkyZjRiZjZhNjUyNyIsICJkZWxpdmVyeV9tb2RlIjogMiwgImRlbGl2ZXJ5X2luZm8iOiB7ImV4Y2hhbmdlIjogIiIsICJyb3V0aW5nX2tleSI6ICJjZWxlcnkifSwgInByaW9yaXR5IjogMCwgImJvZHlfZW5jb2RpbmciOiBudWxsLCAiZGVsaXZlcnlfdGFnIjogIjAxNTZmZmI0LTFmMjEtNDRkMi1iZDkyLTdhNGViMTQwOGY1MCJ9LCAicmVwbHlfdG8iOiAiMTlhN2ZiZTktYzc4Mi0zZmFkLTllODItOTJmNGJmNmE2NTI3IiwgImNvcnJlbGF0aW9uX2lkIjogIjZiNDk1NDczLWUwYzQtNDg4Mi04ZTQ3LTdiYzNmYjU1ZTlkOSIsICJob3N0bmFtZSI6ICJjZWxlcnlAb2xkIiwgImRlbGl2ZXJ5X2luZm8iOiB7ImV4Y2hhbmdlIjogIiIsICJyb3V0aW5nX2tleSI6ICJjZWxlcnkiLCAicHJpb3JpdHkiOiAwLCAicmVkZWxpdmVyZWQiOiBmYWxzZX0sICJhcmdzIjogWyJiYWNrZWQgdXAiXSwgImt3YXJncyI6IHt9LCAiY2FsbGJhY2tzIjogbnVsbCwgImVycmJhY2tzIjogW3sidGFzayI6ICJhcHBfMF81XzAudGFza3MuZXJyYmFjayIsICJhcmdzIjogW10sICJrd2FyZ3MiOiB7fSwgIm9wdGlvbnMiOiB7fSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hhaW4iOiBudWxsLCAiY2hvcmQiOiBudWxsLCAiaXNfZWFnZXIiOiBmYWxzZSwgImNhbGxlZF9kaXJlY3RseSI6IGZhbHNlLCAidGltZV9saW1pdCI6IG51bGwsICJzb2Z0X3RpbWVfbGltaXQiOiBudWxsLCAiaGVhZGVycyI6IG51bGx9XSwgWyJlcnJvciIsIHsiZXhjX3R5cGUiOiAiVmFsdWVFcnJvciIsICJleGNfbWVzc2FnZSI6IFsiYmFja2VkIHVwIl0sICJleGNfbW9kdWxlIjogImJ1aWx0aW5zIn1dLCBbInZhbHVlIiwgIlRyYWNlYmFjayAobW9zdCByZWNlbnQgY2FsbCBsYXN0KTpcbiAgRmlsZSBcIi93b3JrL21haW4vLnZlbnYtY2ktMy4xNC9saWIvcHl0aG9uMy4xNC9zaXRlLXBhY2thZ2VzL2NlbGVyeS9hcHAvdHJhY2UucHlcIiwgbGluZSA1NjQsIGluIHRyYWNlX3Rhc2tcbiAgICBSID0gcmV0dmFsID0gZnVuKCphcmdzLCAqKmt3YXJncylcbiAgICAgICAgICAgICAgICAgfn5+Xl5eXl5eXl5eXl5eXl5eXl5cbiAgRmlsZSBcIi90bXAvdG1wLkhTRjZESkp5blcvZGphbmdvX3BnYnVzL2NvbnRyaWIvY2VsZXJ5L2VycmJhY2tzLnB5XCIsIGxpbmUgMTE4LCBpbiA8bGFtYmRhPlxuICAgIGxhbWJkYSBzZWxmLCAvLCAqYXJncywgKiprd2FyZ3M6IGFyb3VuZChzZWxmLCBwYXJ0aWFsKG1ldGhvZCwgc2VsZiksICphcmdzLCAqKmt3YXJncylcbiAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICB+fn5+fn5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXG4gIEZpbGUgXCIvdG1wL3RtcC5IU0Y2REpKeW5XL2RqYW5nb19wZ2J1cy9jb250cmliL2NlbGVyeS9lbmRpbmcucHlcIiwgbGluZSAzMjEsIGluIF9jYWxsX2luX3J1blxuICAgIHJldHVybiBlbmRpbmcuY2FsbCh0YXNrLCBwYXJ0aWFsKGZ1bmN0aW9uLCAqYXJncywgKiprd2FyZ3MpKSBpZiBlbmRpbmcgZWxzZSBmdW5jdGlvbigqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgIH5+fn5+fn5+fn5+Xl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXG4gIEZpbGUgXCIvdG1wL3RtcC5IU0Y2REpKeW5XL2RqYW5nb19wZ2J1cy9jb250cmliL2NlbGVyeS9lbmRpbmcucHlcIiwgbGluZSA2NywgaW4gY2FsbFxuICAgIHZhbHVlID0gZnVuY3Rpb24oKVxuICBGaWxlIFwiL3dvcmsvbWFpbi8udmVudi1jaS0zLjE0L2xpYi9weXRob24zLjE0L3NpdGUtcGFja2FnZXMvY2VsZXJ5L2FwcC90cmFjZS5weVwiLCBsaW5lIDg4MywgaW4gX19wcm90ZWN0ZWRfY2FsbF9fXG4gICAgcmV0dXJuIHNlbGYucnVuKCphcmdzLCAqKmt3YXJncylcbiAgICAgICAgICAgfn5+fn5+fn5eXl5eXl5eXl5eXl5eXl5eXlxuICBGaWxlIFwiL3dvcmsvbWFpbi90ZXN0cy9jb21wYXRpYmlsaXR5L3Byb2plY3QvYXBwXzBfNV8wL3Rhc2tzLnB5XCIsIGxpbmUgNDMsIGluIGZhaWxpbmdcbiAgICByYWlzZSBWYWx1ZUVycm9yKG5hbWUpXG5WYWx1ZUVycm9yOiBiYWNrZWQgdXBcbiJdXSwge31d", "application/json", "utf-8"]], "kwargs": {},"context":{"language": "en-us", "timezone": "America/Chicago"}}', 0, 0, NULL, '[["celery-errbacks"], {}]', '2027-01-09 09:11:19.57116+00', '2027-01-09 09:11:33.147368+00', 'scheduled', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (69, 'default', 0, 'app_0_12_0.tasks.scan', 'default', '{"args":["released retry"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "4ecad190-4b7a-4fcc-83d6-bbdfdfccdffd", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-09T09:11:17.157782+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_12_0/tasks.py\", line 28, in scan\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-09T09:11:17.155752+00:00"}]', '{"limit": {"key": "scanner", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:15.101635+00', '2027-01-09 09:16:17.245053+00', 'retry', NULL, NULL, NULL, NULL, NULL, 'scanner', '2027-01-09 09:11:29.154737+00');
INSERT INTO public.pgbus_election VALUES ('dispatcher', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', '2027-01-09 09:11:33.339055+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-handled', '2027-01-09 09:11:13.20953+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-ready', '2027-01-09 09:11:27.785508+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-refused', '2027-01-09 09:11:27.789096+00');
INSERT INTO public.pgbus_inboxes VALUES ('default', 'bee6aa45-2d1f-44f3-9151-f038db2248da', '2027-01-09 09:11:19.82354+00', '2027-01-09 09:11:19.823231+00', NULL, '', NULL, 0, 0, 0, 0, 0, NULL, '{"bytes": 0, "max_age": 604800.0, "pending": 0, "is_ahead": null, "messages": 0, "replicas": 3, "max_bytes": null, "is_waiting": null, "is_volatile": false, "max_payload": 1048576, "discards_old": true, "last_fetched": "", "max_messages": null, "last_sequence": 0, "read_sequence": null, "dropped_unread": 0, "first_sequence": 0, "last_broker_id": "", "unacknowledged": 0, "first_stored_at": null, "duplicate_window": 120.0, "acknowledged_floor": 0, "needs_subscription": false, "max_messages_per_subject": null}');
INSERT INTO public.pgbus_job_logs VALUES (35, 1, 1, '2027-01-09 09:11:17.033Z WARNING app_0_4_0.tasks: Zoë signs in with ********.', 0, '', '2027-01-09 09:11:17.155226+00', '2027-01-09 10:11:17.155226+00');
INSERT INTO public.pgbus_job_logs VALUES (49, 1, 1, '', 0, '[Some lines were not stored, because they went only to a log handler that may redact them (PrivateHandler). Look for them in the project''s own log.]', '2027-01-09 09:11:17.23871+00', '2027-01-09 10:11:17.23871+00');
INSERT INTO public.pgbus_levels VALUES ('default', 0, false, '2027-01-09 09:11:12.639851+00');
INSERT INTO public.pgbus_levels VALUES ('@events', 0, false, '2027-01-09 09:11:12.811335+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 0, false, '2027-01-09 09:11:13.385637+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 100, false, '2027-01-09 09:11:19.595104+00');
INSERT INTO public.pgbus_levels VALUES ('mail', 10, false, '2027-01-09 09:11:27.713466+00');
INSERT INTO public.pgbus_limit_overrides VALUES (1, 'semaphore', 'resumed key', '', 0, NULL, '2027-01-09 09:11:27.799838+00');
INSERT INTO public.pgbus_limit_overrides VALUES (2, 'semaphore', 'paused key', '', 0, NULL, '2027-01-09 09:11:27.80546+00');
INSERT INTO public.pgbus_messages VALUES (85, 'default', 0, 'upgrade_app.tasks.interrupted', 'default', '{"args":["running"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:17.592688+00', 68, false, true, false, '2027-01-09 09:11:33.334126+00', '2027-01-09 09:11:17.592688+00', '2027-01-09 09:11:19.408264+00', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', NULL, NULL, NULL, false, '{"since": "2027-01-09T09:11:27.342836+00:00", "frames": [{"file": "upgrade_app/tasks.py", "line": 34, "function": "interrupted", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799485879.408264}');
INSERT INTO public.pgbus_messages VALUES (86, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["slot holder"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:17.5958+00', 69, false, true, false, '2027-01-09 09:11:33.334126+00', '2027-01-09 09:11:17.5958+00', '2027-01-09 09:11:19.408264+00', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', NULL, NULL, NULL, false, '{"since": "2027-01-09T09:11:27.342836+00:00", "frames": [{"file": "upgrade_app/tasks.py", "line": 45, "function": "limited", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799485879.408264}');
INSERT INTO public.pgbus_messages VALUES (87, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":2},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-09 09:11:17.598556+00', 70, false, true, false, '2027-01-09 09:11:33.334126+00', '2027-01-09 09:11:17.598556+00', '2027-01-09 09:11:19.408264+00', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', NULL, '00000000-0000-0000-0000-000000000002', 'orders.interrupted', false, '{"since": "2027-01-09T09:11:27.342836+00:00", "frames": [{"file": "upgrade_app/handlers.py", "line": 10, "function": "on_order", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799485879.408264}');
INSERT INTO public.pgbus_messages VALUES (89, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replaced"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 09:11:17.605096+00', 72, false, true, true, '2027-01-09 09:11:33.334126+00', '2027-01-09 09:11:17.605096+00', '2027-01-09 09:11:19.408264+00', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', NULL, NULL, NULL, false, '{"since": "2027-01-09T09:11:27.342836+00:00", "frames": [{"file": "app_0_4_0/tasks.py", "line": 31, "function": "replaced", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799485879.408264}');
INSERT INTO public.pgbus_messages VALUES (88, 'default', 0, 'app_0_4_0.tasks.in_child', 'default', '{"args":["in a child"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-09 09:11:17.602661+00', 71, false, true, false, '2027-01-09 09:11:33.334126+00', '2027-01-09 09:11:17.602661+00', '2027-01-09 09:11:19.408264+00', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', NULL, NULL, NULL, false, '{"since": "2027-01-09T09:11:27.342836+00:00", "frames": [], "claimed_at": 1799485879.408264}');
INSERT INTO public.pgbus_messages VALUES (91, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["refreshing"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-09 09:11:17.613011+00', 74, false, true, false, '2027-01-09 09:11:33.334126+00', '2027-01-09 09:11:17.613011+00', '2027-01-09 09:11:19.408264+00', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', NULL, NULL, NULL, false, '{"since": "2027-01-09T09:11:27.342836+00:00", "frames": [{"file": "app_0_6_0/tasks.py", "line": 32, "function": "refresh", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799485879.408264}');
INSERT INTO public.pgbus_messages VALUES (94, '@events', 0, 'mailer', 'default', '{"options":{"rerun":{"original":57,"at":1799485877.925865,"first":57}},"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["event-rerun"], {"idempotent": true}]', '2027-01-09 09:11:15.072065+00', 77, false, true, false, '2027-01-09 09:11:33.334126+00', '2027-01-09 09:11:17.95614+00', '2027-01-09 09:11:19.408264+00', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', false, '{"since": "2027-01-09T09:11:27.342836+00:00", "frames": [{"file": "app_0_9_0/handlers.py", "line": 13, "function": "mail", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799485879.408264}');
INSERT INTO public.pgbus_messages VALUES (99, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["ready"],"kwargs":{"value":["Zoë",1,null]},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.688798+00', 82, false, false, false, NULL, '2027-01-09 09:11:27.688798+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (100, 'mail', 10, 'upgrade_app.tasks.echo', 'default', '{"args":["ready with priority"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.707127+00', 83, false, false, false, NULL, '2027-01-09 09:11:27.707127+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (103, 'default', 0, 'upgrade_app.tasks.unique', 'default', '{"args":["unique"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "unique", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 09:11:27.729579+00', 84, false, false, false, NULL, '2027-01-09 09:11:27.729579+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (96, 'default', 0, 'app_0_12_0.tasks.preview', 'default', '{"args":["preview 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "preview", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}', '2027-01-09 09:11:17.978086+00', 79, false, true, false, '2027-01-09 09:11:33.334126+00', '2027-01-09 09:11:17.978086+00', '2027-01-09 09:11:19.408264+00', 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', NULL, NULL, NULL, false, '{"since": "2027-01-09T09:11:27.342836+00:00", "frames": [{"file": "app_0_12_0/tasks.py", "line": 40, "function": "preview", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799485879.408264}');
INSERT INTO public.pgbus_messages VALUES (106, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-09 09:11:27.737013+00', 85, false, false, false, NULL, '2027-01-09 09:11:27.737013+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', false, NULL);
INSERT INTO public.pgbus_messages VALUES (107, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":3},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-09 09:11:27.738532+00', 86, false, false, false, NULL, '2027-01-09 09:11:27.738532+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000003', 'orders.ready', false, NULL);
INSERT INTO public.pgbus_messages VALUES (108, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["sent early"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.744144+00', 87, false, false, false, NULL, '2027-01-09 09:11:27.744144+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (112, 'default', 0, 'app_0_2_0.tasks.secret', 'default', '{"args":["secret"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "hunter2-hunter2", "name": "********", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 09:11:27.750686+00', 88, false, false, false, NULL, '2027-01-09 09:11:27.750686+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (113, 'default', 0, 'app_0_2_0.tasks.always_fails', 'default', '{"options":{"max_attempts":1,"timeout":30.0},"args":["one attempt"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.752732+00', 89, false, false, false, NULL, '2027-01-09 09:11:27.752732+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (114, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"options":{"expires":1.0},"args":["expired"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.754555+00', 90, false, false, false, NULL, '2027-01-09 09:11:27.754555+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (115, 'default', 0, 'app_0_2_0.tasks.typed', 'default', '{"args":["typed"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.756088+00', 91, false, false, false, NULL, '2027-01-09 09:11:27.756088+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (116, 'default', 0, 'app_0_2_0.tasks.in_context', 'default', '{"args":["in context"],"kwargs":{},"context":{"language":"de","timezone":"Asia/Tokyo","app_0_2_0.middleware.TenantMiddleware":"acme","django_tenants":"acme"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.762503+00', 92, false, false, false, NULL, '2027-01-09 09:11:27.762503+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (118, 'default', 0, 'django_pgbus.tasks.batching.hooks.hooks_not_completed', 'default', '{"args":[117],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.766033+00', 93, false, false, false, NULL, '2027-01-09 09:11:27.768424+00', NULL, NULL, 117, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (119, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message ready"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.786492+00', 94, false, false, false, NULL, '2027-01-09 09:11:27.786492+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (123, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["behind the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}}]', '2027-01-09 09:11:27.809882+00', 95, false, false, false, NULL, '2027-01-09 09:11:27.809882+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (124, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"slot":"2027-01-09T09:11:27.815768+00:00","args":["manual run"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.816479+00', 96, false, false, false, NULL, '2027-01-09 09:11:27.816479+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (126, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery compressed"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"7c05adec-96cf-4b95-ad1f-9d43b0d9dced","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"7c05adec-96cf-4b95-ad1f-9d43b0d9dced","parent_id":null,"argsrepr":"[''celery compressed'']","kwargsrepr":"{}","origin":"gen3675@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{},"compression":"application/x-gzip"},"properties":{"correlation_id":"7c05adec-96cf-4b95-ad1f-9d43b0d9dced","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"2cce39c8-74c8-4f5d-9b3a-6fb37e196f0c"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 09:11:27.823388+00', 97, false, false, false, NULL, '2027-01-09 09:11:27.823388+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (127, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery revoked after the upgrade"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"known-id","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"known-id","parent_id":null,"argsrepr":"[''celery revoked after the upgrade'']","kwargsrepr":"{}","origin":"gen3675@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"known-id","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"5ef7b104-f76d-4284-b96c-619dc117cbb0"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 09:11:27.825699+00', 98, false, false, false, NULL, '2027-01-09 09:11:27.825699+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (128, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery link"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"bebdd88e-3c1a-465c-bc3c-d6e2de015f41","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"bebdd88e-3c1a-465c-bc3c-d6e2de015f41","parent_id":null,"argsrepr":"(''celery link'',)","kwargsrepr":"{}","origin":"gen3675@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"bebdd88e-3c1a-465c-bc3c-d6e2de015f41","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"af19bd37-6447-4a50-bf0f-a42701a98f3c"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"app_0_3_0.celery_app.note","args":["2"],"kwargs":{},"options":{"task_id":"f66a00bc-d8da-4c17-a79c-67e9c39ba642","reply_to":"19a7fbe9-c782-3fad-9e82-92f4bf6a6527"},"subtask_type":null,"immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 09:11:27.828431+00', 99, false, false, false, NULL, '2027-01-09 09:11:27.828431+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (133, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["got the slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:27.863065+00', 101, false, false, false, NULL, '2027-01-09 09:11:27.879453+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (134, '@events', 0, 'invoicing', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.883903+00', 102, false, false, false, NULL, '2027-01-09 09:11:27.883903+00', NULL, NULL, NULL, '01a2f9b7-958b-761f-8d41-ae57eed0c18e', 'invoices.before', false, NULL);
INSERT INTO public.pgbus_messages VALUES (136, 'celery', 100, 'django_pgbus.contrib.celery.running.report_ends', 'default', '{"options":{"sensitive":["*"]},"args":[135, false, "{\"task\" : \"app_0_3_0.celery_app.note\", \"state\" : \"discarded\", \"note\" : \"\", \"delivery\" : 0, \"payload\" : \"{\\\"args\\\":[\\\"celery unreported\\\"],\\\"kwargs\\\":{},\\\"celery\\\":{\\\"content-encoding\\\":\\\"utf-8\\\",\\\"content-type\\\":\\\"application/json\\\",\\\"headers\\\":{\\\"lang\\\":\\\"py\\\",\\\"task\\\":\\\"app_0_3_0.celery_app.note\\\",\\\"id\\\":\\\"f1cea231-39a9-48c5-aa8a-dc3796adbd8a\\\",\\\"shadow\\\":null,\\\"eta\\\":null,\\\"expires\\\":null,\\\"group\\\":null,\\\"group_index\\\":null,\\\"retries\\\":0,\\\"timelimit\\\":[null,null],\\\"root_id\\\":\\\"f1cea231-39a9-48c5-aa8a-dc3796adbd8a\\\",\\\"parent_id\\\":null,\\\"argsrepr\\\":\\\"(''celery unreported'',)\\\",\\\"kwargsrepr\\\":\\\"{}\\\",\\\"origin\\\":\\\"gen3675@host\\\",\\\"ignore_result\\\":false,\\\"replaced_task_nesting\\\":0,\\\"stamped_headers\\\":null,\\\"stamps\\\":{}},\\\"properties\\\":{\\\"correlation_id\\\":\\\"f1cea231-39a9-48c5-aa8a-dc3796adbd8a\\\",\\\"reply_to\\\":\\\"19a7fbe9-c782-3fad-9e82-92f4bf6a6527\\\",\\\"delivery_mode\\\":2,\\\"delivery_info\\\":{\\\"exchange\\\":\\\"\\\",\\\"routing_key\\\":\\\"celery\\\"},\\\"priority\\\":0,\\\"body_encoding\\\":null,\\\"delivery_tag\\\":\\\"5aa44a78-186a-46c7-82f0-0e2819f7de12\\\"},\\\"embed\\\":{\\\"callbacks\\\":null,\\\"errbacks\\\":null,\\\"chain\\\":null,\\\"chord\\\":null}},\\\"context\\\":{\\\"language\\\":\\\"en-us\\\",\\\"timezone\\\":\\\"America/Chicago\\\"}}\", \"errors\" : null, \"result\" : null}"],"kwargs":{}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-09 09:11:27.902741+00', 104, false, false, false, NULL, '2027-01-09 09:11:27.902741+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (137, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["will fail"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-09 09:11:27.906969+00', 105, false, false, false, NULL, '2027-01-09 09:11:27.906969+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (138, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"options":{"expires":1.0},"args":["will expire"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-09 09:11:27.909168+00', 106, false, false, false, NULL, '2027-01-09 09:11:27.909168+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (140, 'default', 0, 'app_0_5_0.tasks.report', 'default', '{"args":["report"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"unique": {"key": "north:report", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "north"}}', '2027-01-09 09:11:27.912437+00', 108, false, false, false, NULL, '2027-01-09 09:11:27.912437+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (141, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":139,"path":"app_0_5_0.tasks.followed","reason":"cancelled","exception":"django_pgbus.exceptions.JobCancelled","traceback":"The job was cancelled."}},"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:27.927654+00', 109, false, false, false, NULL, '2027-01-09 09:11:27.927654+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (142, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will release its slot"],"kwargs":{"fails":"always"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-09 09:11:27.930983+00', 110, false, false, false, NULL, '2027-01-09 09:11:27.930983+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (144, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"billing:Zoë-60","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-09 09:11:27.936193+00', 111, false, false, false, NULL, '2027-01-09 09:11:27.936193+00', NULL, NULL, NULL, 'd868ec5a-98c5-5329-a37a-961ae82d0422', 'members.paid', false, NULL);
INSERT INTO public.pgbus_messages VALUES (52, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["has the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-09 09:11:15.061075+00', 112, false, false, false, NULL, '2027-01-09 09:11:27.95048+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (145, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:27.954617+00', 113, false, false, false, NULL, '2027-01-09 09:11:27.954617+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (54, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["woken long ago"],"kwargs":{"key":"overdue"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-09 09:11:15.065338+00', 114, false, false, false, NULL, '2027-01-09 09:11:27.978418+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (148, '@events', 0, 'mailer', 'default', '{"options":{"rerun":{"original":59,"at":1799485888.008635,"first":59}},"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["event-rerun"], {"idempotent": true}]', '2027-01-09 09:11:15.075962+00', 115, false, false, false, NULL, '2027-01-09 09:11:28.018487+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', false, NULL);
INSERT INTO public.pgbus_messages VALUES (151, 'default', 0, 'app_0_9_0.tasks.quote', 'default', '{"options":{"expires":300.0},"args":["quote 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "quote", "name": "", "strategy": "until_executed", "on_conflict": "reject", "tenant": "public"}}', '2027-01-09 09:11:29.134113+00', 117, false, false, false, NULL, '2027-01-09 09:11:29.134113+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (152, 'default', 0, 'app_0_10_0.tasks.print_label', 'default', '{"options":{"rerun":{"original":95,"at":1799485889.147788,"first":60}},"args":["label"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:29.150466+00', 118, false, false, false, NULL, '2027-01-09 09:11:29.150466+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (70, 'default', 0, 'app_0_12_0.tasks.scan', 'default', '{"args":["ahead of the retry"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "scanner", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:15.103888+00', 119, false, false, false, NULL, '2027-01-09 09:11:29.159672+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (153, '@events', 0, 'labeller', 'default', '{"payload":{"cents":100},"headers":{},"external_id":"product-12","context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"event_digest" : "5a43eb52868228bb4928070aa85c33bc"}', '2027-01-09 09:11:29.16251+00', 120, false, false, false, NULL, '2027-01-09 09:11:29.16251+00', NULL, NULL, NULL, '50cc288e-e0e3-59e3-afd4-895fb48e310c', 'prices.changed', false, NULL);
INSERT INTO public.pgbus_messages VALUES (154, '@events', 0, 'labeller', 'default', '{"payload":{"cents":200},"headers":{},"external_id":"product-12","context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"event_digest" : "0a9d76d7312f6457e8fa37c0014e6e92"}', '2027-01-09 09:11:29.163656+00', 121, false, false, false, NULL, '2027-01-09 09:11:29.163656+00', NULL, NULL, NULL, '50cc288e-e0e3-59e3-afd4-895fb48e310c', 'prices.changed', false, NULL);
INSERT INTO public.pgbus_messages VALUES (156, 'default', 0, 'app_0_12_0.tasks.sync', 'default', '{"args":["sync ann 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "vendor", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 09:11:29.168228+00', 123, false, false, false, NULL, '2027-01-09 09:11:29.184934+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (161, 'default', 0, 'app_0_12_0.tasks.export', 'default', '{"args":["export ann 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["shares"], {"limit": {"key": "exports", "name": "", "to": 2, "duration": 900.0, "on_conflict": "block", "on_retry": "release", "each": 1, "share": "49915e0d7d4b402e", "share_name": "ann"}}]', '2027-01-09 09:11:29.194856+00', 124, false, false, false, NULL, '2027-01-09 09:11:29.194856+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (162, 'default', 0, 'app_0_12_0.tasks.close_till', 'default', '{"args":["north''s first till"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"limit": {"key": "north:till", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-09 09:11:29.196779+00', 125, false, false, false, NULL, '2027-01-09 09:11:29.196779+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (164, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member in north"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, NULL, '2027-01-09 09:11:29.198494+00', 126, false, false, false, NULL, '2027-01-09 09:11:29.198494+00', NULL, NULL, 163, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000001', 'upgrade_app.handlers.on_order@public', 10, 1, '2027-01-09 09:11:16.716577+00', '2027-01-09 09:11:16.776014+00', NULL, '2027-01-09 09:11:16.776014+00', 'orders.handled');
INSERT INTO public.pgbus_processed_events VALUES ('af678f0b-7814-5f24-b6e0-41b71e2dd885', 'app_0_5_0.handlers.on_member@north', 40, 1, '2027-01-09 09:11:16.688603+00', '2027-01-09 09:11:16.776014+00', NULL, '2027-01-09 09:11:16.776014+00', 'members.left');
INSERT INTO public.pgbus_processed_events VALUES ('c92f727d-4c47-5630-be83-d45c0e21b824', 'tracker@public', 65, 1, '2027-01-09 09:11:16.688603+00', '2027-01-09 09:11:16.776014+00', NULL, '2027-01-09 09:11:16.776014+00', 'parcels.packed');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000032', 'app_0_5_0.handlers.on_member@north', 39, 1, '2027-01-09 09:11:16.716577+00', '2027-01-09 09:11:16.786897+00', NULL, '2027-01-09 09:11:16.786897+00', 'members.joined');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'filer@public', 56, 1, '2027-01-09 09:11:16.688603+00', '2027-01-09 09:11:16.786897+00', NULL, '2027-01-09 09:11:16.786897+00', 'notices.interrupted');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000386', 'filer@public', 58, 1, '2027-01-09 09:11:16.688603+00', '2027-01-09 09:11:16.786897+00', NULL, '2027-01-09 09:11:16.786897+00', 'notices.ready');
INSERT INTO public.pgbus_processed_events VALUES ('50cc288e-e0e3-59e3-afd4-895fb48e310c', 'labeller@=5a43eb52868228bb4928070aa85c33bc@public', 71, 1, '2027-01-09 09:11:16.688603+00', '2027-01-09 09:11:16.786897+00', NULL, '2027-01-09 09:11:16.786897+00', 'prices.changed');
INSERT INTO public.pgbus_processed_events VALUES ('c92f727d-4c47-5630-be83-d45c0e21b824', 'tracker@public@#parcels.sent', 66, 1, '2027-01-09 09:11:16.785049+00', '2027-01-09 09:11:16.880726+00', NULL, '2027-01-09 09:11:16.880726+00', 'parcels.sent');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'mailer@public', 57, 1, '2027-01-09 09:11:16.688603+00', '2027-01-09 09:11:17.954863+00', NULL, '2027-01-09 09:11:17.954863+00', 'notices.interrupted');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000002', 'upgrade_app.handlers.on_order@public', 87, 1, '2027-01-09 09:11:19.475694+00', '2027-01-09 09:11:27.336513+00', '2027-01-09 09:11:33.336513+00', NULL, NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'mailer#rerun@public', 94, 1, '2027-01-09 09:11:19.475694+00', '2027-01-09 09:11:27.336513+00', '2027-01-09 09:11:33.336513+00', NULL, NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000386', 'mailer@public', 59, 1, '2027-01-09 09:11:16.688603+00', '2027-01-09 09:11:28.016834+00', NULL, '2027-01-09 09:11:28.016834+00', 'notices.ready');
INSERT INTO public.pgbus_progress VALUES (14, 1, 1, 2, 'half', '2027-01-09 09:11:16.974687+00', '2027-01-16 10:11:16.974687+00');
INSERT INTO public.pgbus_progress VALUES (37, 1, 2, 5, 'rows', '2027-01-09 09:11:17.2342+00', '2027-01-16 10:11:17.2342+00');
INSERT INTO public.pgbus_rate_limits VALUES ('carrier', '', 1, 300, 1, '2027-01-09 09:16:17.893984+00', '2027-01-09 09:16:17.693984+00', '[]');
INSERT INTO public.pgbus_releases VALUES ('e7025e95c6b1ede04996e4b39a6d5f78', 'f575b027ca80f565a1731d29b73ed8e5', '["app_0_10_0", "app_0_11_0", "app_0_12_0", "app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"limit": {"to": 2, "key": true, "each": 1, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "bookings/reception": ["app_0_11_0.streams", {"keyed": true, "routes": false, "handler": "app_0_11_0.streams.book"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()", "sensitive": ["masked_call", "masked_context"]}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "tracker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.track", "queue": "@events", "patterns": ["parcels.#"], "priority": 0, "idempotent": true}, "", []], "labeller": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.relabel", "queue": "@events", "patterns": ["prices.changed"], "priority": 0, "idempotent": false}, "", []], "supplier": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.supply", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.ordered"], "priority": 0, "idempotent": false}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "stocktaker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.count", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.counted"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "middleware": {"language": ["", {}, "", []], "timezone": ["", {}, "", []], "django_tenants": ["", {}, "", []], "app_0_2_0.middleware.TenantMiddleware": ["", {}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_10_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_11_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_12_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}, "stream without retention": {"ledger": ["", {}, "", []], "changes": ["", {}, "", []], "payouts": ["", {}, "", []], "refunds": ["", {}, "", []], "bookings": ["", {}, "", []], "transfers": ["", {}, "", []]}}', '2027-01-09 09:11:14.456641+00', '2027-01-09 09:11:14.456641+00', '2027-01-09 09:11:14.456641+00', NULL, NULL);
INSERT INTO public.pgbus_releases VALUES ('1f9f7e230632b73f522e48f1012e16bb', 'e3a820772cfdd3f4304a2cd522acf853', '["app_0_10_0", "app_0_11_0", "app_0_12_0", "app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"limit": {"to": 2, "key": true, "each": 1, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "bookings/reception": ["app_0_11_0.streams", {"keyed": true, "routes": false, "handler": "app_0_11_0.streams.book"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()", "sensitive": ["masked_call", "masked_context"]}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "tracker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.track", "queue": "@events", "patterns": ["parcels.#"], "priority": 0, "idempotent": true}, "", []], "labeller": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.relabel", "queue": "@events", "patterns": ["prices.changed"], "priority": 0, "idempotent": false}, "", []], "supplier": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.supply", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.ordered"], "priority": 0, "idempotent": false}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "stocktaker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.count", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.counted"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "middleware": {"language": ["", {}, "", []], "timezone": ["", {}, "", []], "django_tenants": ["", {}, "", []], "app_0_2_0.middleware.TenantMiddleware": ["", {}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_10_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_11_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_12_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}, "stream without retention": {"ledger": ["", {}, "", []], "changes": ["", {}, "", []], "payouts": ["", {}, "", []], "refunds": ["", {}, "", []], "bookings": ["", {}, "", []], "transfers": ["", {}, "", []]}}', '2027-01-09 09:11:12.030497+00', '2027-01-09 09:11:14.965984+00', '2027-01-09 09:11:14.965984+00', NULL, NULL);
INSERT INTO public.pgbus_releases VALUES ('4177d7eca575633341f9eff6b7998602', 'f575b027ca80f565a1731d29b73ed8e5', '["app_0_10_0", "app_0_11_0", "app_0_12_0", "app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"limit": {"to": 2, "key": true, "each": 1, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "bookings/reception": ["app_0_11_0.streams", {"keyed": true, "routes": false, "handler": "app_0_11_0.streams.book"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()", "sensitive": ["masked_call", "masked_context"]}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "tracker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.track", "queue": "@events", "patterns": ["parcels.#"], "priority": 0, "idempotent": true}, "", []], "labeller": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.relabel", "queue": "@events", "patterns": ["prices.changed"], "priority": 0, "idempotent": false}, "", []], "supplier": ["app_0_12_0.handlers", {"path": "app_0_12_0.handlers.supply", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.ordered"], "priority": 0, "idempotent": false}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "stocktaker": ["app_0_11_0.handlers", {"path": "app_0_11_0.handlers.count", "limit": {"to": 1, "key": "", "name": "", "duration": 900.0, "on_conflict": "block"}, "queue": "@events", "patterns": ["stock.counted"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"celery.map": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.chain": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord": ["", {"context": false, "parameters": [["header", 1, true], ["body", 1, true], ["partial_args", 1, false], ["interval", 1, false], ["countdown", 1, false], ["max_retries", 1, false], ["eager", 1, false], ["kwargs", 4, true]]}, "", []], "celery.group": ["", {"context": false, "parameters": [["tasks", 1, true], ["result", 1, true], ["group_id", 1, true], ["partial_args", 1, true], ["add_to_parent", 1, false]]}, "", []], "celery.chunks": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true], ["n", 1, true]]}, "", []], "celery.starmap": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.accumulate": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord_unlock": ["", {"context": false, "parameters": [["group_id", 1, true], ["callback", 1, true], ["interval", 1, false], ["max_retries", 1, false], ["result", 1, false], ["Result", 1, false], ["GroupResult", 1, false], ["result_from_tuple", 1, false], ["kwargs", 4, true]]}, "", []], "app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_11_0.tasks.post": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.scan": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.sync": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "celery.backend_cleanup": ["", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_12_0.tasks.export": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.errback": ["", {"context": false, "parameters": [["request", 1, true], ["error", 1, true], ["traceback", 1, true]]}, "", []], "app_0_5_0.tasks.failing": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.preview": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.note": ["", {"context": false, "parameters": [["words", 2, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.celery_app.holds": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_11_0.tasks.save_draft": ["app_0_11_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_12_0.tasks.close_till": ["app_0_12_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.retried": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.holds_late": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["id", 1, true], ["terminated", 1, true], ["copied", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["name", 1, true], ["packed", 1, true]]}, "", []]}, "middleware": {"language": ["", {}, "", []], "timezone": ["", {}, "", []], "django_tenants": ["", {}, "", []], "app_0_2_0.middleware.TenantMiddleware": ["", {}, "", []]}, "Celery task": {"celery.map": ["", {}, "", []], "celery.chain": ["", {}, "", []], "celery.chord": ["", {}, "", []], "celery.group": ["", {}, "", []], "celery.chunks": ["", {}, "", []], "celery.starmap": ["", {}, "", []], "celery.accumulate": ["", {}, "", []], "celery.chord_unlock": ["", {}, "", []], "celery.backend_cleanup": ["", {}, "", []], "app_0_5_0.tasks.errback": ["", {}, "", []], "app_0_5_0.tasks.failing": ["", {}, "", []], "app_0_3_0.celery_app.note": ["", {}, "", []], "app_0_3_0.celery_app.holds": ["", {}, "", []], "app_0_3_0.celery_app.retried": ["", {}, "", []], "app_0_3_0.celery_app.holds_late": ["", {}, "", []]}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_10_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_11_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_12_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []], "django_pgbus.contrib.celery.running": ["", {"queues": ["default"]}, "", []]}, "stream without retention": {"ledger": ["", {}, "", []], "changes": ["", {}, "", []], "payouts": ["", {}, "", []], "refunds": ["", {}, "", []], "bookings": ["", {}, "", []], "transfers": ["", {}, "", []]}}', '2027-01-09 09:11:14.456641+00', '2027-01-09 09:11:14.456641+00', NULL, '2027-01-09 09:11:19.715472+00', '{"ca33a183-f4bd-4c10-adc7-3ae8a55ebfa6": "2027-01-09T09:11:35.201501+00:00"}');
INSERT INTO public.pgbus_run_counts VALUES (1, 'raw', '2027-01-09 09:11:17.462981+00', '@events', 'tracker', true, 2, 0, 0, 0, 0, 0, 0.028084105999994335, 3.3348148139999694, 0.026955348000001322, '{1,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,2,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000, 1000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (2, 'raw', '2027-01-09 09:11:17.462981+00', '@events', 'mailer', true, 2, 0, 0, 0, 0, 0, 0.07424622299998873, 3.299306303999913, 0.03735553399997116, '{0,0,0,2,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,2,0,0,0,0,0,0,0}', 2000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 2000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (3, 'raw', '2027-01-09 09:11:17.462981+00', '@events', 'app_0_5_0.handlers.on_member', true, 2, 0, 0, 0, 0, 0, 0.051620119999995495, 3.423588757999937, 0.03919503600002372, '{0,0,1,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,2,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (4, 'raw', '2027-01-09 09:11:17.462981+00', '@events', 'upgrade_app.handlers.on_order', true, 1, 0, 0, 0, 0, 0, 0.0016216670000517297, 3.9504237199999466, 0.0016216670000517297, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (5, 'raw', '2027-01-09 09:11:17.462981+00', '@events', 'labeller', true, 1, 0, 0, 0, 0, 0, 0.01243453900002578, 1.648309850999965, 0.01243453900002578, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (6, 'raw', '2027-01-09 09:11:17.462981+00', '@events', 'filer', true, 2, 0, 0, 0, 0, 0, 0.09177203999996664, 3.297506981999959, 0.05321023299995886, '{0,0,0,1,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,2,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 2000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (7, 'raw', '2027-01-09 09:11:17.462981+00', '@events', 'stocktaker', true, 0, 1, 0, 0, 0, 0, 0.00952876000002334, 1.648162699000011, 0.00952876000002334, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (8, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'upgrade_app.tasks.echo', false, 5, 0, 0, 0, 0, 0, 0.0391143420000617, 15.71641521999993, 0.014863259000037488, '{2,2,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,4,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 2000000000000002000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (9, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'upgrade_app.tasks.snoozed', false, 0, 0, 0, 2, 0, 0, 0.01711277300000802, 4.266660225999999, 0.015156858000011653, '{1,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (10, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'upgrade_app.tasks.retried', false, 0, 2, 0, 0, 0, 0, 0.0669168279999326, 7.898742600999981, 0.0449978619999456, '{0,0,1,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (11, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'upgrade_app.tasks.tried_once', false, 0, 0, 3, 0, 0, 0, 0.04123731000004227, 12.49247795499997, 0.02775174999999308, '{1,1,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,3,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 3000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (12, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_2_0.tasks.first_link', false, 1, 0, 0, 0, 0, 0, 0.0038483069999983854, 3.6963331950000224, 0.0038483069999983854, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (13, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_2_0.tasks.rate_limited', false, 1, 0, 0, 0, 0, 0, 0.001985148000017034, 0.04594633499999645, 0.001985148000017034, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (14, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', 1, 0);
INSERT INTO public.pgbus_run_counts VALUES (15, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_3_0.tasks.ordered', false, 0, 0, 1, 0, 0, 0, 0.004978416999961155, 3.738353538999945, 0.004978416999961155, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (16, 'raw', '2027-01-09 09:11:17.462981+00', 'celery', 'app_0_3_0.celery_app.note', false, 1, 0, 0, 0, 0, 0, 0.1425645499999746, 1.8451656780000008, 0.1425645499999746, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (17, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_2_0.tasks.sleeping', false, 0, 0, 0, 1, 0, 0, 0.14662833300002376, 3.799118308000004, 0.14662833300002376, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (18, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_4_0.tasks.logged', false, 0, 1, 0, 0, 0, 0, 0.02584519099997351, 1.999453931000005, 0.02584519099997351, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (19, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_3_0.tasks.behind_breaker', false, 0, 0, 0, 1, 0, 0, 0.08368868999997403, 3.732389442999988, 0.08368868999997403, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (20, 'raw', '2027-01-09 09:11:17.462981+00', 'celery', 'app_0_3_0.celery_app.retried', false, 0, 1, 0, 0, 0, 0, 0.16495636700000205, 3.4791377189999935, 0.16495636700000205, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (21, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_5_0.tasks.receiving', false, 0, 0, 0, 3, 0, 0, 0.19346097900000814, 6.104267103999973, 0.12028739400000177, '{0,0,0,2,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,3,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 3000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (22, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_5_0.tasks.followed', false, 0, 0, 1, 0, 0, 0, 0.0006149069999992207, 2.0261187219999783, 0.0006149069999992207, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (23, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_3_0.tasks.series', false, 1, 0, 0, 1, 0, 0, 0.1277448189999859, 3.7452311309999686, 0.12450307299997121, '{1,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,1,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (24, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_2_0.tasks.receiving', false, 0, 0, 0, 1, 0, 0, 0.20589649900000495, 3.798363077000033, 0.20589649900000495, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (25, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_3_0.tasks.retried_step', false, 0, 0, 0, 1, 0, 0, 0.16054687199999762, 3.7143245839999395, 0.16054687199999762, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (26, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_3_0.tasks.impatient', false, 0, 0, 0, 1, 0, 0, 0.145438807000005, 3.744607454000004, 0.145438807000005, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (27, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_6_0.tasks.charge', false, 1, 1, 0, 0, 0, 0, 0.010461046000045826, 2.0639977289999933, 0.009412896000014825, '{1,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,1,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (28, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_6_0.tasks.logs_privately', false, 0, 1, 0, 0, 0, 0, 0.000774046999993061, 2.059799811000005, 0.000774046999993061, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (29, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_2_0.tasks.gathering', false, 0, 0, 0, 1, 0, 0, 0.24118957199999613, 3.7989949889999934, 0.24118957199999613, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (30, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_10_0.tasks.print_label', false, 1, 0, 0, 0, 0, 0, 0.0057936389999895255, 2.04475905999999, 0.0057936389999895255, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (31, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_3_0.tasks.compensated', false, 0, 0, 0, 1, 0, 0, 0.2289556620000326, 3.6903140979999876, 0.2289556620000326, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (32, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_12_0.tasks.scan', false, 0, 1, 0, 0, 0, 0, 0.002029340999968099, 2.0369008489999487, 0.002029340999968099, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (33, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_7_0.tasks.poll', false, 3, 0, 0, 1, 0, 0, 0.030394452999985333, 2.0754305520000003, 0.02235490900000059, '{3,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{2,0,1,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (34, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_3_0.tasks.concurrent_waits', false, 0, 0, 0, 1, 0, 0, 0.19375822800003561, 3.6943856729999993, 0.19375822800003561, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (35, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_11_0.tasks.post', false, 0, 0, 1, 0, 0, 0, 0.00901482799997666, 2.045132111999976, 0.00901482799997666, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (36, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_5_0.tasks.backfill', false, 0, 1, 0, 0, 0, 0, 0.1583949819999475, 1.9965790740000102, 0.1583949819999475, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (37, 'raw', '2027-01-09 09:11:17.462981+00', '@events', 'supplier', true, 1, 1, 0, 0, 0, 0, 0.007038540999985798, 2.042875100999993, 0.005516489000001457, '{1,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{1,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (38, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_2_0.tasks.second_link', false, 0, 1, 0, 0, 0, 0, 0.02412161299997706, 0.1286771309999608, 0.02412161299997706, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (39, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_3_0.tasks.waits_forever', false, 0, 0, 0, 1, 0, 0, 0.026941550000003645, 0.09337662699999782, 0.026941550000003645, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (40, 'raw', '2027-01-09 09:11:17.462981+00', 'default', 'app_0_5_0.tasks.clean_up', false, 1, 0, 0, 0, 0, 0, 0.002128429999970649, 0.023500245000036557, 0.002128429999970649, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_run_counts VALUES (41, 'raw', '2027-01-09 09:11:20.420498+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', 1, 0);
INSERT INTO public.pgbus_run_counts VALUES (42, 'raw', '2027-01-09 09:11:20.420498+00', 'default', 'app_0_10_0.tasks.print_label', false, 1, 0, 0, 0, 0, 0, 0.03341255399999454, 1.4717031360000306, 0.03341255399999454, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}', 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000, 1000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000);
INSERT INTO public.pgbus_schedule_versions VALUES ('4469a4791f1ca28374b369b410d9c481', '2027-01-09 09:11:16.543158+00', '2027-01-09 09:11:46.543158+00');
INSERT INTO public.pgbus_schedules VALUES (1, 'app_0_2_0.tasks.leap_day', 'app_0_2_0.tasks.leap_day', '{"args":[],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', '["4469a4791f1ca28374b369b410d9c481"]', NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-09 09:11:16.601659+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (2, 'due', 'upgrade_app.tasks.echo', '{"args":["scheduled"],"kwargs":{}}', NULL, NULL, NULL, NULL, '00:05:00', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2027-01-09 09:15:00+00', '2027-01-09 09:15:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-09 09:11:27.776222+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (3, 'paused', 'upgrade_app.tasks.echo', '{"args":["scheduled while paused"],"kwargs":{}}', NULL, NULL, NULL, '* * * * *', NULL, 'Europe/Berlin', 'latest', 100, 'allow', NULL, NULL, '2027-01-09 09:11:27.783256+00', '', '2027-01-09 09:12:00+00', '2027-01-09 09:12:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-09 09:11:27.780882+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (4, 'by hand', 'upgrade_app.tasks.echo', '{"args":["manual run"],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', '2027-01-09 09:11:27.815768+00', 124, '2027-01-09 09:11:27.81732+00', NULL, '', NULL, '2027-01-09 09:11:27.813042+00', '{"runs": [[124, 1799485887815768, true]], "periods": []}', NULL);
INSERT INTO public.pgbus_schedules VALUES (5, 'yearly', 'upgrade_app.tasks.echo', '{"args":["yearly"],"kwargs":{}}', NULL, NULL, NULL, NULL, '365 days', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, '2027-01-09 09:11:27.92222+00', '', '2027-12-18 00:00:00+00', '2027-12-18 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-09 09:11:27.918688+00', NULL, 'north');
INSERT INTO public.pgbus_semaphore_slots VALUES (68, 'top', 1, 900, NULL, '2027-01-09 09:11:16.753008+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (29, 'account', 1, 900, NULL, '2027-01-09 09:11:13.222539+00', true);
INSERT INTO public.pgbus_semaphore_slots VALUES (61, 'journal', 1, 900, NULL, '2027-01-09 09:11:15.081404+00', true);
INSERT INTO public.pgbus_semaphore_slots VALUES (86, 'printer', 1, 900, '2027-01-09 09:26:27.335479+00', '2027-01-09 09:11:17.5958+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (133, 'released', 1, 900, NULL, '2027-01-09 09:11:27.879453+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (142, 'payments', 1, 900, NULL, '2027-01-09 09:11:27.930983+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (145, 'feeds', 1, 900, NULL, '2027-01-09 09:11:27.954617+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (70, 'scanner', 1, 900, NULL, '2027-01-09 09:11:29.159672+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (156, 'vendor', 1, 900, NULL, '2027-01-09 09:11:29.184934+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (161, 'exports', 1, 900, NULL, '2027-01-09 09:11:29.194856+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (162, 'north:till', 1, 900, NULL, '2027-01-09 09:11:29.196779+00', false);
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
INSERT INTO public.pgbus_steps VALUES (11, 'before sleep', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-09 09:11:17.014246+00', '2027-01-09 09:11:17.02035+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'declined', 'step', 2, 'failed', '{"classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"details":{"$":"error","classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"args":["no funds"],"attributes":{"reason":"no funds"},"str":"no funds"},"turn":[1799485877.02035,1]}', NULL, NULL, NULL, false, 1, '2027-01-09 09:11:17.024079+00', '2027-01-09 09:11:17.033316+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'before receiving', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-09 09:11:17.028857+00', '2027-01-09 09:11:17.03641+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'nap', 'sleep', 3, 'waiting', NULL, NULL, NULL, '2027-01-09 09:12:17.046491+00', false, 1, '2027-01-09 09:11:17.033532+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (25, 'nap', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-01-09 09:12:17.063903+00', false, 1, '2027-01-09 09:11:17.063879+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (24, 'release', 'on_cancel', 1, 'done', '{"task":"upgrade_app.tasks.echo"}', NULL, NULL, NULL, false, 1, '2027-01-09 09:11:17.080523+00', '2027-01-09 09:11:17.080985+00', 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (25, 'paid', 'receive', 2, 'waiting', NULL, 'concurrent waits', NULL, NULL, false, 1, '2027-01-09 09:11:17.07984+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (27, 'children', 'gather', 1, 'waiting', '{"children": [76]}', NULL, 75, '2027-01-09 09:12:17.082463+00', false, 1, '2027-01-09 09:11:17.052186+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'paid', 'receive', 2, 'waiting', NULL, 'receiving', NULL, NULL, false, 1, '2027-01-09 09:11:17.04599+00', NULL, 'c9ef6ec13adc5aed', 'public');
INSERT INTO public.pgbus_steps VALUES (42, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-09 09:11:17.078301+00', NULL, '6fffb537c7a1faa8', 'south');
INSERT INTO public.pgbus_steps VALUES (26, 'book (next attempt)', 'sleep', 2, 'waiting', '{"failures": 1}', NULL, NULL, '2027-01-09 09:12:17.096482+00', false, 1, '2027-01-09 09:11:17.060473+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_steps VALUES (37, 'rows', 'step', 1, 'done', '{"last":["00000000-0000-0000-0000-000000000005"],"rows":5}', NULL, NULL, NULL, false, 1, '2027-01-09 09:11:17.103094+00', '2027-01-09 09:11:17.120785+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (13, 'children', 'gather', 1, 'waiting', '{"children": [79, 80]}', NULL, 78, NULL, false, 1, '2027-01-09 09:11:17.04397+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (37, 'rows:1', 'step', 2, 'done', '{"last":["00000000-0000-0000-0000-000000000002"],"rows":2}', NULL, NULL, NULL, false, 1, '2027-01-09 09:11:17.127343+00', '2027-01-09 09:11:17.137149+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (24, 'paid', 'receive', 2, 'waiting', NULL, 'compensated', NULL, NULL, false, 1, '2027-01-09 09:11:17.118161+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (41, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-09 09:11:17.094204+00', NULL, '6fffb537c7a1faa8', 'north');
INSERT INTO public.pgbus_steps VALUES (54, 'approval', 'receive', 1, 'waiting', NULL, 'overdue', NULL, NULL, false, 1, '2027-01-09 09:11:17.142711+00', NULL, '6fffb537c7a1faa8', 'public');
INSERT INTO public.pgbus_steps VALUES (76, 'never', 'receive', 1, 'waiting', NULL, 'never', NULL, NULL, false, 1, '2027-01-09 09:11:17.169328+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (77, 'next month', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-02-08 09:11:17.201193+00', false, 1, '2027-01-09 09:11:17.201164+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (84, 'pause', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-02-08 09:11:17.307034+00', false, 1, '2027-01-09 09:11:17.307013+00', NULL, 'afe3242c32c33a51', NULL);
INSERT INTO public.pgbus_stream_1_p0 VALUES (1, '2027-01-09 09:11:15.099286+00', '"a1"');
INSERT INTO public.pgbus_stream_1_p0 VALUES (2, '2027-01-09 09:11:15.099286+00', '"b2"');
INSERT INTO public.pgbus_stream_1_p0 VALUES (3, '2027-01-09 09:11:15.099286+00', '"a3"');
INSERT INTO public.pgbus_stream_2_p0 VALUES (1, '2027-01-09 09:11:15.013228+00', '1');
INSERT INTO public.pgbus_stream_2_p0 VALUES (2, '2027-01-09 09:11:27.893171+00', '2');
INSERT INTO public.pgbus_stream_3_p0 VALUES (1, '2027-01-09 09:11:12.813255+00', '{"number":1}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (2, '2027-01-09 09:11:12.813255+00', '{"number":2}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (3, '2027-01-09 09:11:12.813255+00', '{"number":3}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (4, '2027-01-09 09:11:12.813255+00', '{"number":4}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (5, '2027-01-09 09:11:17.601267+00', '{"number":5}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (6, '2027-01-09 09:11:27.74032+00', '{"number":6}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (7, '2027-01-09 09:11:27.74032+00', '{"number":7}');
INSERT INTO public.pgbus_stream_4_p0 VALUES (1, '2027-01-09 09:11:15.070125+00', '"a1"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (2, '2027-01-09 09:11:15.070125+00', '"b2"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (3, '2027-01-09 09:11:15.070125+00', '"b3"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (4, '2027-01-09 09:11:15.070125+00', '"c4"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (5, '2027-01-09 09:11:15.070125+00', '"d5"');
INSERT INTO public.pgbus_stream_5_p0 VALUES (1, '2027-01-09 09:11:27.793877+00', '{"database":"east","shard":40,"job":{"task":"upgrade_app.tasks.echo"},"masked_context":{"language":"en-us","timezone":"America/Chicago"},"call":{"args":["remote"],"kwargs":{}}}');
INSERT INTO public.pgbus_stream_6_p0 VALUES (1, '2027-01-09 09:11:15.07803+00', '"a1"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (2, '2027-01-09 09:11:15.07803+00', '"b2"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (3, '2027-01-09 09:11:15.07803+00', '"a3"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (1, '2027-01-09 09:11:15.068297+00', '"a1"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (2, '2027-01-09 09:11:17.621887+00', '"b2"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (3, '2027-01-09 09:11:17.621887+00', '"a3"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (4, '2027-01-09 09:11:17.621887+00', '"c4"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (5, '2027-01-09 09:11:17.621887+00', '"d5"');
INSERT INTO public.pgbus_stream_7_p0 VALUES (6, '2027-01-09 09:11:17.621887+00', '"e6"');
INSERT INTO public.pgbus_stream_cursors VALUES (7, 6, 0, 0, 0, NULL, 1, '7728732943590600267/17280', 0, 6, '2027-01-09 09:11:19.468826+00', '2027-01-09 09:11:21.346878+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (1, 3, 2, 0, 0, NULL, 1, '7728732943590600267/17028', 0, 3, '2027-01-09 09:11:16.772829+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (2, 1, 1, 0, 0, NULL, 1, '7728732943590600267/17070', 0, 1, '2027-01-09 09:11:16.630893+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (5, 0, 0, 0, 0, NULL, 1, '7728732943590600267/17196', 0, 0, '2027-01-09 09:11:12.586504+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (3, 5, 1, 0, 0, NULL, 1, '7728732943590600267/17112', 0, 5, '2027-01-09 09:11:19.420669+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (4, 5, 0, 0, 0, NULL, 1, '7728732943590600267/17154', 0, 5, '2027-01-09 09:11:16.678145+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (6, 3, 0, 0, 0, NULL, 1, '7728732943590600267/17238', 0, 3, '2027-01-09 09:11:16.692559+00', NULL, '2027-01-09 09:11:16.710645+00', 3, 'builtins.ValueError');
INSERT INTO public.pgbus_stream_cursors VALUES (8, 6, 0, 0, 0, NULL, 1, '7728732943590600267/17280', 0, 6, '2027-01-09 09:11:19.434392+00', '2027-01-09 09:11:21.346878+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (1, 1, 'ready', 0, '2027-01-09 09:16:16.679871+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 09:11:16.679871+00', NULL, NULL, 8, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (2, 1, 'ready', 0, '2027-01-09 09:16:16.680973+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 09:11:16.680973+00', NULL, NULL, 7, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (8, 1, 'ready', 0, '2027-01-09 09:16:16.770507+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-09 09:11:16.770507+00', NULL, NULL, 6, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (9, 2, 'ready', 0, '2027-01-09 09:11:16.770507+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-09 09:11:16.770507+00', NULL, NULL, 6, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (10, 3, 'ready', 0, '2027-01-09 09:11:16.770507+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-09 09:11:16.770507+00', NULL, NULL, 6, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (11, 2, 'ready', 1, '2027-01-09 09:12:16.796041+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 09:11:16.796041+00', '2027-01-09 09:11:16.796041+00', NULL, NULL, 3, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (12, 3, 'dead', 1, '2027-01-09 09:11:16.796041+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 09:11:16.796041+00', '2027-01-09 09:11:16.796041+00', '{"number":3}', '2027-01-09 09:11:12.813255+00', 3, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (13, 1, 'dead', 1, '2027-01-09 09:11:16.816757+00', 'a', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_11_0/streams.py", line 14, in book
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 09:11:16.816757+00', '2027-01-09 09:11:16.816757+00', '"a1"', '2027-01-09 09:11:15.099286+00', 1, false, NULL, NULL, true);
INSERT INTO public.pgbus_stream_exceptions VALUES (14, 3, 'ready', 0, '2027-01-09 09:11:16.816757+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 09:11:16.816757+00', NULL, NULL, 1, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (5, 3, 'ready', 0, '2027-01-09 09:11:17.625263+00', 'b', NULL, NULL, '', '', NULL, '2027-01-09 08:11:16.724296+00', NULL, NULL, 4, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (15, 3, 'ready', 0, '2027-01-09 09:11:19.531218+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 09:11:19.531218+00', NULL, NULL, 7, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (7, 5, 'dead', 2, '2027-01-09 09:11:19.59767+00', 'd', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 09:11:19.59767+00', '2027-01-09 08:11:16.724296+00', '"d5"', '2027-01-09 09:11:15.070125+00', 4, false, NULL, '2027-01-09 09:11:19.498764+00', true);
INSERT INTO public.pgbus_stream_exceptions VALUES (6, 4, 'ready', 1, '2027-01-10 09:11:19.587539+00', 'c', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 08:11:16.724296+00', '2027-01-09 08:11:16.724296+00', NULL, NULL, 4, false, NULL, '2027-01-09 09:11:19.498764+00', false);
INSERT INTO public.pgbus_stream_exceptions VALUES (3, 1, 'ready', 6, '2027-01-10 09:11:19.702088+00', 'a', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 09:11:19.702088+00', '2027-01-09 09:11:19.562377+00', NULL, NULL, 4, false, NULL, '2027-01-09 09:11:19.694313+00', false);
INSERT INTO public.pgbus_stream_exceptions VALUES (16, 3, 'ready', 0, '2027-01-09 09:11:20.369472+00', 'a', NULL, NULL, '', '', NULL, '2027-01-09 09:11:20.369472+00', NULL, NULL, 8, false, NULL, NULL, false);
INSERT INTO public.pgbus_stream_exceptions VALUES (4, 2, 'ready', 6, '2027-01-10 09:11:19.686854+00', 'b', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-09 09:11:19.686854+00', '2027-01-09 08:11:16.724296+00', NULL, NULL, 4, false, NULL, '2027-01-09 09:11:19.671498+00', false);
INSERT INTO public.pgbus_stream_groups VALUES (1, 'reception', 'app_0_11_0.streams.book', true, false, NULL, '2027-01-09 09:11:12.534743+00', '2027-01-09 09:11:19.360296+00', 1, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (2, 'audit', 'app_0_4_0.handlers.on_change', false, false, NULL, '2027-01-09 09:11:12.550554+00', '2027-01-09 09:11:19.360296+00', 2, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (3, 'totals', 'upgrade_app.streams.on_entry', false, false, NULL, '2027-01-09 09:11:12.562432+00', '2027-01-09 09:11:19.360296+00', 3, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (4, 'bank', 'app_0_8_0.streams.pay', true, false, NULL, '2027-01-09 09:11:12.573365+00', '2027-01-09 09:11:19.360296+00', 4, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (5, 'relay', 'django_pgbus.brokers.remote.relay()', false, false, NULL, '2027-01-09 09:11:12.582497+00', '2027-01-09 09:11:19.360296+00', 5, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (6, 'cashier', 'app_0_9_0.streams.refund', true, false, NULL, '2027-01-09 09:11:12.594154+00', '2027-01-09 09:11:19.360296+00', 6, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (7, 'atomic', 'app_0_7_0.streams.atomic', true, false, NULL, '2027-01-09 09:11:12.606899+00', '2027-01-09 09:11:19.360296+00', 7, NULL, NULL, 0, '', NULL, NULL, 0, NULL, 0);
INSERT INTO public.pgbus_stream_groups VALUES (8, 'plain', 'app_0_7_0.streams.plain', true, false, NULL, '2027-01-09 09:11:12.618877+00', '2027-01-09 09:11:19.360296+00', 7, NULL, NULL, 0, '', NULL, '2027-01-09 09:11:17.620285+00', 0, NULL, 0);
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
INSERT INTO public.pgbus_stream_leases VALUES (8, '8bbf09d1-658a-4534-ab78-cd2b52fbda75', 4, 5, 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', '2027-01-09 09:11:33.337837+00', 0, '2027-01-09 09:11:19.420256+00', 3, NULL);
INSERT INTO public.pgbus_stream_leases VALUES (9, '76b0fba4-3a81-4570-8030-b0ca846754e4', 4, 6, 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', '2027-01-09 09:11:33.337837+00', 0, '2027-01-09 09:11:19.433917+00', 8, '2027-01-09 09:11:21.346878+00');
INSERT INTO public.pgbus_stream_leases VALUES (10, '276e6880-ea52-40ce-8522-126ec85ae297', 4, 6, 'b214f9c4-cd69-4bf5-9d52-2de66df8efe2', '2027-01-09 09:11:33.337837+00', 0, '2027-01-09 09:11:19.468257+00', 7, '2027-01-09 09:11:21.346878+00');
INSERT INTO public.pgbus_streams VALUES (1, 'bookings', 1000, NULL, false, '2027-01-09 09:11:12.170791+00', NULL);
INSERT INTO public.pgbus_streams VALUES (2, 'changes', 1000, NULL, false, '2027-01-09 09:11:12.222417+00', NULL);
INSERT INTO public.pgbus_streams VALUES (3, 'ledger', 1000, NULL, false, '2027-01-09 09:11:12.267103+00', NULL);
INSERT INTO public.pgbus_streams VALUES (4, 'payouts', 1000, NULL, false, '2027-01-09 09:11:12.315159+00', NULL);
INSERT INTO public.pgbus_streams VALUES (5, 'pgbus.remote', 10000000, '7 days', false, '2027-01-09 09:11:12.364745+00', NULL);
INSERT INTO public.pgbus_streams VALUES (6, 'refunds', 1000, NULL, false, '2027-01-09 09:11:12.415383+00', NULL);
INSERT INTO public.pgbus_streams VALUES (7, 'transfers', 1000, NULL, false, '2027-01-09 09:11:12.467545+00', NULL);
INSERT INTO public.pgbus_subscriptions VALUES (1, 'members.#', 'app_0_5_0.handlers.on_member', '@events', 0, true, 'members', '', '^\.members(?:\.[^.]+)*$', '2027-01-09 09:11:12.0726+00', '2027-01-09 09:11:19.349302+00');
INSERT INTO public.pgbus_subscriptions VALUES (2, 'notices.#', 'filer', '@events', 0, true, 'notices', '', '^\.notices(?:\.[^.]+)*$', '2027-01-09 09:11:12.0726+00', '2027-01-09 09:11:19.349302+00');
INSERT INTO public.pgbus_subscriptions VALUES (4, 'prices.changed', 'labeller', '@events', 0, false, 'prices.changed', 'prices.changed', '^\.prices\.changed$', '2027-01-09 09:11:12.0726+00', '2027-01-09 09:11:19.349302+00');
INSERT INTO public.pgbus_subscriptions VALUES (5, 'notices.#', 'mailer', '@events', 0, true, 'notices', '', '^\.notices(?:\.[^.]+)*$', '2027-01-09 09:11:12.0726+00', '2027-01-09 09:11:19.349302+00');
INSERT INTO public.pgbus_subscriptions VALUES (6, 'stock.counted', 'stocktaker', '@events', 0, false, 'stock.counted', 'stock.counted', '^\.stock\.counted$', '2027-01-09 09:11:12.0726+00', '2027-01-09 09:11:19.349302+00');
INSERT INTO public.pgbus_subscriptions VALUES (7, 'stock.ordered', 'supplier', '@events', 0, false, 'stock.ordered', 'stock.ordered', '^\.stock\.ordered$', '2027-01-09 09:11:12.0726+00', '2027-01-09 09:11:19.349302+00');
INSERT INTO public.pgbus_subscriptions VALUES (8, 'parcels.#', 'tracker', '@events', 0, true, 'parcels', '', '^\.parcels(?:\.[^.]+)*$', '2027-01-09 09:11:12.0726+00', '2027-01-09 09:11:19.349302+00');
INSERT INTO public.pgbus_subscriptions VALUES (9, 'orders.#', 'upgrade_app.handlers.on_order', '@events', 0, true, 'orders', '', '^\.orders(?:\.[^.]+)*$', '2027-01-09 09:11:12.0726+00', '2027-01-09 09:11:19.349302+00');
INSERT INTO public.pgbus_unbindings VALUES ('invoicing', 'invoices.#');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('index-7', '', 43, 0, 'until_finished', '', '2027-01-09 09:11:15.040209+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('preview', '', 96, 1, 'while_executing', 'default', '2027-01-09 09:11:19.430438+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('refresh', '', 91, 1, 'while_executing', 'default', '2027-01-09 09:11:19.430438+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('unique', '', 103, NULL, 'until_executed', 'default', '2027-01-09 09:11:27.729579+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('hunter2-hunter2', '********', 112, NULL, 'until_executed', 'default', '2027-01-09 09:11:27.750686+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', '', 89, NULL, 'until_executed', 'default', '2027-01-09 09:11:27.851416+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('replaced', '', 131, NULL, 'until_executed', 'default', '2027-01-09 09:11:27.852717+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('north:report', '', 140, NULL, 'until_executed', 'default', '2027-01-09 09:11:27.912437+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('printer', '', 52, NULL, 'while_executing', 'default', '2027-01-09 09:11:27.951769+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('quote', '', 151, NULL, 'until_executed', 'default', '2027-01-09 09:11:29.134113+00');
INSERT INTO public.pgbus_workers VALUES ('b214f9c4-cd69-4bf5-9d52-2de66df8efe2', 'ca33a183-f4bd-4c10-adc7-3ae8a55ebfa6', 'old', 'host', 3786, '0.12.0', '*,@*: 10', 20, 10, 0, 'running', true, '00:00:06', '2027-01-09 09:11:19.326211+00', '2027-01-09 09:11:27.339055+00', 'bookings/reception, changes/audit, ledger/totals, payouts/bank, pgbus.remote/relay, refunds/cashier, transfers/atomic, transfers/plain', 'breaker,celery,celery-errbacks,debounce,event-rerun,handler-limit,on-failure,ordered,overrides,shares,unbound-rules', '4177d7eca575633341f9eff6b7998602');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:public:unclaimed', 'first', '2027-01-16 09:11:27.795531+00');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:north:early', 'first', '2027-01-16 09:11:27.914426+00');
INSERT INTO public.pgbus_workflow_messages VALUES (1, 'sent early', '"stored message"', '2027-01-09 09:11:27.741278+00', '2027-01-16 09:11:27.741278+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (2, 'unclaimed', '1', '2027-01-09 09:11:27.795531+00', '2027-01-16 09:11:27.795531+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (3, 'early', '"stored for north"', '2027-01-09 09:11:27.914426+00', '2027-01-16 09:11:27.914426+00', false, 'north', true);
INSERT INTO public.pgbus_workflow_messages VALUES (4, 'overdue', '"kept past its expiry"', '2027-01-09 09:11:27.973836+00', '2027-01-09 09:12:27.973836+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_waits VALUES (11, 1, 'nap', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (26, 1, 'book (next attempt)', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (25, 1, 'nap', NULL, true, true);
INSERT INTO public.pgbus_workflow_waits VALUES (77, 1, 'next month', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (84, 1, 'pause', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (12, 1, 'paid', 'receiving', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (27, 1, 'children', 'pgbus:batch:75', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (42, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (13, 1, 'children', 'pgbus:batch:78', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (24, 1, 'paid', 'compensated', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (41, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (76, 1, 'never', 'never', true, false);
SELECT pg_catalog.setval('public.app_calls_id_seq', 68, true);
SELECT pg_catalog.setval('public.django_migrations_id_seq', 68, true);
SELECT pg_catalog.setval('public.pgbus_batch_counts_id_seq', 15, true);
SELECT pg_catalog.setval('public.pgbus_event_counts_id_seq', 1, false);
SELECT pg_catalog.setval('public.pgbus_limit_overrides_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_position', 126, true);
SELECT pg_catalog.setval('public.pgbus_run_counts_id_seq', 42, true);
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
