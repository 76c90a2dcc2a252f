-- Written by django-pgbus 0.7.0 (commit 6f0ab0ee) through write_dump.py. Do not edit.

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
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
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
CREATE FUNCTION public.pgbus_check_order() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF (SELECT NOT ordered FROM pgbus_semaphore_slots WHERE message_id = OLD.id) THEN
        IF (SELECT (-priority, id) < (-OLD.priority, OLD.id)
            FROM pgbus_blocked_executions
            WHERE waits_for = 'semaphore' AND key = OLD.key AND due_at IS NULL
            ORDER BY due_at, priority DESC, id
            LIMIT 1)
        THEN
            RAISE EXCEPTION USING
                MESSAGE = 'Ordered job ' || OLD.id || ' must wait for an earlier job. Upgrade this process.';
        END IF;
        UPDATE pgbus_semaphore_slots SET ordered = true WHERE message_id = OLD.id;
    END IF;
    RETURN NULL;
END
$$;
CREATE FUNCTION public.pgbus_check_pauses() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM pgbus_limit_overrides WHERE value = 0) THEN
        RETURN NEW;
    END IF;
    IF EXISTS (SELECT FROM pgbus_workers WHERE id = NEW.worker AND 'overrides' = ANY (string_to_array(features, ','))) THEN
        RETURN NEW;
    END IF;
    IF NOT EXISTS (
        SELECT FROM pgbus_limit_overrides
        WHERE value = 0
          AND (kind, key) IN (('semaphore', OLD.constraints -> 'limit' ->> 'key'), ('rate', OLD.constraints -> 'rate' ->> 'key'))
    ) THEN
        RETURN NEW;
    END IF;
    DELETE FROM pgbus_messages WHERE id = OLD.id;
    INSERT INTO pgbus_blocked_executions (id, queue, priority, task, backend, payload, delivery, attempts, errors,
                                          constraints, batch_id, event_id, topic, enqueued_at, suspect, waits_for, key)
    VALUES (OLD.id, OLD.queue, OLD.priority, OLD.task, OLD.backend, OLD.payload, OLD.delivery, OLD.attempts, OLD.errors,
            OLD.constraints, OLD.batch_id, OLD.event_id, OLD.topic, OLD.enqueued_at, OLD.suspect, 'feature',
            OLD.queue || ': overrides');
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
CREATE FUNCTION public.pgbus_keep_halting_letter() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF strpos(current_query(), 'WHERE died_at < statement_timestamp() - ') > 0
       AND EXISTS (SELECT FROM pgbus_semaphore_slots WHERE message_id = OLD.id)
    THEN
        RETURN NULL;
    END IF;
    RETURN OLD;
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
CREATE FUNCTION public.pgbus_redirect_wait() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
    oldest record;
BEGIN
    SELECT job_id, delivery INTO oldest
    FROM pgbus_concurrent_waits
    WHERE key BETWEEN NEW.key AND NEW.key
    ORDER BY key, job_id
    LIMIT 1;
    IF NOT FOUND THEN
        RETURN NEW;
    END IF;
    UPDATE pgbus_workflow_waits
    SET key = NEW.key
    WHERE job_id = (
        SELECT job_id
        FROM pgbus_workflow_waits
        WHERE job_id = oldest.job_id AND delivery = oldest.delivery
        FOR UPDATE SKIP LOCKED
    );
    RETURN NULL;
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
    finished_at timestamp with time zone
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
    topic character varying(255)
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
    first_call_at timestamp with time zone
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
    interrupt_requested boolean DEFAULT false NOT NULL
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
    completed_at timestamp with time zone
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
    worked_at timestamp with time zone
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
    wait bigint[] NOT NULL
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
    capacity integer NOT NULL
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
COMMENT ON TABLE public.pgbus_stream_1 IS 'Stream changes, partitions of 1000';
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
COMMENT ON TABLE public.pgbus_stream_2 IS 'Stream ledger, partitions of 1000';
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
COMMENT ON TABLE public.pgbus_stream_3 IS 'Stream pgbus.remote, partitions of 10000000';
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
COMMENT ON TABLE public.pgbus_stream_4 IS 'Stream transfers, partitions of 1000';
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
    advanced_at timestamp with time zone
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
    advanced_at timestamp with time zone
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
    resumed_at timestamp with time zone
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
ALTER TABLE ONLY public.pgbus_stream_3 ATTACH PARTITION public.pgbus_stream_3_p0 FOR VALUES FROM ('0') TO ('10000000');
ALTER TABLE ONLY public.pgbus_stream_3 ATTACH PARTITION public.pgbus_stream_3_p1 FOR VALUES FROM ('10000000') TO ('20000000');
ALTER TABLE ONLY public.pgbus_stream_3 ATTACH PARTITION public.pgbus_stream_3_p2 FOR VALUES FROM ('20000000') TO ('30000000');
ALTER TABLE ONLY public.pgbus_stream_4 ATTACH PARTITION public.pgbus_stream_4_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_4 ATTACH PARTITION public.pgbus_stream_4_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_4 ATTACH PARTITION public.pgbus_stream_4_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.app_calls ALTER COLUMN id SET DEFAULT nextval('public.app_calls_id_seq'::regclass);
ALTER TABLE ONLY public.pgbus_stream_1 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_1_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_2 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_2_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_3 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_3_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_4 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_4_position'::regclass);
INSERT INTO public.app_calls VALUES (1, 'entry 1', true);
INSERT INTO public.app_calls VALUES (2, 'entry 2', true);
INSERT INTO public.app_calls VALUES (3, 'change 1', true);
INSERT INTO public.app_calls VALUES (4, 'entry 3', true);
INSERT INTO public.app_calls VALUES (5, 'entry 4', true);
INSERT INTO public.app_calls VALUES (6, 'archived', true);
INSERT INTO public.app_calls VALUES (7, 'dead', true);
INSERT INTO public.app_calls VALUES (8, 'retrying', true);
INSERT INTO public.app_calls VALUES (9, 'members.left in north', true);
INSERT INTO public.app_calls VALUES (10, 'snoozed', true);
INSERT INTO public.app_calls VALUES (11, 'redriven', true);
INSERT INTO public.app_calls VALUES (12, 'event orders.handled {''order'': 1} web', true);
INSERT INTO public.app_calls VALUES (13, 'member dead', true);
INSERT INTO public.app_calls VALUES (14, 'member succeeded', true);
INSERT INTO public.app_calls VALUES (15, 'members.joined in north', true);
INSERT INTO public.app_calls VALUES (16, 'before sleep', true);
INSERT INTO public.app_calls VALUES (17, 'before receiving', true);
INSERT INTO public.app_calls VALUES (18, 'declined', true);
INSERT INTO public.app_calls VALUES (19, 'first link', true);
INSERT INTO public.app_calls VALUES (20, 'member retrying', true);
INSERT INTO public.app_calls VALUES (21, 'typed result', true);
INSERT INTO public.app_calls VALUES (22, 'celery retry 0', true);
INSERT INTO public.app_calls VALUES (23, 'rate 1', true);
INSERT INTO public.app_calls VALUES (24, 'canvas start', true);
INSERT INTO public.app_calls VALUES (25, 'message handled', true);
INSERT INTO public.app_calls VALUES (26, 'ordered 1', true);
INSERT INTO public.app_calls VALUES (27, 'retried step', true);
INSERT INTO public.app_calls VALUES (28, 'logged', true);
INSERT INTO public.app_calls VALUES (29, 'opened the breaker', true);
INSERT INTO public.app_calls VALUES (30, 'rows 1 2', true);
INSERT INTO public.app_calls VALUES (31, 'rows 3 4', true);
INSERT INTO public.app_calls VALUES (32, 'retries without a slot', true);
INSERT INTO public.app_calls VALUES (33, 'child finished', true);
INSERT INTO public.app_calls VALUES (34, 'second link', true);
INSERT INTO public.app_calls VALUES (35, 'child snoozed', true);
INSERT INTO public.app_calls VALUES (36, 'followed before: failed in None with ValueError', true);
INSERT INTO public.app_calls VALUES (37, 'overtook the retry', true);
INSERT INTO public.app_calls VALUES (38, 'entry 5', true);
INSERT INTO public.app_calls VALUES (39, 'plain b2', true);
INSERT INTO public.app_calls VALUES (40, 'plain c4', true);
INSERT INTO public.app_calls VALUES (41, 'atomic b2', true);
INSERT INTO public.app_calls VALUES (42, 'atomic c4', true);
INSERT INTO public.app_calls VALUES (43, 'slot holder', true);
INSERT INTO public.app_calls VALUES (44, 'refreshing', true);
INSERT INTO public.app_calls VALUES (45, 'replaced', true);
INSERT INTO public.app_calls VALUES (46, 'running', true);
INSERT INTO public.app_calls VALUES (47, 'event orders.interrupted {''order'': 2} web', true);
INSERT INTO public.app_calls VALUES (48, 'in a child', true);
INSERT INTO public.app_calls VALUES (49, 'errback ValueError(''backed up'')', true);
INSERT INTO public.app_changes VALUES (1);
INSERT INTO public.app_changes VALUES (2);
INSERT INTO public.app_dump VALUES ('2027-01-01 22:28:00.965909+00', '{"archived": "1", "dead": "2", "redriven": "3", "retrying": "4", "snoozed": "5", "member succeeded": "7", "member dead": "8", "member delayed": "9", "sleeping": "11", "receiving": "12", "gathering": "13", "chain": "14", "rate 1": "17", "rate 2": "18", "rate 3": "19", "typed result": "20", "member retrying": "22", "compensated": "24", "concurrent waits": "25", "retried step": "26", "impatient": "27", "series": "28", "ordered 1": "29", "ordered 2": "30", "ordered 3": "31", "opened the breaker": "32", "awaiting its code": "34", "logged": "35", "backfill": "37", "followed before": "38", "waits in north": "41", "waits in south": "42", "holds the index": "44", "save 1": "45", "save 2": "46", "retries without a slot": "47", "overtook the retry": "48", "logged privately": "49", "holds the printer": "51", "has the reservation": "52", "behind the reservation": "53", "woken long ago": "54", "first of a series": "55", "running": "67", "slot holder": "68", "in a child": "70", "replaced": "71", "refreshing": "73", "dropped": "74", "ready": "76", "ready with priority": "77", "delayed": "78", "not due": "79", "unique": "80", "parked 1": "81", "parked 2": "82", "sent early": "85", "debounced": "86", "debounced again": "88", "secret": "89", "one attempt": "90", "expired": "91", "typed": "92", "in context": "93", "placeholder": "95", "refused": "97", "resumed key": "98", "paused key": "99", "behind the breaker": "100", "replacement": "108", "lost its slot": "109", "got the slot": "110", "will fail": "114", "will expire": "115", "was cancelled": "116", "report": "117", "will release its slot": "119", "will overtake": "120", "feed 1": "122", "feed 2": "123", "feed 3": "124"}');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000001');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000002');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000003');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000004');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000005');
INSERT INTO public.django_migrations VALUES (1, 'pgbus', '0001_initial', '2027-01-01 22:27:33.439973+00');
INSERT INTO public.django_migrations VALUES (2, 'pgbus', '0002_batches', '2027-01-01 22:27:33.598675+00');
INSERT INTO public.django_migrations VALUES (3, 'pgbus', '0003_events', '2027-01-01 22:27:33.771817+00');
INSERT INTO public.django_migrations VALUES (4, 'pgbus', '0004_streams', '2027-01-01 22:27:34.018471+00');
INSERT INTO public.django_migrations VALUES (5, 'pgbus', '0005_insights', '2027-01-01 22:27:34.046477+00');
INSERT INTO public.django_migrations VALUES (6, 'pgbus', '0006_run_now_permission', '2027-01-01 22:27:34.060066+00');
INSERT INTO public.django_migrations VALUES (7, 'pgbus', '0007_index_of_the_parked', '2027-01-01 22:27:34.085052+00');
INSERT INTO public.django_migrations VALUES (8, 'pgbus', '0008_vacuum_after_purges', '2027-01-01 22:27:34.10205+00');
INSERT INTO public.django_migrations VALUES (9, 'pgbus', '0009_index_of_open_entries_by_key', '2027-01-01 22:27:34.142713+00');
INSERT INTO public.django_migrations VALUES (10, 'pgbus', '0010_backlogs_of_keys', '2027-01-01 22:27:34.18137+00');
INSERT INTO public.django_migrations VALUES (11, 'pgbus', '0011_functions_for_runtime_roles', '2027-01-01 22:27:34.227104+00');
INSERT INTO public.django_migrations VALUES (12, 'pgbus', '0012_schedules', '2027-01-01 22:27:34.462734+00');
INSERT INTO public.django_migrations VALUES (13, 'pgbus', '0013_verbose_names', '2027-01-01 22:27:34.760035+00');
INSERT INTO public.django_migrations VALUES (14, 'pgbus', '0014_interrupt_requested', '2027-01-01 22:27:34.780316+00');
INSERT INTO public.django_migrations VALUES (15, 'pgbus', '0015_progress_and_timed_pauses', '2027-01-01 22:27:34.826592+00');
INSERT INTO public.django_migrations VALUES (16, 'pgbus', '0016_result_types', '2027-01-01 22:27:34.842399+00');
INSERT INTO public.django_migrations VALUES (17, 'pgbus', '0017_debounce', '2027-01-01 22:27:34.902098+00');
INSERT INTO public.django_migrations VALUES (18, 'pgbus', '0018_rate_limits', '2027-01-01 22:27:34.938472+00');
INSERT INTO public.django_migrations VALUES (19, 'pgbus', '0019_parked_deadline', '2027-01-01 22:27:34.974628+00');
INSERT INTO public.django_migrations VALUES (20, 'pgbus', '0020_workflows', '2027-01-01 22:27:35.042486+00');
INSERT INTO public.django_migrations VALUES (21, 'pgbus', '0021_index_of_awaited_keys', '2027-01-01 22:27:35.070505+00');
INSERT INTO public.django_migrations VALUES (22, 'pgbus', '0022_group_backoff', '2027-01-01 22:27:35.136793+00');
INSERT INTO public.django_migrations VALUES (23, 'pgbus', '0023_inboxes', '2027-01-01 22:27:35.172526+00');
INSERT INTO public.django_migrations VALUES (24, 'pgbus', '0024_required_features', '2027-01-01 22:27:35.20159+00');
INSERT INTO public.django_migrations VALUES (25, 'pgbus', '0025_schedule_jobs', '2027-01-01 22:27:35.226393+00');
INSERT INTO public.django_migrations VALUES (26, 'pgbus', '0026_compensations', '2027-01-01 22:27:35.2539+00');
INSERT INTO public.django_migrations VALUES (27, 'pgbus', '0027_concurrent_waits_and_message_ids', '2027-01-01 22:27:35.332233+00');
INSERT INTO public.django_migrations VALUES (28, 'pgbus', '0028_archive_function', '2027-01-01 22:27:35.35977+00');
INSERT INTO public.django_migrations VALUES (29, 'pgbus', '0029_index_of_rate_limited_jobs', '2027-01-01 22:27:35.389128+00');
INSERT INTO public.django_migrations VALUES (30, 'pgbus', '0030_limit_overrides', '2027-01-01 22:27:35.430602+00');
INSERT INTO public.django_migrations VALUES (31, 'pgbus', '0031_ordered_jobs', '2027-01-01 22:27:35.472851+00');
INSERT INTO public.django_migrations VALUES (32, 'pgbus', '0032_index_of_turns', '2027-01-01 22:27:35.506548+00');
INSERT INTO public.django_migrations VALUES (33, 'pgbus', '0033_breakers', '2027-01-01 22:27:35.534489+00');
INSERT INTO public.django_migrations VALUES (34, 'pgbus', '0034_on_call_permissions', '2027-01-01 22:27:35.548989+00');
INSERT INTO public.django_migrations VALUES (35, 'pgbus', '0035_movable_streams', '2027-01-01 22:27:35.606875+00');
INSERT INTO public.django_migrations VALUES (36, 'pgbus', '0036_releases', '2027-01-01 22:27:35.670622+00');
INSERT INTO public.django_migrations VALUES (37, 'pgbus', '0037_breakers_and_replays', '2027-01-01 22:27:35.712441+00');
INSERT INTO public.django_migrations VALUES (38, 'pgbus', '0038_dead_entries', '2027-01-01 22:27:35.754538+00');
INSERT INTO public.django_migrations VALUES (39, 'pgbus', '0039_append_function', '2027-01-01 22:27:35.770575+00');
INSERT INTO public.django_migrations VALUES (40, 'pgbus', '0040_job_logs', '2027-01-01 22:27:35.80657+00');
INSERT INTO public.django_migrations VALUES (41, 'pgbus', '0041_tenants', '2027-01-01 22:27:35.836542+00');
INSERT INTO public.django_migrations VALUES (42, 'pgbus', '0042_index_of_parked_queues', '2027-01-01 22:27:35.866509+00');
INSERT INTO public.django_migrations VALUES (43, 'pgbus', '0043_failure_tasks', '2027-01-01 22:27:35.89857+00');
INSERT INTO public.django_migrations VALUES (44, 'pgbus', '0044_index_of_parked_lines', '2027-01-01 22:27:35.926205+00');
INSERT INTO public.django_migrations VALUES (45, 'pgbus', '0045_index_of_parked_events', '2027-01-01 22:27:35.958505+00');
INSERT INTO public.django_migrations VALUES (46, 'pgbus', '0046_index_of_duplicates', '2027-01-01 22:27:36.018641+00');
INSERT INTO public.django_migrations VALUES (47, 'pgbus', '0047_awaited_messages', '2027-01-01 22:27:36.058648+00');
INSERT INTO public.django_migrations VALUES (48, 'pgbus', '0048_entries_permission', '2027-01-01 22:27:36.074169+00');
INSERT INTO public.django_migrations VALUES (49, 'pgbus', '0049_progress_of_groups', '2027-01-01 22:27:36.149655+00');
INSERT INTO public.django_migrations VALUES (50, 'pgbus_celery', '0001_initial', '2027-01-01 22:27:36.194455+00');
INSERT INTO public.pgbus_archive VALUES (1, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["archived"],"kwargs":{"value":{"total":12.5}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:37.752217+00', 'succeeded', '{"total":12.5}', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.618348+00', '2027-01-01 22:27:46.671688+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (7, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member succeeded"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:38.176751+00', 'succeeded', 'null', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.639595+00', '2027-01-01 22:27:46.720262+00', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (10, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-01 22:27:38.20619+00', 'succeeded', 'null', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.654611+00', '2027-01-01 22:27:46.715275+00', NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', NULL);
INSERT INTO public.pgbus_archive VALUES (40, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"member 50 left","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-01 22:27:42.644438+00', 'succeeded', 'null', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.577917+00', '2027-01-01 22:27:46.719866+00', NULL, 'af678f0b-7814-5f24-b6e0-41b71e2dd885', 'members.left', NULL);
INSERT INTO public.pgbus_archive VALUES (39, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-01 22:27:42.634878+00', 'succeeded', 'null', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.707189+00', '2027-01-01 22:27:46.757556+00', NULL, '00000000-0000-0000-0000-000000000032', 'members.joined', NULL);
INSERT INTO public.pgbus_archive VALUES (14, 'default', 0, 'app_0_2_0.tasks.first_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.second_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[],\"kwargs\":{}}","takes_result":true,"limited":false},{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:38.927283+00', 'succeeded', '2', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.865416+00', '2027-01-01 22:27:46.879939+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (17, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-01 22:27:38.935181+00', 'succeeded', 'null', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.931443+00', '2027-01-01 22:27:46.936525+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (20, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["typed result"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:38.962101+00', 'succeeded', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.873254+00', '2027-01-01 22:27:46.884359+00', NULL, NULL, NULL, '[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]');
INSERT INTO public.pgbus_archive VALUES (45, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 1"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 2}}', '2027-01-01 22:27:42.675558+00', 'discarded', NULL, 'Replaced by job 46.', NULL, NULL, '2027-01-01 22:27:47.129649+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (23, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message handled"],"kwargs":{}}', 1, 1, NULL, NULL, '2027-01-01 22:27:38.979249+00', 'succeeded', 'null', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:47.191954+00', '2027-01-01 22:27:47.249973+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (36, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas start"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"0a2efdb1-f986-49f7-ae05-d89df7dcea24","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"0a2efdb1-f986-49f7-ae05-d89df7dcea24","parent_id":null,"argsrepr":"(''canvas start'',)","kwargsrepr":"{}","origin":"gen6001@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"0a2efdb1-f986-49f7-ae05-d89df7dcea24","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"422a2f5c-4398-4339-903f-37395d0204c2"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"133834cb-bc9c-4e95-8fc7-71ea61d2d21a","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"de80484f-8d9c-4387-9cdb-732415c3157f","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false},{"task":"app_0_3_0.celery_app.note","args":["canvas middle"],"kwargs":{},"options":{"countdown":300,"task_id":"ecaa80d1-1763-4581-8efd-8deb48b180a6","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4"},"subtask_type":null,"immutable":true}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-01 22:27:42.604109+00', 'succeeded', 'null', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:47.290406+00', '2027-01-01 22:27:47.454944+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (28, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:39.002496+00', 'succeeded', '{"restarted_as": "61"}', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:47.24199+00', '2027-01-01 22:27:47.395255+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (57, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["child finished",1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:46.959408+00', 'succeeded', '1', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:47.484651+00', '2027-01-01 22:27:47.49554+00', 56, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (64, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":38,"path":"app_0_5_0.tasks.followed","reason":"failed","exception":"builtins.ValueError","traceback":"Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n"}},"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:47.562219+00', 'succeeded', 'null', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:47.593485+00', '2027-01-01 22:27:47.599826+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (48, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["overtook the retry"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-01 22:27:42.703356+00', 'succeeded', 'null', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:47.660946+00', '2027-01-01 22:27:47.667457+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (74, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["dropped"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-01 22:27:48.062056+00', 'discarded', NULL, 'Job 73 held its key.', 'bfd45273-5732-40e0-84bb-800a6a814ddf', NULL, '2027-01-01 22:27:50.447845+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (112, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery unreported"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"3d5c2978-a55e-4219-802d-ff53c168f6cb","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"3d5c2978-a55e-4219-802d-ff53c168f6cb","parent_id":null,"argsrepr":"(''celery unreported'',)","kwargsrepr":"{}","origin":"gen6001@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"3d5c2978-a55e-4219-802d-ff53c168f6cb","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"580b1afe-b0ef-481e-bdf5-147b82457dfa"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-01 22:28:00.808522+00', 'discarded', NULL, '', NULL, NULL, '2027-01-01 22:28:00.812076+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (116, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": false}]', '2027-01-01 22:28:00.828802+00', 'discarded', NULL, '', NULL, NULL, '2027-01-01 22:28:00.84335+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (51, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["holds the printer"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:27:42.726924+00', 'discarded', NULL, '', NULL, NULL, '2027-01-01 22:28:00.871135+00', 50, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (55, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series"],"kwargs":{"restarts":3},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:42.754473+00', 'succeeded', '{"restarted_as": "66"}', '', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:47.484084+00', '2026-12-02 22:27:47.512179+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_batch_counts VALUES (1, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (2, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (3, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (4, 21, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (5, 43, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (7, 6, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (8, 6, 0, 0, 1);
INSERT INTO public.pgbus_batch_counts VALUES (9, 56, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (10, 56, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (11, 59, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (12, 56, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (13, 94, 1, 0, 0);
INSERT INTO public.pgbus_batches VALUES (6, 'import', '{"file":7}', '{"on_finish": {"task": "upgrade_app.tasks.batch_finished", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-01 22:27:37.795819+00', NULL);
INSERT INTO public.pgbus_batches VALUES (21, 'export', '{"file":8}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-01 22:27:38.967062+00', NULL);
INSERT INTO public.pgbus_batches VALUES (43, '', '{}', '{}', 'index-7', 0, 0, 0, '2027-01-01 22:27:42.663993+00', NULL);
INSERT INTO public.pgbus_batches VALUES (56, 'Children of job 13', '{}', '{}', '', 0, 0, 0, '2027-01-01 22:27:46.953839+00', NULL);
INSERT INTO public.pgbus_batches VALUES (59, 'Children of job 27', '{}', '{}', '', 0, 0, 0, '2027-01-01 22:27:47.32363+00', NULL);
INSERT INTO public.pgbus_batches VALUES (94, 'hooks', '{"file":9}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-01 22:28:00.608336+00', NULL);
INSERT INTO public.pgbus_batches VALUES (50, '', '{}', '{}', 'printer', 1, 0, 1, '2027-01-01 22:27:42.723426+00', '2027-01-01 22:28:00.879294+00');
INSERT INTO public.pgbus_blocked_executions VALUES (18, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-01 22:27:38.944014+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-01 22:27:38.944014+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (19, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-01 22:27:38.951604+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-01 22:27:38.951604+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (30, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-01 22:27:39.023722+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-01 22:27:39.023722+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (31, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-01 22:27:39.043919+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-01 22:27:39.043919+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (46, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 2"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 2}}', '2027-01-01 22:27:42.682575+00', 'key', 'index-7', NULL, NULL, false, '2027-01-01 22:27:47.033498+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (53, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["behind the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-01 22:27:42.745451+00', 'key', 'printer', NULL, NULL, false, '2027-01-01 22:27:47.033498+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (32, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["opened the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}, "parked_in_outage": true}]', '2027-01-01 22:27:39.059517+00', 'breaker', 'service', NULL, '2027-01-01 22:28:47.413595+00', false, '2027-01-01 22:27:47.570013+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (34, 'default', 0, 'app_0_4_0.tasks.added', 'default', '{"args":["awaiting its code"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, NULL, '2027-01-01 22:27:42.572545+00', 'feature', 'default: task=app_0_4_0.tasks.added=', NULL, NULL, false, '2027-01-01 22:27:50.408899+00', NULL, NULL, NULL, 1798846070.35534, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (81, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:28:00.463198+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-01 22:28:00.463198+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (82, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:28:00.481277+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-01 22:28:00.481277+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (98, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["resumed key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "resumed key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:28:00.651437+00', 'semaphore', 'resumed key', 'resumed key', NULL, false, '2027-01-01 22:28:00.651437+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (99, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["paused key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "paused key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:28:00.662909+00', 'semaphore', 'paused key', 'paused key', NULL, false, '2027-01-01 22:28:00.662909+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (108, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replacement"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-01 22:28:00.733919+00', 'key', 'pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', NULL, NULL, false, '2027-01-01 22:28:00.733919+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (109, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["lost its slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:28:00.743222+00', 'semaphore', 'released', 'released', '2027-01-01 22:28:02.771311+00', false, '2027-01-01 22:28:00.771311+00', NULL, NULL, NULL, NULL, true);
INSERT INTO public.pgbus_blocked_executions VALUES (120, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will overtake"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-01 22:28:00.859624+00', 'semaphore', 'payments', 'payments', NULL, false, '2027-01-01 22:28:00.859624+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (123, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:28:00.898018+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-01 22:28:00.898018+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (124, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:28:00.90691+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-01 22:28:00.90691+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_breakers VALUES ('service', '', 1, '2027-01-01 22:27:47.406757+00', 1, '2027-01-01 22:28:47.415889+00', false, 32, NULL, NULL, NULL, 300, '{"job": 32, "task": "app_0_3_0.tasks.behind_breaker", "queue": "default", "exception": "django_pgbus.exceptions.TryLater"}');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 36, NULL, '2027-01-08 23:27:42.608363+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:de80484f-8d9c-4387-9cdb-732415c3157f', 36, NULL, '2027-01-08 23:27:42.608363+00');
INSERT INTO public.pgbus_celery_ids VALUES ('0a2efdb1-f986-49f7-ae05-d89df7dcea24', 36, 1, '2027-01-08 23:27:42.608363+00');
INSERT INTO public.pgbus_celery_ids VALUES ('ecaa80d1-1763-4581-8efd-8deb48b180a6', 62, NULL, '2027-01-08 23:27:47+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 62, NULL, '2027-01-08 23:27:47+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:de80484f-8d9c-4387-9cdb-732415c3157f', 62, NULL, '2027-01-08 23:27:47+00');
INSERT INTO public.pgbus_celery_ids VALUES ('5c00873e-0494-4647-a146-1d5251431bb7', 33, -1, '2027-01-08 23:27:39.862819+00');
INSERT INTO public.pgbus_celery_ids VALUES ('a035a4cf-b59b-4b53-a5c6-fe38d4e1198b', 72, -1, '2027-01-08 23:27:48.120285+00');
INSERT INTO public.pgbus_celery_ids VALUES ('46b4239e-9aaa-4cb2-affc-f9b4ce84d2aa', 102, NULL, '2027-01-08 23:28:00.800639+00');
INSERT INTO public.pgbus_celery_ids VALUES ('c1a9e217-07fa-4744-8668-dc668a5a6875', 103, NULL, '2027-01-08 23:28:00.61992+00');
INSERT INTO public.pgbus_celery_ids VALUES ('known-id', 104, NULL, '2027-01-08 23:28:00.347162+00');
INSERT INTO public.pgbus_celery_ids VALUES ('f999dd5d-4336-4ad3-ae84-d1b0e61364ca', 105, NULL, '2027-01-08 23:28:00.197233+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:cab72f1a-4af8-43ef-a90f-e124de7bcbae', 105, NULL, '2027-01-08 23:28:00.197233+00');
INSERT INTO public.pgbus_celery_ids VALUES ('revoked-id', 0, NULL, '2027-01-09 01:28:00.710291+00');
INSERT INTO public.pgbus_celery_ids VALUES ('3d5c2978-a55e-4219-802d-ff53c168f6cb', 112, NULL, '2027-01-08 23:28:00.525482+00');
INSERT INTO public.pgbus_celery_ids VALUES ('3d5c2978-a55e-4219-802d-ff53c168f6cb', 0, NULL, '2027-01-09 01:28:00.821681+00');
INSERT INTO public.pgbus_compensations VALUES (24, 'release', 'upgrade_app.tasks.echo', 'default', 0, 'default', '{"args":["compensation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'nap', NULL, true);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'paid', 'concurrent waits', true);
INSERT INTO public.pgbus_dead_letters VALUES (2, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:46.700692+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:46.603512+00:00"}]', NULL, '2027-01-01 22:27:37.763622+00', 'exhausted', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.603512+00', '2027-01-01 22:27:46.914024+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (3, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["redriven"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:46.681605+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:46.615702+00:00"}]', NULL, '2027-01-01 22:27:37.77138+00', 'exhausted', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.615702+00', '2027-01-01 22:27:46.914024+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (8, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["member dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:46.693347+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:46.648533+00:00"}]', NULL, '2027-01-01 22:27:38.181741+00', 'exhausted', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:46.648533+00', '2027-01-01 22:27:46.914024+00', 6, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (38, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:47.320278+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n", "started_at": "2027-01-01T22:27:47.274816+00:00"}]', '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-01 22:27:42.630678+00', 'exhausted', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:47.274816+00', '2027-01-01 22:27:47.551432+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (29, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:47.271241+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_3_0/tasks.py\", line 62, in ordered\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:47.258327+00:00"}]', '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-01 22:27:39.00799+00', 'exhausted', '304f97a9-eb5a-463f-89b8-5314cedee856', '2027-01-01 22:27:47.258327+00', '2027-01-01 22:27:47.634086+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (72, 'celery', 0, 'app_0_5_0.tasks.failing', 'default', '{"args":["backed up"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_5_0.tasks.failing","id":"a035a4cf-b59b-4b53-a5c6-fe38d4e1198b","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"a035a4cf-b59b-4b53-a5c6-fe38d4e1198b","parent_id":null,"argsrepr":"[''backed up'']","kwargsrepr":"{}","origin":"gen6001@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"a035a4cf-b59b-4b53-a5c6-fe38d4e1198b","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"1d01aeaf-7968-486e-8292-18bbe95840a6"},"embed":{"callbacks":null,"errbacks":[{"task":"app_0_5_0.tasks.errback","args":[],"kwargs":{},"options":{},"subtask_type":null,"immutable":false}],"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "bfd45273-5732-40e0-84bb-800a6a814ddf", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:50.622456+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 102, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 258, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 61, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_5_0/tasks.py\", line 43, in failing\n    raise ValueError(name)\nValueError: backed up\n", "started_at": "2027-01-01T22:27:50.543166+00:00"}]', '[["celery", "unbound-rules"], {}]', '2027-01-01 22:27:48.057509+00', 'gave_up', 'bfd45273-5732-40e0-84bb-800a6a814ddf', '2027-01-01 22:27:50.543166+00', '2027-01-01 22:27:50.652121+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (97, 'default', 0, 'django_pgbus.brokers.inbox.redrive.receive_again', 'default', '{"args":[],"kwargs":{"inbox":"default","message_id":"message-refused","subject":"pgbus.shop.>","masked_body":"{\"task\": \"upgrade_app.tasks.tried_once\", \"args\": [\"message refused\"]}","headers":{}}}', 0, 1, '[{"attempt": 1, "exception": "django_pgbus.exceptions.MessageRefused", "failed_at": "2027-01-01T22:28:00.636419+00:00", "traceback": "django_pgbus.exceptions.MessageRefused: The task upgrade_app.tasks.tried_once is not listed in PGBUS[''INBOXES''][''default''][''TASKS'']. To accept the message, add the task there and retry the dead letter.", "started_at": "2027-01-01T22:28:00.636419+00:00"}]', NULL, '2027-01-01 22:28:00.636419+00', 'gave_up', NULL, NULL, '2027-01-01 22:28:00.636419+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (9, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:27:38.187056+00', '2027-01-01 22:32:38.185565+00', 'scheduled', 6, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (44, 'default', 0, 'app_0_6_0.tasks.await_replacement', 'default', '{"args":["holds the index"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:27:42.66709+00', '2027-01-01 22:32:42.666253+00', 'scheduled', 43, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (5, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:37.787418+00', '2027-01-01 22:28:46.827834+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (4, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:46.686944+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:46.609811+00:00"}]', NULL, '2027-01-01 22:27:37.77886+00', '2027-01-01 22:28:46.834493+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (22, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["member retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:46.888979+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:46.874542+00:00"}]', NULL, '2027-01-01 22:27:38.968031+00', '2027-01-01 22:28:46.995559+00', 'retry', 21, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (11, 'default', 0, 'app_0_2_0.tasks.sleeping', 'default', '{"args":["sleeping"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:38.723433+00', '2027-01-01 22:28:47.006381+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (12, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["receiving"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:38.729256+00', '2058-09-10 00:14:27.006418+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (13, 'default', 0, 'app_0_2_0.tasks.gathering', 'default', '{"args":["gathering"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:38.735162+00', '2027-01-01 23:27:47.078952+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (24, 'default', 0, 'app_0_3_0.tasks.compensated', 'default', '{"args":["compensated"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:38.984211+00', '2058-09-10 00:14:27.372962+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (62, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas middle"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"ecaa80d1-1763-4581-8efd-8deb48b180a6","shadow":null,"eta":"2027-01-01T22:32:47.360731+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"0a2efdb1-f986-49f7-ae05-d89df7dcea24","parent_id":"0a2efdb1-f986-49f7-ae05-d89df7dcea24","argsrepr":"[''canvas middle'']","kwargsrepr":"{}","origin":"gen6142@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"ecaa80d1-1763-4581-8efd-8deb48b180a6","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"d62a0416-0d59-4bd7-8a22-4eac9f36cab2"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"133834cb-bc9c-4e95-8fc7-71ea61d2d21a","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"de80484f-8d9c-4387-9cdb-732415c3157f","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-01 22:27:47.446743+00', '2027-01-01 22:32:47.360731+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (35, 'default', 0, 'app_0_4_0.tasks.logged', 'default', '{"args":["logged"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:47.359536+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_4_0/tasks.py\", line 17, in logged\n    fail_before_upgrade()\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:47.265617+00:00"}]', NULL, '2027-01-01 22:27:42.582951+00', '2027-01-01 22:28:47.467286+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (26, 'default', 0, 'app_0_3_0.tasks.retried_step', 'default', '{"args":["retried step"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:38.994912+00', '2027-01-01 22:28:47.522215+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (27, 'default', 0, 'app_0_3_0.tasks.impatient', 'default', '{"args":["impatient"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:38.998879+00', '2027-01-01 22:28:47.511594+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (49, 'default', 0, 'app_0_6_0.tasks.logs_privately', 'default', '{"args":["logged privately"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:47.474019+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 59, in logs_privately\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:47.472688+00:00"}]', NULL, '2027-01-01 22:27:42.717705+00', '2027-01-01 22:28:47.603371+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (78, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.439236+00', '2027-01-01 22:33:00.438496+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (79, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["not due"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.451217+00', '2027-01-31 22:28:00.450363+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (37, 'default', 0, 'app_0_5_0.tasks.backfill', 'default', '{"args":["backfill"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:47.447475+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 28, in backfill\n    return workflows.each(\"rows\", Row.objects.all(), fill, size=2)\n           ~~~~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/looping.py\", line 47, in each\n    loop.advance(step(step_name, work, atomic=atomic))\n                 ~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/run.py\", line 589, in wrapper\n    value = function(*args, **kwargs)\n  File \"django_pgbus/workflows/steps.py\", line 79, in step\n    stored = _run_atomic(run, name, func) if atomic else _store(run, name, func())\n                                                                           ~~~~^^\n  File \"django_pgbus/workflows/looping.py\", line 129, in _run_chunk\n    result = self.func(rows)\n  File \"app_0_5_0/tasks.py\", line 26, in fill\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:47.266998+00:00"}]', NULL, '2027-01-01 22:27:42.62746+00', '2027-01-01 22:28:47.545839+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (25, 'default', 0, 'app_0_3_0.tasks.concurrent_waits', 'default', '{"args":["concurrent waits"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:38.989239+00', '2027-01-01 22:28:47.535366+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (41, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in north"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:42.652006+00', '2058-09-10 00:14:27.5895+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (42, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in south"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"south","django_tenants":"south"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:42.658473+00', '2058-09-10 00:14:27.5895+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (58, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["child snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:46.976522+00', '2027-01-01 22:28:47.5895+00', 'snoozed', 56, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (60, 'default', 0, 'app_0_3_0.tasks.waits_forever', 'default', '{"args":[],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:47.351859+00', '2058-09-10 00:14:27.5895+00', 'snoozed', 59, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (61, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series",2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:47.504394+00', '2027-01-31 22:27:47.589469+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (15, 'default', 0, 'app_0_2_0.tasks.second_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:47.510111+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_2_0/tasks.py\", line 65, in second_link\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:47.494616+00:00"}]', NULL, '2027-01-01 22:27:46.972562+00', '2027-01-01 22:28:47.603371+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (47, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["retries without a slot"],"kwargs":{"fails":"before"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-01T22:27:47.478568+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 41, in charge\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-01T22:27:47.469577+00:00"}]', '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-01 22:27:42.69066+00', '2027-01-01 22:32:47.603371+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (86, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced"],"kwargs":{"revision":2},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.534946+00', '2027-01-01 22:29:00.534946+00', 'debounced', NULL, NULL, NULL, '38b4a64fe8c39ce4796afedfcc53fa6670caf199f0b4d12e5d7b68251f024bfd', '2027-01-01 22:28:00.530853+00');
INSERT INTO public.pgbus_delayed VALUES (88, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced again"],"kwargs":{"revision":1},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.542918+00', '2027-01-01 22:29:00.542918+00', 'debounced', NULL, NULL, NULL, '0672860c3a8042eeba12c1c0056076896ca2b7423ff6c4cbd3af3100b79c4133', NULL);
INSERT INTO public.pgbus_delayed VALUES (102, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery countdown"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"46b4239e-9aaa-4cb2-affc-f9b4ce84d2aa","shadow":null,"eta":"2027-01-01T22:33:00.682187+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"46b4239e-9aaa-4cb2-affc-f9b4ce84d2aa","parent_id":null,"argsrepr":"[''celery countdown'']","kwargsrepr":"{}","origin":"gen6001@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"46b4239e-9aaa-4cb2-affc-f9b4ce84d2aa","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"fed4053e-c7e4-4430-8415-9b742fd06daf"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-01 22:28:00.684108+00', '2027-01-01 22:33:00.682187+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (33, 'celery', 0, 'app_0_3_0.celery_app.retried', 'default', '{"options":{"max_attempts":4},"args":["celery retry"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.retried","id":"5c00873e-0494-4647-a146-1d5251431bb7","shadow":null,"eta":"2027-01-01T22:28:47.305050+00:00","expires":null,"group":null,"group_index":null,"retries":1,"timelimit":[null,null],"root_id":"5c00873e-0494-4647-a146-1d5251431bb7","parent_id":"5c00873e-0494-4647-a146-1d5251431bb7","argsrepr":"(''celery retry'',)","kwargsrepr":"{}","origin":"gen6001@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"5c00873e-0494-4647-a146-1d5251431bb7","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","origin":"gen6001@host","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"1cac9347-3f23-475f-8109-cc0ceebf25d2"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "304f97a9-eb5a-463f-89b8-5314cedee856", "attempt": 1, "exception": "celery.exceptions.Retry", "failed_at": "2027-01-01T22:27:47.474969+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 102, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 258, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 61, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_3_0/celery_app.py\", line 23, in retried\n    raise self.retry(countdown=60)\n          ~~~~~~~~~~^^^^^^^^^^^^^^\n  File \"site-packages/celery/app/task.py\", line 963, in retry\n    raise ret\ncelery.exceptions.Retry: Retry in 60s\n", "started_at": "2027-01-01T22:27:46.72469+00:00", "max_attempts": 4}]', '[["celery", "unbound-rules"], {}]', '2027-01-01 22:27:39.347642+00', '2027-01-01 22:28:47.479377+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (66, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series",0],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:47.683673+00', '2027-01-31 22:27:47.702033+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (75, 'celery', 100, 'django_pgbus.contrib.celery.running.call_errback', 'default', '{"options":{"sensitive":["packed"],"timeout":null,"max_attempts":5},"args": ["app_0_5_0.tasks.errback", ["W1tbInJlcXVlc3QiLCB7ImxhbmciOiAicHkiLCAidGFzayI6ICJhcHBfMF81XzAudGFza3MuZmFpbGluZyIsICJpZCI6ICJhMDM1YTRjZi1iNTliLTRiNTMtYTVjNi1mZTM4ZDRlMTE5OGIiLCAic2hhZG93IjogbnVsbCwgImV0YSI6IG51bGwsICJleHBpcmVzIjogbnVsbCwgImdyb3VwIjogbnVsbCwgImdyb3VwX2luZGV4IjogbnVsbCwgInJldHJpZXMiOiAwLCAidGltZWxpbWl0IjogW251bGwsIG51bGxdLCAicm9vdF9pZCI6ICJhMDM1YTRjZi1iNTliLTRiNTMtYTVjNi1mZTM4ZDRlMTE5OGIiLCAicGFyZW50X2lkIjogbnVsbCwgImFyZ3NyZXByIjogIlsnYmFja2VkIHVwJ10iLCAia3dhcmdzcmVwciI6ICJ7fSIsICJvcmlnaW4iOiAiZ2VuNjAwMUB2bSIsICJpZ25vcmVfcmVzdWx0IjogZmFsc2UsICJyZXBsYWNlZF90YXNrX25lc3RpbmciOiAwLCAic3RhbXBlZF9oZWFkZXJzIjogbnVsbCwgInN0YW1wcyI6IHt9LCAicHJvcGVydGllcyI6IHsiY29ycmVsYXRpb25faWQiOiAiYTAzNWE0Y2YtYjU5Yi00YjUzLWE1YzYtZmUzOGQ0ZTExOThiIiwgInJlcGx5X3RvIjogIjZlMTk3MTUzLWIwZjMtM2I3My05NWNkLTI4MjFhYjczYzVjNCIsICJkZWxpdmVyeV9tb2RlIjogMiwgImRlbGl2ZXJ5X2luZm8iOiB7ImV4Y2hhbmdlIjogIiIsICJyb3V0aW5nX2tleSI6ICJjZWxlcnkifSwgInByaW9yaXR5IjogMCwgImJvZHlfZW5jb2RpbmciOiBudWxsLCAiZGVsaXZlcnlfdGFnIjogIjFkMDFhZWFmLTc5NjgtNDg2ZS04MjkyLTE4YmJlOTU4NDBhNiJ9LCAicmVwbHlfdG8iOiAiNmUxOTcxNTMtYjBmMy0zYjczLTk1Y2QtMjgyMWFiNzNjNWM0IiwgImNvcnJlbGF0aW9uX2lkIjogImEwMzVhNGNmLWI1OWItNGI1My1hNWM2LWZlMzhkNGUxMTk4YiIsICJob3N0bmFtZSI6ICJjZWxlcnlAb2xkIiwgImRlbGl2ZXJ5X2luZm8iOiB7ImV4Y2hhbmdlIjogIiIsICJyb3V0aW5nX2tleSI6ICJjZWxlcnkiLCAicHJpb3JpdHkiOiAwLCAicmVkZWxpdmVyZWQiOiBmYWxzZX0sICJhcmdzIjogWyJiYWNrZWQgdXAiXSwgImt3YXJncyI6IHt9LCAiY2FsbGJhY2tzIjogbnVsbCwgImVycmJhY2tzIjogW3sidGFzayI6ICJhcHBfMF81XzAudGFza3MuZXJyYmFjayIsICJhcmdzIjogW10sICJrd2FyZ3MiOiB7fSwgIm9wdGlvbnMiOiB7fSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hhaW4iOiBudWxsLCAiY2hvcmQiOiBudWxsLCAiaXNfZWFnZXIiOiBmYWxzZSwgImNhbGxlZF9kaXJlY3RseSI6IGZhbHNlLCAidGltZV9saW1pdCI6IG51bGwsICJzb2Z0X3RpbWVfbGltaXQiOiBudWxsLCAiaGVhZGVycyI6IG51bGx9XSwgWyJlcnJvciIsIHsiZXhjX3R5cGUiOiAiVmFsdWVFcnJvciIsICJleGNfbWVzc2FnZSI6IFsiYmFja2VkIHVwIl0sICJleGNfbW9kdWxlIjogImJ1aWx0aW5zIn1dLCBbInZhbHVlIiwgIlRyYWNlYmFjayAobW9zdCByZWNlbnQgY2FsbCBsYXN0KTpcbiAgRmlsZSBcIi93b3JrL21haW4vLnZlbnYtY2ktMy4xNC9saWIvcHl0aG9uMy4xNC9zaXRlLXBhY2thZ2VzL2NlbGVyeS9hcHAvdHJhY2UucHlcIiwgbGluZSA1NjQsIGluIHRyYWNlX3Rhc2tcbiAgICBSID0gcmV0dmFsID0gZnVuKCphcmdzLCAqKmt3YXJncylcbiAgICAgICAgICAgICAgICAgfn5+Xl5eXl5eXl5eXl5eXl5eXl5cbiAgRmlsZSBcIi90bXAvdy9vbGQvZGphbmdvX3BnYnVzL2NvbnRyaWIvY2VsZXJ5L2VycmJhY2tzLnB5XCIsIGxpbmUgMTAyLCBpbiA8bGFtYmRhPlxuICAgIGxhbWJkYSBzZWxmLCAvLCAqYXJncywgKiprd2FyZ3M6IGFyb3VuZChzZWxmLCBwYXJ0aWFsKG1ldGhvZCwgc2VsZiksICphcmdzLCAqKmt3YXJncylcbiAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICB+fn5+fn5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXG4gIEZpbGUgXCIvdG1wL3cvb2xkL2RqYW5nb19wZ2J1cy9jb250cmliL2NlbGVyeS9lbmRpbmcucHlcIiwgbGluZSAyNTgsIGluIF9jYWxsX2luX3J1blxuICAgIHJldHVybiBlbmRpbmcuY2FsbCh0YXNrLCBwYXJ0aWFsKGZ1bmN0aW9uLCAqYXJncywgKiprd2FyZ3MpKSBpZiBlbmRpbmcgZWxzZSBmdW5jdGlvbigqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgIH5+fn5+fn5+fn5+Xl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXG4gIEZpbGUgXCIvdG1wL3cvb2xkL2RqYW5nb19wZ2J1cy9jb250cmliL2NlbGVyeS9lbmRpbmcucHlcIiwgbGluZSA2MSwgaW4gY2FsbFxuICAgIHZhbHVlID0gZnVuY3Rpb24oKVxuICBGaWxlIFwiL3dvcmsvbWFpbi8udmVudi1jaS0zLjE0L2xpYi9weXRob24zLjE0L3NpdGUtcGFja2FnZXMvY2VsZXJ5L2FwcC90cmFjZS5weVwiLCBsaW5lIDg4MywgaW4gX19wcm90ZWN0ZWRfY2FsbF9fXG4gICAgcmV0dXJuIHNlbGYucnVuKCphcmdzLCAqKmt3YXJncylcbiAgICAgICAgICAgfn5+fn5+fn5eXl5eXl5eXl5eXl5eXl5eXlxuICBGaWxlIFwiL3RtcC93L2NsZWFyL3Rlc3RzL2NvbXBhdGliaWxpdHkvcHJvamVjdC9hcHBfMF81XzAvdGFza3MucHlcIiwgbGluZSA0MywgaW4gZmFpbGluZ1xuICAgIHJhaXNlIFZhbHVlRXJyb3IobmFtZSlcblZhbHVlRXJyb3I6IGJhY2tlZCB1cFxuIl1dLCB7fV0=", "application/json", "utf-8"]], "kwargs": {},"context":{"language": "en-us", "timezone": "America/Chicago"}}', 0, 0, NULL, '[["celery-errbacks"], {}]', '2027-01-01 22:27:50.639626+00', '2027-01-01 22:28:28.184677+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_election VALUES ('dispatcher', 'bfd45273-5732-40e0-84bb-800a6a814ddf', '2027-01-01 22:28:30.246905+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-handled', '2027-01-01 22:27:38.977117+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-ready', '2027-01-01 22:28:00.632094+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-refused', '2027-01-01 22:28:00.635689+00');
INSERT INTO public.pgbus_inboxes VALUES ('default', 'c752cb4b-db2c-45fe-b8fb-89514fda6738', '2027-01-01 22:27:50.669543+00', '2027-01-01 22:27:50.668872+00', NULL, '', NULL, 0, 0, 0, 0, 0, NULL, '{"bytes": 0, "max_age": 604800.0, "pending": 0, "is_ahead": null, "messages": 0, "replicas": 3, "max_bytes": null, "is_waiting": null, "is_volatile": false, "max_payload": 1048576, "discards_old": true, "last_fetched": "", "max_messages": null, "last_sequence": 0, "read_sequence": null, "dropped_unread": 0, "first_sequence": 0, "last_broker_id": "", "unacknowledged": 0, "first_stored_at": null, "duplicate_window": 120.0, "acknowledged_floor": 0, "needs_subscription": false, "max_messages_per_subject": null}');
INSERT INTO public.pgbus_job_logs VALUES (35, 1, 1, '2027-01-01 22:27:47.337Z WARNING app_0_4_0.tasks: Zoë signs in with ********.', 0, '', '2027-01-01 22:27:47.461636+00', '2027-01-01 23:27:47.461636+00');
INSERT INTO public.pgbus_job_logs VALUES (49, 1, 1, '', 0, '[Some lines were not stored, because they went only to a log handler that may redact them (PrivateHandler). Look for them in the project''s own log.]', '2027-01-01 22:27:47.572836+00', '2027-01-01 23:27:47.572836+00');
INSERT INTO public.pgbus_levels VALUES ('default', 0, false, '2027-01-01 22:27:37.75854+00');
INSERT INTO public.pgbus_levels VALUES ('@events', 0, false, '2027-01-01 22:27:38.214072+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 0, false, '2027-01-01 22:27:39.353921+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 100, false, '2027-01-01 22:27:50.670263+00');
INSERT INTO public.pgbus_levels VALUES ('mail', 10, false, '2027-01-01 22:28:00.433903+00');
INSERT INTO public.pgbus_limit_overrides VALUES (1, 'semaphore', 'resumed key', '', 0, NULL, '2027-01-01 22:28:00.648525+00');
INSERT INTO public.pgbus_limit_overrides VALUES (2, 'semaphore', 'paused key', '', 0, NULL, '2027-01-01 22:28:00.660025+00');
INSERT INTO public.pgbus_messages VALUES (67, 'default', 0, 'upgrade_app.tasks.interrupted', 'default', '{"args":["running"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:48.037089+00', 53, false, true, false, '2027-01-01 22:28:30.222257+00', '2027-01-01 22:27:48.037089+00', '2027-01-01 22:27:50.406579+00', 'bfd45273-5732-40e0-84bb-800a6a814ddf', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (76, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["ready"],"kwargs":{"value":["Zoë",1,null]},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.402296+00', 62, false, false, false, NULL, '2027-01-01 22:28:00.402296+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (77, 'mail', 10, 'upgrade_app.tasks.echo', 'default', '{"args":["ready with priority"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.421307+00', 63, false, false, false, NULL, '2027-01-01 22:28:00.421307+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (80, 'default', 0, 'upgrade_app.tasks.unique', 'default', '{"args":["unique"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "unique", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-01 22:28:00.459011+00', 64, false, false, false, NULL, '2027-01-01 22:28:00.459011+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (83, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-01 22:28:00.498148+00', 65, false, false, false, NULL, '2027-01-01 22:28:00.498148+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', false);
INSERT INTO public.pgbus_messages VALUES (84, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":3},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-01 22:28:00.50268+00', 66, false, false, false, NULL, '2027-01-01 22:28:00.50268+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000003', 'orders.ready', false);
INSERT INTO public.pgbus_messages VALUES (71, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replaced"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-01 22:27:48.050975+00', 57, false, true, true, '2027-01-01 22:28:30.222257+00', '2027-01-01 22:27:48.050975+00', '2027-01-01 22:27:50.406579+00', 'bfd45273-5732-40e0-84bb-800a6a814ddf', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (68, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["slot holder"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:27:48.040005+00', 54, false, true, false, '2027-01-01 22:28:30.222257+00', '2027-01-01 22:27:48.040005+00', '2027-01-01 22:27:50.406579+00', 'bfd45273-5732-40e0-84bb-800a6a814ddf', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (69, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":2},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-01 22:27:48.044321+00', 55, false, true, false, '2027-01-01 22:28:30.222257+00', '2027-01-01 22:27:48.044321+00', '2027-01-01 22:27:50.406579+00', 'bfd45273-5732-40e0-84bb-800a6a814ddf', NULL, '00000000-0000-0000-0000-000000000002', 'orders.interrupted', false);
INSERT INTO public.pgbus_messages VALUES (70, 'default', 0, 'app_0_4_0.tasks.in_child', 'default', '{"args":["in a child"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-01 22:27:48.04896+00', 56, false, true, false, '2027-01-01 22:28:30.222257+00', '2027-01-01 22:27:48.04896+00', '2027-01-01 22:27:50.406579+00', 'bfd45273-5732-40e0-84bb-800a6a814ddf', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (73, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["refreshing"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-01 22:27:48.06009+00', 59, false, true, false, '2027-01-01 22:28:30.222257+00', '2027-01-01 22:27:48.06009+00', '2027-01-01 22:27:50.406579+00', 'bfd45273-5732-40e0-84bb-800a6a814ddf', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (85, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["sent early"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.521251+00', 67, false, false, false, NULL, '2027-01-01 22:28:00.521251+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (89, 'default', 0, 'app_0_2_0.tasks.secret', 'default', '{"args":["secret"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "hunter2-hunter2", "name": "********", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-01 22:28:00.551037+00', 68, false, false, false, NULL, '2027-01-01 22:28:00.551037+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (90, 'default', 0, 'app_0_2_0.tasks.always_fails', 'default', '{"options":{"max_attempts":1,"timeout":30.0},"args":["one attempt"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.562762+00', 69, false, false, false, NULL, '2027-01-01 22:28:00.562762+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (91, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"options":{"expires":1.0},"args":["expired"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.573265+00', 70, false, false, false, NULL, '2027-01-01 22:28:00.573265+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (92, 'default', 0, 'app_0_2_0.tasks.typed', 'default', '{"args":["typed"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.579359+00', 71, false, false, false, NULL, '2027-01-01 22:28:00.579359+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (93, 'default', 0, 'app_0_2_0.tasks.in_context', 'default', '{"args":["in context"],"kwargs":{},"context":{"language":"de","timezone":"Asia/Tokyo","app_0_2_0.middleware.TenantMiddleware":"acme","django_tenants":"acme"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.605561+00', 72, false, false, false, NULL, '2027-01-01 22:28:00.605561+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (95, 'default', 0, 'django_pgbus.tasks.batching.hooks.hooks_not_completed', 'default', '{"args":[94],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.60913+00', 73, false, false, false, NULL, '2027-01-01 22:28:00.612214+00', NULL, NULL, 94, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (96, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message ready"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.633093+00', 74, false, false, false, NULL, '2027-01-01 22:28:00.633093+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (100, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["behind the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}}]', '2027-01-01 22:28:00.671385+00', 75, false, false, false, NULL, '2027-01-01 22:28:00.671385+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (101, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"slot":"2027-01-01T22:28:00.678650+00:00","args":["manual run"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.679602+00', 76, false, false, false, NULL, '2027-01-01 22:28:00.679602+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (103, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery compressed"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"c1a9e217-07fa-4744-8668-dc668a5a6875","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"c1a9e217-07fa-4744-8668-dc668a5a6875","parent_id":null,"argsrepr":"[''celery compressed'']","kwargsrepr":"{}","origin":"gen6001@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{},"compression":"application/x-gzip"},"properties":{"correlation_id":"c1a9e217-07fa-4744-8668-dc668a5a6875","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"5b1a8c4a-2d68-4d6f-8fc9-8d34f07ee905"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-01 22:28:00.687653+00', 77, false, false, false, NULL, '2027-01-01 22:28:00.687653+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (104, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery revoked after the upgrade"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"known-id","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"known-id","parent_id":null,"argsrepr":"[''celery revoked after the upgrade'']","kwargsrepr":"{}","origin":"gen6001@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"known-id","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"aaecfce7-bb50-4992-ad4e-e70fe73d3f7f"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-01 22:28:00.69117+00', 78, false, false, false, NULL, '2027-01-01 22:28:00.69117+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (105, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery link"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"f999dd5d-4336-4ad3-ae84-d1b0e61364ca","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"f999dd5d-4336-4ad3-ae84-d1b0e61364ca","parent_id":null,"argsrepr":"(''celery link'',)","kwargsrepr":"{}","origin":"gen6001@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"f999dd5d-4336-4ad3-ae84-d1b0e61364ca","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"36823c6a-97e1-46d5-8893-4dc5a8adca2e"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"app_0_3_0.celery_app.note","args":["2"],"kwargs":{},"options":{"task_id":"cab72f1a-4af8-43ef-a90f-e124de7bcbae","reply_to":"6e197153-b0f3-3b73-95cd-2821ab73c5c4"},"subtask_type":null,"immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-01 22:28:00.696397+00', 79, false, false, false, NULL, '2027-01-01 22:28:00.696397+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (110, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["got the slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:28:00.747656+00', 81, false, false, false, NULL, '2027-01-01 22:28:00.788319+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (111, '@events', 0, 'invoicing', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.796779+00', 82, false, false, false, NULL, '2027-01-01 22:28:00.796779+00', NULL, NULL, NULL, '01a2d35d-f89c-74e6-b960-53ee6bc4b6f9', 'invoices.before', false);
INSERT INTO public.pgbus_messages VALUES (113, 'celery', 100, 'django_pgbus.contrib.celery.running.report_ends', 'default', '{"options":{"sensitive":["*"]},"args":[112, false, "{\"task\" : \"app_0_3_0.celery_app.note\", \"state\" : \"discarded\", \"note\" : \"\", \"delivery\" : 0, \"payload\" : \"{\\\"args\\\":[\\\"celery unreported\\\"],\\\"kwargs\\\":{},\\\"celery\\\":{\\\"content-encoding\\\":\\\"utf-8\\\",\\\"content-type\\\":\\\"application/json\\\",\\\"headers\\\":{\\\"lang\\\":\\\"py\\\",\\\"task\\\":\\\"app_0_3_0.celery_app.note\\\",\\\"id\\\":\\\"3d5c2978-a55e-4219-802d-ff53c168f6cb\\\",\\\"shadow\\\":null,\\\"eta\\\":null,\\\"expires\\\":null,\\\"group\\\":null,\\\"group_index\\\":null,\\\"retries\\\":0,\\\"timelimit\\\":[null,null],\\\"root_id\\\":\\\"3d5c2978-a55e-4219-802d-ff53c168f6cb\\\",\\\"parent_id\\\":null,\\\"argsrepr\\\":\\\"(''celery unreported'',)\\\",\\\"kwargsrepr\\\":\\\"{}\\\",\\\"origin\\\":\\\"gen6001@host\\\",\\\"ignore_result\\\":false,\\\"replaced_task_nesting\\\":0,\\\"stamped_headers\\\":null,\\\"stamps\\\":{}},\\\"properties\\\":{\\\"correlation_id\\\":\\\"3d5c2978-a55e-4219-802d-ff53c168f6cb\\\",\\\"reply_to\\\":\\\"6e197153-b0f3-3b73-95cd-2821ab73c5c4\\\",\\\"delivery_mode\\\":2,\\\"delivery_info\\\":{\\\"exchange\\\":\\\"\\\",\\\"routing_key\\\":\\\"celery\\\"},\\\"priority\\\":0,\\\"body_encoding\\\":null,\\\"delivery_tag\\\":\\\"580b1afe-b0ef-481e-bdf5-147b82457dfa\\\"},\\\"embed\\\":{\\\"callbacks\\\":null,\\\"errbacks\\\":null,\\\"chain\\\":null,\\\"chord\\\":null}},\\\"context\\\":{\\\"language\\\":\\\"en-us\\\",\\\"timezone\\\":\\\"America/Chicago\\\"}}\", \"errors\" : null, \"result\" : null}"],"kwargs":{}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-01 22:28:00.820627+00', 84, false, false, false, NULL, '2027-01-01 22:28:00.820627+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (114, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["will fail"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-01 22:28:00.825104+00', 85, false, false, false, NULL, '2027-01-01 22:28:00.825104+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (115, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"options":{"expires":1.0},"args":["will expire"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-01 22:28:00.827178+00', 86, false, false, false, NULL, '2027-01-01 22:28:00.827178+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (117, 'default', 0, 'app_0_5_0.tasks.report', 'default', '{"args":["report"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"unique": {"key": "north:report", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-01 22:28:00.830581+00', 88, false, false, false, NULL, '2027-01-01 22:28:00.830581+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (118, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":116,"path":"app_0_5_0.tasks.followed","reason":"cancelled","exception":"django_pgbus.exceptions.JobCancelled","traceback":"The job was cancelled."}},"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, NULL, '2027-01-01 22:28:00.851321+00', 89, false, false, false, NULL, '2027-01-01 22:28:00.851321+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (119, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will release its slot"],"kwargs":{"fails":"always"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-01 22:28:00.855191+00', 90, false, false, false, NULL, '2027-01-01 22:28:00.855191+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (121, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"billing:Zoë-60","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-01 22:28:00.866623+00', 91, false, false, false, NULL, '2027-01-01 22:28:00.866623+00', NULL, NULL, NULL, 'd868ec5a-98c5-5329-a37a-961ae82d0422', 'members.paid', false);
INSERT INTO public.pgbus_messages VALUES (52, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["has the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-01 22:27:42.735827+00', 92, false, false, false, NULL, '2027-01-01 22:28:00.886807+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (122, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-01 22:28:00.892684+00', 93, false, false, false, NULL, '2027-01-01 22:28:00.892684+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (54, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["woken long ago"],"kwargs":{"key":"overdue"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-01 22:27:42.750425+00', 94, false, false, false, NULL, '2027-01-01 22:28:00.930158+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000001', 'upgrade_app.handlers.on_order@public', 10, 1, '2027-01-01 22:27:46.587199+00', '2027-01-01 22:27:46.763303+00', NULL, '2027-01-01 22:27:46.763303+00');
INSERT INTO public.pgbus_processed_events VALUES ('af678f0b-7814-5f24-b6e0-41b71e2dd885', 'app_0_5_0.handlers.on_member@north', 40, 1, '2027-01-01 22:27:46.540561+00', '2027-01-01 22:27:46.763303+00', NULL, '2027-01-01 22:27:46.763303+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000032', 'app_0_5_0.handlers.on_member@north', 39, 1, '2027-01-01 22:27:46.587199+00', '2027-01-01 22:27:46.889651+00', NULL, '2027-01-01 22:27:46.889651+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000002', 'upgrade_app.handlers.on_order@public', 69, 1, '2027-01-01 22:27:50.517936+00', '2027-01-01 22:28:00.234872+00', '2027-01-01 22:28:30.234872+00', NULL);
INSERT INTO public.pgbus_progress VALUES (14, 1, 1, 2, 'half', '2027-01-01 22:27:46.945732+00', '2027-01-08 23:27:46.945732+00');
INSERT INTO public.pgbus_progress VALUES (37, 1, 2, 5, 'rows', '2027-01-01 22:27:47.478473+00', '2027-01-08 23:27:47.478473+00');
INSERT INTO public.pgbus_rate_limits VALUES ('carrier', '', 1, 300, 1, '2027-01-01 22:32:47.779541+00', '2027-01-01 22:32:47.579541+00', '[]');
INSERT INTO public.pgbus_releases VALUES ('61e6abe1c26f6afa2b1f2c1751b40299', '1880d447552b3e85eea5f3efd15874e3', '["app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}}', '2027-01-01 22:27:41.569355+00', '2027-01-01 22:27:41.569355+00', '2027-01-01 22:27:41.569355+00', NULL);
INSERT INTO public.pgbus_releases VALUES ('bc210914235346d8101117a1970b56ea', '9970152f94f7c34194e03ee5268087b5', '["app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}}', '2027-01-01 22:27:37.07352+00', '2027-01-01 22:27:42.447898+00', '2027-01-01 22:27:42.447898+00', NULL);
INSERT INTO public.pgbus_releases VALUES ('95c89f9a3cab7d9bd3f25455699ce4f7', '1880d447552b3e85eea5f3efd15874e3', '["app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {}, "", []]}, "group": {"changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"celery.map": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.chain": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord": ["", {"context": false, "parameters": [["header", 1, true], ["body", 1, true], ["partial_args", 1, false], ["interval", 1, false], ["countdown", 1, false], ["max_retries", 1, false], ["eager", 1, false], ["kwargs", 4, true]]}, "", []], "celery.group": ["", {"context": false, "parameters": [["tasks", 1, true], ["result", 1, true], ["group_id", 1, true], ["partial_args", 1, true], ["add_to_parent", 1, false]]}, "", []], "celery.chunks": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true], ["n", 1, true]]}, "", []], "celery.starmap": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.accumulate": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord_unlock": ["", {"context": false, "parameters": [["group_id", 1, true], ["callback", 1, true], ["interval", 1, false], ["max_retries", 1, false], ["result", 1, false], ["Result", 1, false], ["GroupResult", 1, false], ["result_from_tuple", 1, false], ["kwargs", 4, true]]}, "", []], "app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "celery.backend_cleanup": ["", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.errback": ["", {"context": false, "parameters": [["request", 1, true], ["error", 1, true], ["traceback", 1, true]]}, "", []], "app_0_5_0.tasks.failing": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.note": ["", {"context": false, "parameters": [["words", 2, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.celery_app.holds": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.retried": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.holds_late": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["id", 1, true], ["terminated", 1, true], ["copied", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["name", 1, true], ["packed", 1, true]]}, "", []]}, "Celery task": {"celery.map": ["", {}, "", []], "celery.chain": ["", {}, "", []], "celery.chord": ["", {}, "", []], "celery.group": ["", {}, "", []], "celery.chunks": ["", {}, "", []], "celery.starmap": ["", {}, "", []], "celery.accumulate": ["", {}, "", []], "celery.chord_unlock": ["", {}, "", []], "celery.backend_cleanup": ["", {}, "", []], "app_0_5_0.tasks.errback": ["", {}, "", []], "app_0_5_0.tasks.failing": ["", {}, "", []], "app_0_3_0.celery_app.note": ["", {}, "", []], "app_0_3_0.celery_app.holds": ["", {}, "", []], "app_0_3_0.celery_app.retried": ["", {}, "", []], "app_0_3_0.celery_app.holds_late": ["", {}, "", []]}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []], "django_pgbus.contrib.celery.running": ["", {"queues": ["default"]}, "", []]}}', '2027-01-01 22:27:41.569355+00', '2027-01-01 22:27:41.569355+00', NULL, '2027-01-01 22:27:50.720598+00');
INSERT INTO public.pgbus_run_counts VALUES (1, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'upgrade_app.tasks.echo', false, 5, 0, 0, 0, 0, 0, 0.2140194940004676, 33.791644012999996, 0.08066665700016529, '{0,0,2,0,3,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,1,0,0,0,4,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (2, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'upgrade_app.tasks.snoozed', false, 0, 0, 0, 2, 0, 0, 0.07203959000003124, 9.329748837999887, 0.06545028599998659, '{0,1,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,1,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (3, 'raw', '2027-01-01 22:27:47.71789+00', '@events', 'upgrade_app.handlers.on_order', true, 1, 0, 0, 0, 0, 0, 0.060663623999971605, 8.457448354000007, 0.060663623999971605, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (4, 'raw', '2027-01-01 22:27:47.71789+00', '@events', 'app_0_5_0.handlers.on_member', true, 2, 0, 0, 0, 0, 0, 0.19231626399982815, 8.006655190999936, 0.14194887799999378, '{0,0,0,0,1,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (5, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'upgrade_app.tasks.retried', false, 0, 2, 0, 0, 0, 0, 0.09156972100004168, 16.63257383700011, 0.07713294099994528, '{0,0,1,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,2,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (6, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'upgrade_app.tasks.tried_once', false, 0, 0, 3, 0, 0, 0, 0.20789697599980173, 26.106369828000197, 0.09718045300019185, '{0,0,0,1,2,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,3,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (7, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_2_0.tasks.first_link', false, 1, 0, 0, 0, 0, 0, 0.014522839999926873, 7.832244320999962, 0.014522839999926873, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (8, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_2_0.tasks.sleeping', false, 0, 0, 0, 1, 0, 0, 0.2719547239998974, 7.920724946000064, 0.2719547239998974, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (9, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_2_0.tasks.receiving', false, 0, 0, 0, 1, 0, 0, 0.25707027099997504, 7.923331930000131, 0.25707027099997504, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (10, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_2_0.tasks.rate_limited', false, 1, 0, 0, 0, 0, 0, 0.005081824999933815, 0.07179842499999722, 0.005081824999933815, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (11, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_2_0.tasks.gathering', false, 0, 0, 0, 1, 0, 0, 0.17461292200005119, 8.022296207999943, 0.17461292200005119, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (12, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (13, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_3_0.tasks.compensated', false, 0, 0, 0, 1, 0, 0, 0.15806770400013193, 8.208162499000082, 0.15806770400013193, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (14, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_4_0.tasks.logged', false, 0, 1, 0, 0, 0, 0, 0.0939188270001523, 4.640422149000187, 0.0939188270001523, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (15, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_3_0.tasks.impatient', false, 0, 0, 0, 1, 0, 0, 0.14762432400016223, 8.196569963000002, 0.14762432400016223, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (16, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_5_0.tasks.followed', false, 0, 0, 1, 0, 0, 0, 0.045461567000074865, 4.6001877429998785, 0.045461567000074865, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (17, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_3_0.tasks.retried_step', false, 0, 0, 0, 1, 0, 0, 0.1598469489999843, 8.199940552000044, 0.1598469489999843, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (18, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_3_0.tasks.behind_breaker', false, 0, 0, 0, 1, 0, 0, 0.11226912100005393, 8.160455787000046, 0.11226912100005393, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (19, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_5_0.tasks.backfill', false, 0, 1, 0, 0, 0, 0, 0.18047687200009932, 4.596472701000039, 0.18047687200009932, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (20, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_3_0.tasks.series', false, 1, 0, 0, 1, 0, 0, 0.16330521600002612, 8.260247814000195, 0.15326502900006744, '{0,0,1,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (21, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_5_0.tasks.receiving', false, 0, 0, 0, 3, 0, 0, 0.24635789399985697, 14.03328677400009, 0.12164629600010812, '{0,0,0,0,2,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,3,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (22, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_3_0.tasks.ordered', false, 0, 0, 1, 0, 0, 0, 0.012914485000010245, 8.205758889000208, 0.012914485000010245, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (23, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_6_0.tasks.logs_privately', false, 0, 1, 0, 0, 0, 0, 0.0013308019999840326, 4.6973907580002106, 0.0013308019999840326, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (24, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_6_0.tasks.charge', false, 1, 1, 0, 0, 0, 0, 0.015502822000144079, 4.727475537000146, 0.008991322000156288, '{0,2,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,1,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (25, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_7_0.tasks.poll', false, 3, 0, 0, 1, 0, 0, 0.044841935999784255, 4.712405260999958, 0.028095444999962638, '{0,3,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{1,1,1,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (26, 'raw', '2027-01-01 22:27:47.71789+00', 'celery', 'app_0_3_0.celery_app.note', false, 1, 0, 0, 0, 0, 0, 0.6971627189998344, 4.155571762999898, 0.6971627189998344, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (27, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_2_0.tasks.second_link', false, 0, 1, 0, 0, 0, 0, 0.015495406999889383, 0.5023563839999952, 0.015495406999889383, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (28, 'raw', '2027-01-01 22:27:47.71789+00', 'celery', 'app_0_3_0.celery_app.retried', false, 0, 1, 0, 0, 0, 0, 0.7502791900001284, 7.359167135000234, 0.7502791900001284, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (29, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_3_0.tasks.concurrent_waits', false, 0, 0, 0, 1, 0, 0, 0.20130230400013716, 8.203795876999948, 0.20130230400013716, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (30, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_3_0.tasks.waits_forever', false, 0, 0, 0, 1, 0, 0, 0.036923995999814, 0.13199443700000302, 0.036923995999814, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (31, 'raw', '2027-01-01 22:27:47.71789+00', 'default', 'app_0_5_0.tasks.clean_up', false, 1, 0, 0, 0, 0, 0, 0.006341490000068006, 0.030316959999936444, 0.006341490000068006, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (32, 'raw', '2027-01-01 22:27:51.422305+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_schedule_versions VALUES ('4469a4791f1ca28374b369b410d9c481', '2027-01-01 22:27:46.147662+00', '2027-01-01 22:28:30.15416+00');
INSERT INTO public.pgbus_schedules VALUES (1, 'app_0_2_0.tasks.leap_day', 'app_0_2_0.tasks.leap_day', '{"args":[],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', '["4469a4791f1ca28374b369b410d9c481"]', NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-01 22:27:46.2745+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (2, 'due', 'upgrade_app.tasks.echo', '{"args":["scheduled"],"kwargs":{}}', NULL, NULL, NULL, NULL, '00:05:00', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2027-01-01 22:30:00+00', '2027-01-01 22:30:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-01 22:28:00.621014+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (3, 'paused', 'upgrade_app.tasks.echo', '{"args":["scheduled while paused"],"kwargs":{}}', NULL, NULL, NULL, '* * * * *', NULL, 'Europe/Berlin', 'latest', 100, 'allow', NULL, NULL, '2027-01-01 22:28:00.629725+00', '', '2027-01-01 22:29:00+00', '2027-01-01 22:29:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-01 22:28:00.626302+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (4, 'by hand', 'upgrade_app.tasks.echo', '{"args":["manual run"],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', '2027-01-01 22:28:00.67865+00', 101, '2027-01-01 22:28:00.680469+00', NULL, '', NULL, '2027-01-01 22:28:00.675365+00', '{"runs": [[101, 1798842480678650, true]], "periods": [], "last_job_id": 101}', NULL);
INSERT INTO public.pgbus_schedules VALUES (5, 'yearly', 'upgrade_app.tasks.echo', '{"args":["yearly"],"kwargs":{}}', NULL, NULL, NULL, NULL, '365 days', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, '2027-01-01 22:28:00.841984+00', '', '2027-12-18 00:00:00+00', '2027-12-18 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-01 22:28:00.838027+00', NULL, 'north');
INSERT INTO public.pgbus_semaphore_slots VALUES (29, 'account', 1, 900, NULL, '2027-01-01 22:27:39.00799+00', true);
INSERT INTO public.pgbus_semaphore_slots VALUES (68, 'printer', 1, 900, '2027-01-01 22:43:00.227073+00', '2027-01-01 22:27:48.040005+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (110, 'released', 1, 900, NULL, '2027-01-01 22:28:00.788319+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (119, 'payments', 1, 900, NULL, '2027-01-01 22:28:00.855191+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (122, 'feeds', 1, 900, NULL, '2027-01-01 22:28:00.892684+00', false);
INSERT INTO public.pgbus_semaphores VALUES ('account', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('printer', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('released', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('payments', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('feeds', '', 1);
INSERT INTO public.pgbus_steps VALUES (11, 'before sleep', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-01 22:27:46.832479+00', '2027-01-01 22:27:46.839283+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'declined', 'step', 2, 'failed', '{"args":["no funds"],"attributes":{"reason":"no funds"},"classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"details":{"$":"error","classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"args":["no funds"],"attributes":{"reason":"no funds"},"str":"no funds"},"turn":[1798842466.839283,1]}', NULL, NULL, NULL, false, 1, '2027-01-01 22:27:46.875374+00', '2027-01-01 22:27:46.886321+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'nap', 'sleep', 3, 'waiting', NULL, NULL, NULL, '2027-01-01 22:28:46.906733+00', false, 1, '2027-01-01 22:27:46.872365+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (24, 'release', 'on_cancel', 1, 'done', '{"task":"upgrade_app.tasks.echo"}', NULL, NULL, NULL, false, 1, '2027-01-01 22:27:47.216719+00', '2027-01-01 22:27:47.217259+00', 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (24, 'paid', 'receive', 2, 'waiting', NULL, 'compensated', NULL, NULL, false, 1, '2027-01-01 22:27:47.262199+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (42, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-01 22:27:47.44044+00', NULL, '6fffb537c7a1faa8', 'south');
INSERT INTO public.pgbus_steps VALUES (13, 'children', 'gather', 1, 'waiting', '{"children": [57, 58]}', NULL, 56, NULL, false, 1, '2027-01-01 22:27:46.936306+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (37, 'rows', 'step', 1, 'done', '{"last":["00000000-0000-0000-0000-000000000005"],"rows":5}', NULL, NULL, NULL, false, 1, '2027-01-01 22:27:47.328274+00', '2027-01-01 22:27:47.369036+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (37, 'rows:1', 'step', 2, 'done', '{"last":["00000000-0000-0000-0000-000000000002"],"rows":2}', NULL, NULL, NULL, false, 1, '2027-01-01 22:27:47.374243+00', '2027-01-01 22:27:47.402108+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (61, 'next month', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-01-31 22:27:47.548012+00', false, 1, '2027-01-01 22:27:47.547984+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (26, 'book (next attempt)', 'sleep', 2, 'waiting', '{"failures": 1}', NULL, NULL, '2027-01-01 22:28:47.381173+00', false, 1, '2027-01-01 22:27:47.271949+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_steps VALUES (27, 'children', 'gather', 1, 'waiting', '{"children": [60]}', NULL, 59, '2027-01-01 22:28:47.38457+00', false, 1, '2027-01-01 22:27:47.253247+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (41, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-01 22:27:47.349368+00', NULL, '6fffb537c7a1faa8', 'north');
INSERT INTO public.pgbus_steps VALUES (60, 'never', 'receive', 1, 'waiting', NULL, 'never', NULL, NULL, false, 1, '2027-01-01 22:27:47.511444+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (25, 'nap', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-01-01 22:28:47.431626+00', false, 1, '2027-01-01 22:27:47.431578+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (25, 'paid', 'receive', 2, 'waiting', NULL, 'concurrent waits', NULL, NULL, false, 1, '2027-01-01 22:27:47.456866+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (54, 'approval', 'receive', 1, 'waiting', NULL, 'overdue', NULL, NULL, false, 1, '2027-01-01 22:27:47.497686+00', NULL, '6fffb537c7a1faa8', 'public');
INSERT INTO public.pgbus_steps VALUES (66, 'pause', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-01-31 22:27:47.690264+00', false, 1, '2027-01-01 22:27:47.690239+00', NULL, 'afe3242c32c33a51', NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'before receiving', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-01 22:27:46.833825+00', '2027-01-01 22:27:46.84263+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'paid', 'receive', 2, 'waiting', NULL, 'receiving', NULL, NULL, false, 1, '2027-01-01 22:27:46.862759+00', NULL, 'c9ef6ec13adc5aed', 'public');
INSERT INTO public.pgbus_stream_1_p0 VALUES (1, '2027-01-01 22:27:42.592658+00', '1');
INSERT INTO public.pgbus_stream_1_p0 VALUES (2, '2027-01-01 22:28:00.80512+00', '2');
INSERT INTO public.pgbus_stream_2_p0 VALUES (1, '2027-01-01 22:27:38.218732+00', '{"number":1}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (2, '2027-01-01 22:27:38.218732+00', '{"number":2}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (3, '2027-01-01 22:27:38.218732+00', '{"number":3}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (4, '2027-01-01 22:27:38.218732+00', '{"number":4}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (5, '2027-01-01 22:27:48.047202+00', '{"number":5}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (6, '2027-01-01 22:28:00.506963+00', '{"number":6}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (7, '2027-01-01 22:28:00.506963+00', '{"number":7}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (1, '2027-01-01 22:28:00.641474+00', '{"database":"east","shard":7,"job":{"task":"upgrade_app.tasks.echo"},"masked_context":{"language":"en-us","timezone":"America/Chicago"},"call":{"args":["remote"],"kwargs":{}}}');
INSERT INTO public.pgbus_stream_4_p0 VALUES (1, '2027-01-01 22:27:42.7591+00', '"a1"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (2, '2027-01-01 22:27:48.068682+00', '"b2"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (3, '2027-01-01 22:27:48.068682+00', '"a3"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (4, '2027-01-01 22:27:48.068682+00', '"c4"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (5, '2027-01-01 22:27:48.068682+00', '"d5"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (6, '2027-01-01 22:27:48.068682+00', '"e6"');
INSERT INTO public.pgbus_stream_cursors VALUES (1, 1, 1, 0, 0, NULL, 1, '7725969478674077527/17006', 0, 1, '2027-01-01 22:27:46.46914+00', NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (3, 0, 0, 0, 0, NULL, 1, '7725969478674077527/17090', 0, 0, '2027-01-01 22:27:37.666492+00', NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (2, 5, 1, 0, 0, NULL, 1, '7725969478674077527/17048', 0, 5, '2027-01-01 22:27:50.257148+00', NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (4, 6, 0, 0, 0, NULL, 1, '7725969478674077527/17132', 0, 6, '2027-01-01 22:27:50.309805+00', '2027-01-01 22:28:00.245655+00');
INSERT INTO public.pgbus_stream_cursors VALUES (5, 6, 0, 0, 0, NULL, 1, '7725969478674077527/17132', 0, 6, '2027-01-01 22:27:50.296158+00', '2027-01-01 22:28:00.245655+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (1, 1, 'ready', 0, '2027-01-01 22:32:46.56842+00', 'a', NULL, NULL, '', '', NULL, '2027-01-01 22:27:46.56842+00', NULL, NULL, 4, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (2, 2, 'ready', 1, '2027-01-01 22:28:46.572261+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-01 22:27:46.572261+00', '2027-01-01 22:27:46.572261+00', NULL, NULL, 2, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (3, 3, 'dead', 1, '2027-01-01 22:27:46.572261+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-01 22:27:46.572261+00', '2027-01-01 22:27:46.572261+00', '{"number":3}', '2027-01-01 22:27:38.218732+00', 2, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (4, 1, 'ready', 0, '2027-01-01 22:32:46.61739+00', 'a', NULL, NULL, '', '', NULL, '2027-01-01 22:27:46.61739+00', NULL, NULL, 5, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (5, 3, 'ready', 0, '2027-01-01 22:27:50.371793+00', 'a', NULL, NULL, '', '', NULL, '2027-01-01 22:27:50.371793+00', NULL, NULL, 4, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (6, 3, 'ready', 0, '2027-01-01 22:27:51.226235+00', 'a', NULL, NULL, '', '', NULL, '2027-01-01 22:27:51.226235+00', NULL, NULL, 5, false, NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (3, 'relay', 'django_pgbus.brokers.remote.relay()', false, false, NULL, '2027-01-01 22:27:37.661254+00', '2027-01-01 22:27:50.200671+00', 3, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (2, 'totals', 'upgrade_app.streams.on_entry', false, false, NULL, '2027-01-01 22:27:37.634899+00', '2027-01-01 22:27:50.202616+00', 2, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (1, 'audit', 'app_0_4_0.handlers.on_change', false, false, NULL, '2027-01-01 22:27:37.603393+00', '2027-01-01 22:27:50.205163+00', 1, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (5, 'plain', 'app_0_7_0.streams.plain', true, false, NULL, '2027-01-01 22:27:37.700238+00', '2027-01-01 22:27:50.219432+00', 4, NULL, NULL, 0, '', NULL, '2027-01-01 22:27:48.066921+00');
INSERT INTO public.pgbus_stream_groups VALUES (4, 'atomic', 'app_0_7_0.streams.atomic', true, false, NULL, '2027-01-01 22:27:37.678825+00', '2027-01-01 22:27:50.22154+00', 4, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_keys VALUES (3, 'a', 5, 6);
INSERT INTO public.pgbus_stream_keys VALUES (4, 'b', 5, 6);
INSERT INTO public.pgbus_stream_keys VALUES (5, 'c', 5, 6);
INSERT INTO public.pgbus_stream_keys VALUES (6, 'd', 5, 6);
INSERT INTO public.pgbus_stream_keys VALUES (7, 'e', 5, 6);
INSERT INTO public.pgbus_stream_keys VALUES (8, 'a', 4, 7);
INSERT INTO public.pgbus_stream_keys VALUES (9, 'b', 4, 7);
INSERT INTO public.pgbus_stream_keys VALUES (10, 'c', 4, 7);
INSERT INTO public.pgbus_stream_keys VALUES (11, 'd', 4, 7);
INSERT INTO public.pgbus_stream_keys VALUES (12, 'e', 4, 7);
INSERT INTO public.pgbus_stream_leases VALUES (5, '7f87a9fe-7c08-4e3d-8ad2-b3418db5ac66', 4, 5, 'bfd45273-5732-40e0-84bb-800a6a814ddf', '2027-01-01 22:28:30.240022+00', 0, '2027-01-01 22:27:50.256366+00', 2, NULL);
INSERT INTO public.pgbus_stream_leases VALUES (6, '293e2af6-adc5-4ae9-8764-c17d19180e50', 4, 6, 'bfd45273-5732-40e0-84bb-800a6a814ddf', '2027-01-01 22:28:30.240022+00', 0, '2027-01-01 22:27:50.295763+00', 5, '2027-01-01 22:28:00.245655+00');
INSERT INTO public.pgbus_stream_leases VALUES (7, 'a5c1c3c9-7311-4f76-a14a-bf769ae6ca08', 4, 6, 'bfd45273-5732-40e0-84bb-800a6a814ddf', '2027-01-01 22:28:30.240022+00', 0, '2027-01-01 22:27:50.309331+00', 4, '2027-01-01 22:28:00.245655+00');
INSERT INTO public.pgbus_streams VALUES (1, 'changes', 1000, NULL, false, '2027-01-01 22:27:37.171226+00');
INSERT INTO public.pgbus_streams VALUES (2, 'ledger', 1000, NULL, false, '2027-01-01 22:27:37.291861+00');
INSERT INTO public.pgbus_streams VALUES (3, 'pgbus.remote', 10000000, '7 days', false, '2027-01-01 22:27:37.385716+00');
INSERT INTO public.pgbus_streams VALUES (4, 'transfers', 1000, NULL, false, '2027-01-01 22:27:37.495689+00');
INSERT INTO public.pgbus_subscriptions VALUES (1, 'members.#', 'app_0_5_0.handlers.on_member', '@events', 0, true, 'members', '', '^\.members(?:\.[^.]+)*$', '2027-01-01 22:27:37.14301+00', '2027-01-01 22:27:50.240397+00');
INSERT INTO public.pgbus_subscriptions VALUES (3, 'orders.#', 'upgrade_app.handlers.on_order', '@events', 0, true, 'orders', '', '^\.orders(?:\.[^.]+)*$', '2027-01-01 22:27:37.14301+00', '2027-01-01 22:27:50.240397+00');
INSERT INTO public.pgbus_unbindings VALUES ('invoicing', 'invoices.#');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('index-7', '', 43, NULL, 'until_finished', '', '2027-01-01 22:27:42.664951+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('refresh', '', 73, 1, 'while_executing', 'default', '2027-01-01 22:27:50.438333+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('unique', '', 80, NULL, 'until_executed', 'default', '2027-01-01 22:28:00.459011+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('hunter2-hunter2', '********', 89, NULL, 'until_executed', 'default', '2027-01-01 22:28:00.551037+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', '', 71, NULL, 'until_executed', 'default', '2027-01-01 22:28:00.732387+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('replaced', '', 108, NULL, 'until_executed', 'default', '2027-01-01 22:28:00.733919+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('north:report', '', 117, NULL, 'until_executed', 'default', '2027-01-01 22:28:00.830581+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('printer', '', 52, NULL, 'while_executing', 'default', '2027-01-01 22:28:00.888394+00');
INSERT INTO public.pgbus_workers VALUES ('bfd45273-5732-40e0-84bb-800a6a814ddf', '65b9b57c-e814-465a-870b-cc029ace46b7', 'old', 'host', 6291, '0.7.0', '*,@*: 8', 16, 7, 0, 'running', true, '00:00:30', '2027-01-01 22:27:50.141016+00', '2027-01-01 22:28:00.246905+00', 'changes/audit, ledger/totals, pgbus.remote/relay, transfers/atomic, transfers/plain', 'breaker,celery,celery-errbacks,on-failure,ordered,overrides,unbound-rules', '95c89f9a3cab7d9bd3f25455699ce4f7');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:public:unclaimed', 'first', '2027-01-08 22:28:00.643427+00');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:north:early', 'first', '2027-01-08 22:28:00.832796+00');
INSERT INTO public.pgbus_workflow_messages VALUES (1, 'sent early', '"stored message"', '2027-01-01 22:28:00.510359+00', '2027-01-08 22:28:00.510359+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (2, 'unclaimed', '1', '2027-01-01 22:28:00.643427+00', '2027-01-08 22:28:00.643427+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (3, 'early', '"stored for north"', '2027-01-01 22:28:00.832796+00', '2027-01-08 22:28:00.832796+00', false, 'north', true);
INSERT INTO public.pgbus_workflow_messages VALUES (4, 'overdue', '"kept past its expiry"', '2027-01-01 22:28:00.925342+00', '2027-01-01 22:29:00.925342+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_waits VALUES (11, 1, 'nap', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (26, 1, 'book (next attempt)', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (25, 1, 'nap', NULL, true, true);
INSERT INTO public.pgbus_workflow_waits VALUES (61, 1, 'next month', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (66, 1, 'pause', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (12, 1, 'paid', 'receiving', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (13, 1, 'children', 'pgbus:batch:56', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (24, 1, 'paid', 'compensated', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (27, 1, 'children', 'pgbus:batch:59', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (41, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (42, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (60, 1, 'never', 'never', true, false);
SELECT pg_catalog.setval('public.app_calls_id_seq', 49, true);
SELECT pg_catalog.setval('public.django_migrations_id_seq', 50, true);
SELECT pg_catalog.setval('public.pgbus_batch_counts_id_seq', 14, true);
SELECT pg_catalog.setval('public.pgbus_event_counts_id_seq', 1, false);
SELECT pg_catalog.setval('public.pgbus_limit_overrides_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_position', 94, true);
SELECT pg_catalog.setval('public.pgbus_run_counts_id_seq', 32, true);
SELECT pg_catalog.setval('public.pgbus_schedules_id_seq', 5, true);
SELECT pg_catalog.setval('public.pgbus_stream_1_position', 2, true);
SELECT pg_catalog.setval('public.pgbus_stream_2_position', 7, true);
SELECT pg_catalog.setval('public.pgbus_stream_3_position', 1, true);
SELECT pg_catalog.setval('public.pgbus_stream_4_position', 6, true);
SELECT pg_catalog.setval('public.pgbus_stream_exceptions_id_seq', 6, true);
SELECT pg_catalog.setval('public.pgbus_stream_groups_id_seq', 25, true);
SELECT pg_catalog.setval('public.pgbus_stream_keys_id_seq', 12, true);
SELECT pg_catalog.setval('public.pgbus_stream_leases_id_seq', 7, true);
SELECT pg_catalog.setval('public.pgbus_streams_id_seq', 4, true);
SELECT pg_catalog.setval('public.pgbus_subscriptions_id_seq', 15, true);
SELECT pg_catalog.setval('public.pgbus_task_id', 124, true);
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
CREATE INDEX pgbus_archive_on_failure ON public.pgbus_archive USING btree (id) WHERE (((outcome)::text = 'discarded'::text) AND (note = ANY (ARRAY[''::text, 'expired'::text])) AND ((constraints)::text ~ '"on_failure_pending": true'::text));
CREATE INDEX pgbus_batch_counts_batch ON public.pgbus_batch_counts USING btree (batch_id, id);
CREATE INDEX pgbus_batches_finished ON public.pgbus_batches USING btree (finished_at) WHERE (finished_at IS NOT NULL);
CREATE INDEX pgbus_batches_unfinished ON public.pgbus_batches USING btree (id) WHERE (finished_at IS NULL);
CREATE INDEX pgbus_blocked_awaited ON public.pgbus_blocked_executions USING btree (waits_for, key COLLATE "C") WHERE ((due_at IS NULL) AND (length(key) > 0));
CREATE INDEX pgbus_blocked_batch ON public.pgbus_blocked_executions USING btree (batch_id, id) WHERE (batch_id IS NOT NULL);
CREATE INDEX pgbus_blocked_deadline ON public.pgbus_blocked_executions USING btree (deadline) WHERE (deadline IS NOT NULL);
CREATE INDEX pgbus_blocked_due ON public.pgbus_blocked_executions USING btree (queue, due_at) WHERE (due_at IS NOT NULL);
CREATE INDEX pgbus_blocked_duplicates ON public.pgbus_blocked_executions USING btree (hashtextextended(split_part(split_part((constraints)::text, '"unique": {"key": '::text, 2), ', "name": '::text, 1), hashtextextended(task, (0)::bigint)), ((id + 0))) WHERE ((strpos((constraints)::text, '"unstarted_delivery": '::text) > 0) AND (batch_id IS NULL) AND (due_at IS NULL));
CREATE INDEX pgbus_blocked_event ON public.pgbus_blocked_executions USING btree (event_id, id) WHERE (event_id IS NOT NULL);
CREATE INDEX pgbus_blocked_line ON public.pgbus_blocked_executions USING btree (waits_for, key, due_at, priority DESC, id) WHERE (waits_for IS NOT NULL);
CREATE INDEX pgbus_blocked_line_by_queue ON public.pgbus_blocked_executions USING btree (waits_for, key, queue, priority DESC, id) WHERE ((due_at IS NULL) AND ((waits_for)::text = ANY ((ARRAY['semaphore'::character varying, 'key'::character varying])::text[])) AND (length((queue)::text) > 0));
CREATE INDEX pgbus_blocked_parked ON public.pgbus_blocked_executions USING btree (parked_at);
CREATE INDEX pgbus_blocked_queue ON public.pgbus_blocked_executions USING btree (queue) WHERE (length((waits_for)::text) > 0);
CREATE INDEX pgbus_blocked_rates ON public.pgbus_blocked_executions USING btree (key, queue, priority DESC, id) WHERE ((due_at IS NULL) AND ((waits_for)::text = 'rate'::text) AND (length((queue)::text) > 0));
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
CREATE INDEX pgbus_dead_letters_queue ON public.pgbus_dead_letters USING btree (queue, died_at);
CREATE INDEX pgbus_delayed_batch ON public.pgbus_delayed USING btree (batch_id, id) WHERE (batch_id IS NOT NULL);
CREATE UNIQUE INDEX pgbus_delayed_debounce ON public.pgbus_delayed USING btree (debounce_key) WHERE (debounce_key IS NOT NULL);
CREATE INDEX pgbus_delayed_due ON public.pgbus_delayed USING btree (queue, due_at);
CREATE INDEX pgbus_delayed_event ON public.pgbus_delayed USING btree (event_id, id) WHERE (event_id IS NOT NULL);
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
CREATE INDEX pgbus_messages_duplicates ON public.pgbus_messages USING btree (hashtextextended(split_part(split_part((constraints)::text, '"unique": {"key": '::text, 2), ', "name": '::text, 1), hashtextextended(task, (0)::bigint)), ((id + 0))) WHERE ((strpos((constraints)::text, '"unstarted_delivery": '::text) > 0) AND (batch_id IS NULL));
CREATE INDEX pgbus_messages_event ON public.pgbus_messages USING btree (event_id, id) WHERE (event_id IS NOT NULL);
CREATE INDEX pgbus_messages_line ON public.pgbus_messages USING btree (queue, priority, suspect, "position");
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
CREATE INDEX pgbus_stream_exceptions_dead ON public.pgbus_stream_exceptions USING btree (failed_at) WHERE (((status)::text = 'dead'::text) AND (failed_at IS NOT NULL));
CREATE INDEX pgbus_stream_exceptions_due ON public.pgbus_stream_exceptions USING btree (group_id, status, due_at);
CREATE INDEX pgbus_stream_exceptions_key ON public.pgbus_stream_exceptions USING btree (group_id, key, "position") WHERE ((key IS NOT NULL) AND (NOT ((status)::text = 'dead'::text)));
CREATE INDEX pgbus_stream_exceptions_open ON public.pgbus_stream_exceptions USING btree (group_id, "position") WHERE ((status)::text = ANY ((ARRAY['ready'::character varying, 'running'::character varying])::text[]));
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
CREATE TRIGGER app_append AFTER INSERT ON public.app_changes FOR EACH ROW EXECUTE FUNCTION public.app_append();
CREATE TRIGGER pgbus_check_features BEFORE UPDATE OF worker ON public.pgbus_messages FOR EACH ROW WHEN ((json_typeof(old.constraints) = 'array'::text)) EXECUTE FUNCTION public.pgbus_check_features();
CREATE TRIGGER pgbus_check_order AFTER DELETE ON public.pgbus_blocked_executions FOR EACH ROW WHEN (((old.constraints)::text ~ '^[[][[][^]]*"ordered"'::text)) EXECUTE FUNCTION public.pgbus_check_order();
CREATE TRIGGER pgbus_check_pauses BEFORE UPDATE OF worker ON public.pgbus_messages FOR EACH ROW WHEN (((json_typeof(old.constraints) = 'object'::text) AND (old.event_id IS NULL) AND (new.worker <> '00000000-0000-0000-0000-000000000000'::uuid))) EXECUTE FUNCTION public.pgbus_check_pauses();
CREATE TRIGGER pgbus_end_concurrent_waits AFTER DELETE OR UPDATE OF delivery ON public.pgbus_workflow_waits FOR EACH ROW WHEN (old.concurrent) EXECUTE FUNCTION public.pgbus_end_concurrent_waits();
CREATE TRIGGER pgbus_keep_halting_letter BEFORE DELETE ON public.pgbus_dead_letters FOR EACH ROW WHEN (((old.constraints)::text ~ '^[[][[][^]]*"ordered"'::text)) EXECUTE FUNCTION public.pgbus_keep_halting_letter();
CREATE TRIGGER pgbus_keep_ordered_slot BEFORE DELETE ON public.pgbus_semaphore_slots FOR EACH ROW WHEN (old.ordered) EXECUTE FUNCTION public.pgbus_keep_ordered_slot();
CREATE TRIGGER pgbus_redirect_wait BEFORE UPDATE OF checked ON public.pgbus_workflow_messages FOR EACH ROW WHEN ((new.checked AND (new.expires_at > statement_timestamp()) AND (new.tenant IS NULL))) EXECUTE FUNCTION public.pgbus_redirect_wait();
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
