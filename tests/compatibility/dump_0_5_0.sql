-- Written by django-pgbus 0.5.0 (commit 47965886) through write_dump.py. Do not edit.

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
    anchored_at timestamp with time zone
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
    redriven_behind bigint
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
    awaited_at timestamp with time zone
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
    group_id bigint NOT NULL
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
    tenant text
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
ALTER TABLE ONLY public.app_calls ALTER COLUMN id SET DEFAULT nextval('public.app_calls_id_seq'::regclass);
ALTER TABLE ONLY public.pgbus_stream_1 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_1_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_2 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_2_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_3 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_3_position'::regclass);
INSERT INTO public.app_calls VALUES (1, 'entry 1', true);
INSERT INTO public.app_calls VALUES (2, 'entry 2', true);
INSERT INTO public.app_calls VALUES (3, 'change 1', true);
INSERT INTO public.app_calls VALUES (4, 'entry 3', true);
INSERT INTO public.app_calls VALUES (5, 'entry 4', true);
INSERT INTO public.app_calls VALUES (6, 'archived', true);
INSERT INTO public.app_calls VALUES (7, 'dead', true);
INSERT INTO public.app_calls VALUES (8, 'redriven', true);
INSERT INTO public.app_calls VALUES (9, 'snoozed', true);
INSERT INTO public.app_calls VALUES (10, 'retrying', true);
INSERT INTO public.app_calls VALUES (11, 'event orders.handled {''order'': 1} web', true);
INSERT INTO public.app_calls VALUES (12, 'member succeeded', true);
INSERT INTO public.app_calls VALUES (13, 'members.left in north', true);
INSERT INTO public.app_calls VALUES (14, 'members.joined in north', true);
INSERT INTO public.app_calls VALUES (15, 'member dead', true);
INSERT INTO public.app_calls VALUES (16, 'first link', true);
INSERT INTO public.app_calls VALUES (17, 'member retrying', true);
INSERT INTO public.app_calls VALUES (18, 'message handled', true);
INSERT INTO public.app_calls VALUES (19, 'typed result', true);
INSERT INTO public.app_calls VALUES (20, 'celery retry 0', true);
INSERT INTO public.app_calls VALUES (21, 'canvas start', true);
INSERT INTO public.app_calls VALUES (22, 'rate 1', true);
INSERT INTO public.app_calls VALUES (23, 'opened the breaker', true);
INSERT INTO public.app_calls VALUES (24, 'logged', true);
INSERT INTO public.app_calls VALUES (25, 'retried step', true);
INSERT INTO public.app_calls VALUES (26, 'ordered 1', true);
INSERT INTO public.app_calls VALUES (27, 'before receiving', true);
INSERT INTO public.app_calls VALUES (28, 'before sleep', true);
INSERT INTO public.app_calls VALUES (29, 'declined', true);
INSERT INTO public.app_calls VALUES (30, 'second link', true);
INSERT INTO public.app_calls VALUES (31, 'rows 1 2', true);
INSERT INTO public.app_calls VALUES (32, 'child snoozed', true);
INSERT INTO public.app_calls VALUES (33, 'rows 3 4', true);
INSERT INTO public.app_calls VALUES (34, 'child finished', true);
INSERT INTO public.app_calls VALUES (35, 'followed before: failed in None with ValueError', true);
INSERT INTO public.app_calls VALUES (36, 'entry 5', true);
INSERT INTO public.app_calls VALUES (37, 'slot holder', true);
INSERT INTO public.app_calls VALUES (38, 'running', true);
INSERT INTO public.app_calls VALUES (39, 'replaced', true);
INSERT INTO public.app_calls VALUES (40, 'event orders.interrupted {''order'': 2} web', true);
INSERT INTO public.app_calls VALUES (41, 'in a child', true);
INSERT INTO public.app_calls VALUES (42, 'errback ValueError(''backed up'')', true);
INSERT INTO public.app_changes VALUES (1);
INSERT INTO public.app_changes VALUES (2);
INSERT INTO public.app_dump VALUES ('2026-12-31 13:53:52.797153+00', '{"archived": "1", "dead": "2", "redriven": "3", "retrying": "4", "snoozed": "5", "member succeeded": "7", "member dead": "8", "member delayed": "9", "sleeping": "11", "receiving": "12", "gathering": "13", "chain": "14", "rate 1": "17", "rate 2": "18", "rate 3": "19", "typed result": "20", "member retrying": "22", "compensated": "24", "concurrent waits": "25", "retried step": "26", "impatient": "27", "series": "28", "ordered 1": "29", "ordered 2": "30", "ordered 3": "31", "opened the breaker": "32", "awaiting its code": "34", "logged": "35", "backfill": "37", "followed before": "38", "waits in north": "41", "waits in south": "42", "running": "51", "slot holder": "52", "in a child": "54", "replaced": "55", "ready": "58", "ready with priority": "59", "delayed": "60", "not due": "61", "unique": "62", "parked 1": "63", "parked 2": "64", "sent early": "67", "debounced": "68", "debounced again": "70", "secret": "71", "one attempt": "72", "expired": "73", "typed": "74", "in context": "75", "placeholder": "77", "refused": "79", "resumed key": "80", "paused key": "81", "behind the breaker": "82", "replacement": "89", "lost its slot": "90", "got the slot": "91", "will fail": "95", "will expire": "96", "was cancelled": "97", "report": "98"}');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000001');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000002');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000003');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000004');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000005');
INSERT INTO public.django_migrations VALUES (1, 'pgbus', '0001_initial', '2026-12-31 13:53:16.009475+00');
INSERT INTO public.django_migrations VALUES (2, 'pgbus', '0002_batches', '2026-12-31 13:53:16.155192+00');
INSERT INTO public.django_migrations VALUES (3, 'pgbus', '0003_events', '2026-12-31 13:53:16.374951+00');
INSERT INTO public.django_migrations VALUES (4, 'pgbus', '0004_streams', '2026-12-31 13:53:16.715991+00');
INSERT INTO public.django_migrations VALUES (5, 'pgbus', '0005_insights', '2026-12-31 13:53:16.772196+00');
INSERT INTO public.django_migrations VALUES (6, 'pgbus', '0006_run_now_permission', '2026-12-31 13:53:16.799739+00');
INSERT INTO public.django_migrations VALUES (7, 'pgbus', '0007_index_of_the_parked', '2026-12-31 13:53:16.851196+00');
INSERT INTO public.django_migrations VALUES (8, 'pgbus', '0008_vacuum_after_purges', '2026-12-31 13:53:16.872799+00');
INSERT INTO public.django_migrations VALUES (9, 'pgbus', '0009_index_of_open_entries_by_key', '2026-12-31 13:53:16.915306+00');
INSERT INTO public.django_migrations VALUES (10, 'pgbus', '0010_backlogs_of_keys', '2026-12-31 13:53:16.967778+00');
INSERT INTO public.django_migrations VALUES (11, 'pgbus', '0011_functions_for_runtime_roles', '2026-12-31 13:53:16.996464+00');
INSERT INTO public.django_migrations VALUES (12, 'pgbus', '0012_schedules', '2026-12-31 13:53:17.062347+00');
INSERT INTO public.django_migrations VALUES (13, 'pgbus', '0013_verbose_names', '2026-12-31 13:53:17.450803+00');
INSERT INTO public.django_migrations VALUES (14, 'pgbus', '0014_interrupt_requested', '2026-12-31 13:53:17.478361+00');
INSERT INTO public.django_migrations VALUES (15, 'pgbus', '0015_progress_and_timed_pauses', '2026-12-31 13:53:17.534427+00');
INSERT INTO public.django_migrations VALUES (16, 'pgbus', '0016_result_types', '2026-12-31 13:53:17.558213+00');
INSERT INTO public.django_migrations VALUES (17, 'pgbus', '0017_debounce', '2026-12-31 13:53:17.656516+00');
INSERT INTO public.django_migrations VALUES (18, 'pgbus', '0018_rate_limits', '2026-12-31 13:53:17.711639+00');
INSERT INTO public.django_migrations VALUES (19, 'pgbus', '0019_parked_deadline', '2026-12-31 13:53:17.771199+00');
INSERT INTO public.django_migrations VALUES (20, 'pgbus', '0020_workflows', '2026-12-31 13:53:17.857138+00');
INSERT INTO public.django_migrations VALUES (21, 'pgbus', '0021_index_of_awaited_keys', '2026-12-31 13:53:17.895862+00');
INSERT INTO public.django_migrations VALUES (22, 'pgbus', '0022_group_backoff', '2026-12-31 13:53:18.013494+00');
INSERT INTO public.django_migrations VALUES (23, 'pgbus', '0023_inboxes', '2026-12-31 13:53:18.067822+00');
INSERT INTO public.django_migrations VALUES (24, 'pgbus', '0024_required_features', '2026-12-31 13:53:18.088053+00');
INSERT INTO public.django_migrations VALUES (25, 'pgbus', '0025_schedule_jobs', '2026-12-31 13:53:18.138351+00');
INSERT INTO public.django_migrations VALUES (26, 'pgbus', '0026_compensations', '2026-12-31 13:53:18.169703+00');
INSERT INTO public.django_migrations VALUES (27, 'pgbus', '0027_concurrent_waits_and_message_ids', '2026-12-31 13:53:18.457781+00');
INSERT INTO public.django_migrations VALUES (28, 'pgbus', '0028_archive_function', '2026-12-31 13:53:18.476799+00');
INSERT INTO public.django_migrations VALUES (29, 'pgbus', '0029_index_of_rate_limited_jobs', '2026-12-31 13:53:18.523412+00');
INSERT INTO public.django_migrations VALUES (30, 'pgbus', '0030_limit_overrides', '2026-12-31 13:53:18.586971+00');
INSERT INTO public.django_migrations VALUES (31, 'pgbus', '0031_ordered_jobs', '2026-12-31 13:53:18.632682+00');
INSERT INTO public.django_migrations VALUES (32, 'pgbus', '0032_index_of_turns', '2026-12-31 13:53:18.683692+00');
INSERT INTO public.django_migrations VALUES (33, 'pgbus', '0033_breakers', '2026-12-31 13:53:18.73288+00');
INSERT INTO public.django_migrations VALUES (34, 'pgbus', '0034_on_call_permissions', '2026-12-31 13:53:18.754311+00');
INSERT INTO public.django_migrations VALUES (35, 'pgbus', '0035_movable_streams', '2026-12-31 13:53:18.821006+00');
INSERT INTO public.django_migrations VALUES (36, 'pgbus', '0036_releases', '2026-12-31 13:53:18.954826+00');
INSERT INTO public.django_migrations VALUES (37, 'pgbus', '0037_breakers_and_replays', '2026-12-31 13:53:19.010302+00');
INSERT INTO public.django_migrations VALUES (38, 'pgbus', '0038_dead_entries', '2026-12-31 13:53:19.319041+00');
INSERT INTO public.django_migrations VALUES (39, 'pgbus', '0039_append_function', '2026-12-31 13:53:19.335837+00');
INSERT INTO public.django_migrations VALUES (40, 'pgbus', '0040_job_logs', '2026-12-31 13:53:19.419233+00');
INSERT INTO public.django_migrations VALUES (41, 'pgbus', '0041_tenants', '2026-12-31 13:53:19.471599+00');
INSERT INTO public.django_migrations VALUES (42, 'pgbus', '0042_index_of_parked_queues', '2026-12-31 13:53:19.504682+00');
INSERT INTO public.django_migrations VALUES (43, 'pgbus', '0043_failure_tasks', '2026-12-31 13:53:19.535768+00');
INSERT INTO public.django_migrations VALUES (44, 'pgbus_celery', '0001_initial', '2026-12-31 13:53:19.582889+00');
INSERT INTO public.pgbus_archive VALUES (1, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["archived"],"kwargs":{"value":{"total":12.5}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-31 13:53:21.067706+00', 'succeeded', '{"total":12.5}', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.575569+00', '2026-12-31 13:53:34.627033+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (7, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member succeeded"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-31 13:53:21.33227+00', 'succeeded', 'null', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.570018+00', '2026-12-31 13:53:34.65224+00', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (10, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2026-12-31 13:53:21.34592+00', 'succeeded', 'null', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.645401+00', '2026-12-31 13:53:34.662817+00', NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', NULL);
INSERT INTO public.pgbus_archive VALUES (39, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2026-12-31 13:53:28.843383+00', 'succeeded', 'null', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.65062+00', '2026-12-31 13:53:34.658359+00', NULL, '00000000-0000-0000-0000-000000000032', 'members.joined', NULL);
INSERT INTO public.pgbus_archive VALUES (40, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2026-12-31 13:53:28.84829+00', 'succeeded', 'null', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.527674+00', '2026-12-31 13:53:34.652651+00', NULL, 'af678f0b-7814-5f24-b6e0-41b71e2dd885', 'members.left', NULL);
INSERT INTO public.pgbus_archive VALUES (14, 'default', 0, 'app_0_2_0.tasks.first_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.second_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[],\"kwargs\":{}}","takes_result":true,"limited":false},{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-31 13:53:21.8598+00', 'succeeded', '2', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.782205+00', '2026-12-31 13:53:34.792656+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (20, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["typed result"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-31 13:53:21.899446+00', 'succeeded', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.808142+00', '2026-12-31 13:53:34.81931+00', NULL, NULL, NULL, '[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]');
INSERT INTO public.pgbus_archive VALUES (23, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message handled"],"kwargs":{}}', 1, 1, NULL, NULL, '2026-12-31 13:53:21.923+00', 'succeeded', 'null', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.798502+00', '2026-12-31 13:53:34.819739+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (36, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas start"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"5a7d19bc-d34c-42c2-825c-52c712f86d17","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"5a7d19bc-d34c-42c2-825c-52c712f86d17","parent_id":null,"argsrepr":"(''canvas start'',)","kwargsrepr":"{}","origin":"gen5109@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"5a7d19bc-d34c-42c2-825c-52c712f86d17","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"6d833a81-c670-40af-8410-ed28daa48660"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"2ad142a0-9083-4c06-bffb-b1d4a4ba3453","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"effb7087-ea2e-4615-ad62-b6efb2c7642f","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false},{"task":"app_0_3_0.celery_app.note","args":["canvas middle"],"kwargs":{},"options":{"countdown":300,"task_id":"3d3f75fa-6c19-40fc-b72c-372eae42e81c","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e"},"subtask_type":null,"immutable":true}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["celery", "unbound-rules"], {}]', '2026-12-31 13:53:28.828423+00', 'succeeded', 'null', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:35.260677+00', '2026-12-31 13:53:35.34006+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (17, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2026-12-31 13:53:21.86825+00', 'succeeded', 'null', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.854801+00', '2026-12-31 13:53:34.903109+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (28, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-31 13:53:21.963505+00', 'succeeded', '{"restarted_as": "44"}', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:35.144212+00', '2026-12-31 13:53:35.454865+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (48, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["child finished",1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-31 13:53:35.520427+00', 'succeeded', '1', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:35.629776+00', '2026-12-31 13:53:35.674385+00', 47, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (50, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":38,"path":"app_0_5_0.tasks.followed","reason":"failed","exception":"builtins.ValueError","traceback":"Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n"}},"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-31 13:53:35.755018+00', 'succeeded', 'null', '', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:35.762738+00', '2026-12-31 13:53:35.765582+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (93, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery unreported"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"c56259d7-3fc4-4a7b-b959-2df6c8db0216","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"c56259d7-3fc4-4a7b-b959-2df6c8db0216","parent_id":null,"argsrepr":"(''celery unreported'',)","kwargsrepr":"{}","origin":"gen5109@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"c56259d7-3fc4-4a7b-b959-2df6c8db0216","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"63f7b5e3-414a-4fa1-84e8-d082090f1a3d"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2026-12-31 13:53:52.71678+00', 'discarded', NULL, '', NULL, NULL, '2026-12-31 13:53:52.723097+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (97, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": false}]', '2026-12-31 13:53:52.747735+00', 'discarded', NULL, '', NULL, NULL, '2026-12-31 13:53:52.775321+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_batch_counts VALUES (1, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (2, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (3, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (4, 21, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (5, 6, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (6, 45, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (7, 47, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (8, 47, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (9, 6, 0, 0, 1);
INSERT INTO public.pgbus_batch_counts VALUES (10, 47, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (11, 76, 1, 0, 0);
INSERT INTO public.pgbus_batches VALUES (6, 'import', '{"file":7}', '{"on_finish": {"task": "upgrade_app.tasks.batch_finished", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2026-12-31 13:53:21.111769+00', NULL);
INSERT INTO public.pgbus_batches VALUES (21, 'export', '{"file":8}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2026-12-31 13:53:21.907492+00', NULL);
INSERT INTO public.pgbus_batches VALUES (45, 'Children of job 27', '{}', '{}', '', 0, 0, 0, '2026-12-31 13:53:35.48124+00', NULL);
INSERT INTO public.pgbus_batches VALUES (47, 'Children of job 13', '{}', '{}', '', 0, 0, 0, '2026-12-31 13:53:35.517491+00', NULL);
INSERT INTO public.pgbus_batches VALUES (76, 'hooks', '{"file":9}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2026-12-31 13:53:52.432392+00', NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (18, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2026-12-31 13:53:21.87825+00', 'rate', 'carrier', NULL, NULL, false, '2026-12-31 13:53:21.87825+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (19, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2026-12-31 13:53:21.887969+00', 'rate', 'carrier', NULL, NULL, false, '2026-12-31 13:53:21.887969+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (30, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2026-12-31 13:53:21.985252+00', 'semaphore', 'account', 'account', NULL, false, '2026-12-31 13:53:21.985252+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (31, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2026-12-31 13:53:22.00014+00', 'semaphore', 'account', 'account', NULL, false, '2026-12-31 13:53:22.00014+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (32, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["opened the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}}]', '2026-12-31 13:53:22.013597+00', 'breaker', 'service', NULL, '2026-12-31 13:54:35.278798+00', false, '2026-12-31 13:53:35.791968+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (34, 'default', 0, 'app_0_4_0.tasks.added', 'default', '{"args":["awaiting its code"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, NULL, '2026-12-31 13:53:28.811218+00', 'feature', 'default: task=app_0_4_0.tasks.added=', NULL, NULL, false, '2026-12-31 13:53:42.177661+00', NULL, NULL, NULL, 1798728822.149307, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (63, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-31 13:53:52.252891+00', 'semaphore', 'printer', 'printer', NULL, false, '2026-12-31 13:53:52.252891+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (64, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-31 13:53:52.263076+00', 'semaphore', 'printer', 'printer', NULL, false, '2026-12-31 13:53:52.263076+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (80, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["resumed key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "resumed key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-31 13:53:52.519976+00', 'semaphore', 'resumed key', 'resumed key', NULL, false, '2026-12-31 13:53:52.519976+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (81, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["paused key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "paused key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-31 13:53:52.534858+00', 'semaphore', 'paused key', 'paused key', NULL, false, '2026-12-31 13:53:52.534858+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (89, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replacement"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2026-12-31 13:53:52.625632+00', 'key', 'pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', NULL, NULL, false, '2026-12-31 13:53:52.625632+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (90, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["lost its slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-31 13:53:52.637953+00', 'semaphore', 'released', 'released', '2026-12-31 13:53:54.658939+00', false, '2026-12-31 13:53:52.658939+00', NULL, NULL, NULL, NULL, true);
INSERT INTO public.pgbus_breakers VALUES ('service', '', 1, '2026-12-31 13:53:35.271489+00', 1, '2026-12-31 13:54:35.280145+00', false, 32, NULL, NULL, NULL, 300, '{"job": 32, "task": "app_0_3_0.tasks.behind_breaker", "queue": "default", "exception": "django_pgbus.exceptions.TryLater"}');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:effb7087-ea2e-4615-ad62-b6efb2c7642f', 36, NULL, '2027-01-07 14:53:28.92696+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 36, NULL, '2027-01-07 14:53:28.92696+00');
INSERT INTO public.pgbus_celery_ids VALUES ('5a7d19bc-d34c-42c2-825c-52c712f86d17', 36, 1, '2027-01-07 14:53:28.92696+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:effb7087-ea2e-4615-ad62-b6efb2c7642f', 43, NULL, '2027-01-07 14:53:35+00');
INSERT INTO public.pgbus_celery_ids VALUES ('3d3f75fa-6c19-40fc-b72c-372eae42e81c', 43, NULL, '2027-01-07 14:53:35+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 43, NULL, '2027-01-07 14:53:35+00');
INSERT INTO public.pgbus_celery_ids VALUES ('ef46efd7-e0af-4a07-b1a5-c3c5e254c87d', 33, -1, '2027-01-07 14:53:22.397784+00');
INSERT INTO public.pgbus_celery_ids VALUES ('59ecf33b-bb36-4c74-affa-3eeaa6549230', 56, -1, '2027-01-07 14:53:36.212871+00');
INSERT INTO public.pgbus_celery_ids VALUES ('41525400-7d3e-4b62-84fc-2076bdd300d5', 84, NULL, '2027-01-07 14:53:52.328768+00');
INSERT INTO public.pgbus_celery_ids VALUES ('b786a73e-e511-4ad8-9836-da7b25280596', 85, NULL, '2027-01-07 14:53:52.930854+00');
INSERT INTO public.pgbus_celery_ids VALUES ('known-id', 86, NULL, '2027-01-07 14:53:52.449679+00');
INSERT INTO public.pgbus_celery_ids VALUES ('d30ace13-5e8c-432c-8ae1-adf7b6ee8011', 87, NULL, '2027-01-07 14:53:52.264106+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:fff785e8-91cf-4efd-b17d-81c81be00829', 87, NULL, '2027-01-07 14:53:52.264106+00');
INSERT INTO public.pgbus_celery_ids VALUES ('revoked-id', 0, NULL, '2027-01-07 16:53:52.59955+00');
INSERT INTO public.pgbus_celery_ids VALUES ('c56259d7-3fc4-4a7b-b959-2df6c8db0216', 93, NULL, '2027-01-07 14:53:52.65735+00');
INSERT INTO public.pgbus_celery_ids VALUES ('c56259d7-3fc4-4a7b-b959-2df6c8db0216', 0, NULL, '2027-01-07 16:53:52.737588+00');
INSERT INTO public.pgbus_compensations VALUES (24, 'release', 'upgrade_app.tasks.echo', 'default', 0, 'default', '{"args":["compensation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'nap', NULL, true);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'paid', 'concurrent waits', true);
INSERT INTO public.pgbus_dead_letters VALUES (2, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:34.624383+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-31T13:53:34.584721+00:00"}]', NULL, '2026-12-31 13:53:21.084468+00', 'exhausted', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.584721+00', '2026-12-31 13:53:34.844184+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (3, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["redriven"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:34.635684+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-31T13:53:34.573861+00:00"}]', NULL, '2026-12-31 13:53:21.091697+00', 'exhausted', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.573861+00', '2026-12-31 13:53:34.844184+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (8, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["member dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:34.687104+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-31T13:53:34.582383+00:00"}]', NULL, '2026-12-31 13:53:21.335803+00', 'exhausted', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:34.582383+00', '2026-12-31 13:53:35.596829+00', 6, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (29, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:35.159792+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_3_0/tasks.py\", line 62, in ordered\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-31T13:53:35.144886+00:00"}]', '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2026-12-31 13:53:21.971753+00', 'exhausted', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:35.144886+00', '2026-12-31 13:53:35.748073+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (38, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:35.286999+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n", "started_at": "2026-12-31T13:53:35.269694+00:00"}]', '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2026-12-31 13:53:28.841382+00', 'exhausted', '8c4a9006-84ad-490b-8227-2ecff9200e91', '2026-12-31 13:53:35.269694+00', '2026-12-31 13:53:35.748073+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (56, 'celery', 0, 'app_0_5_0.tasks.failing', 'default', '{"args":["backed up"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_5_0.tasks.failing","id":"59ecf33b-bb36-4c74-affa-3eeaa6549230","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"59ecf33b-bb36-4c74-affa-3eeaa6549230","parent_id":null,"argsrepr":"[''backed up'']","kwargsrepr":"{}","origin":"gen5109@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"59ecf33b-bb36-4c74-affa-3eeaa6549230","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"5367c982-fd1a-4408-82a2-7451e1177a06"},"embed":{"callbacks":null,"errbacks":[{"task":"app_0_5_0.tasks.errback","args":[],"kwargs":{},"options":{},"subtask_type":null,"immutable":false}],"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "35b58012-6306-46aa-9335-51e7cd160922", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:42.439389+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 102, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 258, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 61, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_5_0/tasks.py\", line 43, in failing\n    raise ValueError(name)\nValueError: backed up\n", "started_at": "2026-12-31T13:53:42.305244+00:00"}]', '[["celery", "unbound-rules"], {}]', '2026-12-31 13:53:36.159268+00', 'gave_up', '35b58012-6306-46aa-9335-51e7cd160922', '2026-12-31 13:53:42.305244+00', '2026-12-31 13:53:42.499804+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (79, 'default', 0, 'django_pgbus.brokers.inbox.redrive.receive_again', 'default', '{"args":[],"kwargs":{"inbox":"default","message_id":"message-refused","subject":"pgbus.shop.>","masked_body":"{\"task\": \"upgrade_app.tasks.tried_once\", \"args\": [\"message refused\"]}","headers":{}}}', 0, 1, '[{"attempt": 1, "exception": "django_pgbus.exceptions.MessageRefused", "failed_at": "2026-12-31T13:53:52.493344+00:00", "traceback": "django_pgbus.exceptions.MessageRefused: The task upgrade_app.tasks.tried_once is not listed in PGBUS[''INBOXES''][''default''][''TASKS'']. To accept the message, add the task there and retry the dead letter.", "started_at": "2026-12-31T13:53:52.493344+00:00"}]', NULL, '2026-12-31 13:53:52.493344+00', 'gave_up', NULL, NULL, '2026-12-31 13:53:52.493344+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (9, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:21.338677+00', '2026-12-31 13:58:21.33753+00', 'scheduled', 6, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (5, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:21.107928+00', '2026-12-31 13:54:34.696799+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (4, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:34.628919+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-31T13:53:34.546087+00:00"}]', NULL, '2026-12-31 13:53:21.098505+00', '2026-12-31 13:54:34.802193+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (43, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas middle"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"3d3f75fa-6c19-40fc-b72c-372eae42e81c","shadow":null,"eta":"2026-12-31T13:58:35.223883+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"5a7d19bc-d34c-42c2-825c-52c712f86d17","parent_id":"5a7d19bc-d34c-42c2-825c-52c712f86d17","argsrepr":"[''canvas middle'']","kwargsrepr":"{}","origin":"gen5406@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"3d3f75fa-6c19-40fc-b72c-372eae42e81c","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"114116e8-5be8-4484-b206-de56ce340ff7"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"2ad142a0-9083-4c06-bffb-b1d4a4ba3453","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"effb7087-ea2e-4615-ad62-b6efb2c7642f","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2026-12-31 13:53:35.316441+00', '2026-12-31 13:58:35.223883+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (22, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["member retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:34.800086+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-31T13:53:34.791958+00:00"}]', NULL, '2026-12-31 13:53:21.908714+00', '2026-12-31 13:54:35.482574+00', 'retry', 21, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (15, 'default', 0, 'app_0_2_0.tasks.second_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:35.62162+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_2_0/tasks.py\", line 65, in second_link\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-31T13:53:35.601173+00:00"}]', NULL, '2026-12-31 13:53:35.294305+00', '2026-12-31 13:54:35.708986+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (35, 'default', 0, 'app_0_4_0.tasks.logged', 'default', '{"args":["logged"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:35.228933+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_4_0/tasks.py\", line 17, in logged\n    fail_before_upgrade()\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-31T13:53:35.146334+00:00"}]', NULL, '2026-12-31 13:53:28.815208+00', '2026-12-31 13:54:35.708986+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (60, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.223443+00', '2026-12-31 13:58:52.222354+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (61, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["not due"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.235733+00', '2027-01-30 13:53:52.234615+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (68, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced"],"kwargs":{"revision":2},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.33622+00', '2026-12-31 13:54:52.33622+00', 'debounced', NULL, NULL, NULL, '38b4a64fe8c39ce4796afedfcc53fa6670caf199f0b4d12e5d7b68251f024bfd', '2026-12-31 13:53:52.324148+00');
INSERT INTO public.pgbus_delayed VALUES (70, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced again"],"kwargs":{"revision":1},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.34381+00', '2026-12-31 13:54:52.34381+00', 'debounced', NULL, NULL, NULL, '0672860c3a8042eeba12c1c0056076896ca2b7423ff6c4cbd3af3100b79c4133', NULL);
INSERT INTO public.pgbus_delayed VALUES (33, 'celery', 0, 'app_0_3_0.celery_app.retried', 'default', '{"options":{"max_attempts":4},"args":["celery retry"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.retried","id":"ef46efd7-e0af-4a07-b1a5-c3c5e254c87d","shadow":null,"eta":"2026-12-31T13:54:35.399078+00:00","expires":null,"group":null,"group_index":null,"retries":1,"timelimit":[null,null],"root_id":"ef46efd7-e0af-4a07-b1a5-c3c5e254c87d","parent_id":"ef46efd7-e0af-4a07-b1a5-c3c5e254c87d","argsrepr":"(''celery retry'',)","kwargsrepr":"{}","origin":"gen5109@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"ef46efd7-e0af-4a07-b1a5-c3c5e254c87d","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","origin":"gen5109@host","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"e5f8adf4-00b9-405e-a515-fc1630f37ee9"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "celery.exceptions.Retry", "failed_at": "2026-12-31T13:53:35.480973+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 102, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 258, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 61, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_3_0/celery_app.py\", line 23, in retried\n    raise self.retry(countdown=60)\n          ~~~~~~~~~~^^^^^^^^^^^^^^\n  File \"site-packages/celery/app/task.py\", line 963, in retry\n    raise ret\ncelery.exceptions.Retry: Retry in 60s\n", "started_at": "2026-12-31T13:53:34.737696+00:00", "max_attempts": 4}]', '[["celery", "unbound-rules"], {}]', '2026-12-31 13:53:22.333607+00', '2026-12-31 13:54:35.648505+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (11, 'default', 0, 'app_0_2_0.tasks.sleeping', 'default', '{"args":["sleeping"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:21.739134+00', '2026-12-31 13:54:35.723508+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (12, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["receiving"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:21.743508+00', '2058-09-08 15:40:15.723537+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (13, 'default', 0, 'app_0_2_0.tasks.gathering', 'default', '{"args":["gathering"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:21.745679+00', '2026-12-31 14:53:35.723537+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (25, 'default', 0, 'app_0_3_0.tasks.concurrent_waits', 'default', '{"args":["concurrent waits"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:21.935624+00', '2026-12-31 13:54:35.627714+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (26, 'default', 0, 'app_0_3_0.tasks.retried_step', 'default', '{"args":["retried step"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:21.948576+00', '2026-12-31 13:54:35.723537+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (27, 'default', 0, 'app_0_3_0.tasks.impatient', 'default', '{"args":["impatient"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:21.956448+00', '2026-12-31 13:54:35.635349+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (41, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in north"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:28.851737+00', '2058-09-08 15:40:15.723537+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (42, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in south"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"south","django_tenants":"south"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:28.853846+00', '2058-09-08 15:40:15.723537+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (49, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["child snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:35.532263+00', '2026-12-31 13:54:35.723537+00', 'snoozed', 47, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (24, 'default', 0, 'app_0_3_0.tasks.compensated', 'default', '{"args":["compensated"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:21.927001+00', '2058-09-08 15:40:15.777902+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (44, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series",2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:35.692082+00', '2027-01-30 13:53:35.777863+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (46, 'default', 0, 'app_0_3_0.tasks.waits_forever', 'default', '{"args":[],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-31 13:53:35.4948+00', '2058-09-08 15:40:15.777902+00', 'snoozed', 45, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (37, 'default', 0, 'app_0_5_0.tasks.backfill', 'default', '{"args":["backfill"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "8c4a9006-84ad-490b-8227-2ecff9200e91", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-31T13:53:35.681545+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 28, in backfill\n    return workflows.each(\"rows\", Row.objects.all(), fill, size=2)\n           ~~~~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/looping.py\", line 47, in each\n    loop.advance(step(step_name, work, atomic=atomic))\n                 ~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/run.py\", line 579, in wrapper\n    value = function(*args, **kwargs)\n  File \"django_pgbus/workflows/steps.py\", line 78, in step\n    stored = _run_atomic(run, name, func) if atomic else _store(run, name, func())\n                                                                           ~~~~^^\n  File \"django_pgbus/workflows/looping.py\", line 129, in _run_chunk\n    result = self.func(rows)\n  File \"app_0_5_0/tasks.py\", line 26, in fill\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-31T13:53:35.240604+00:00"}]', NULL, '2026-12-31 13:53:28.839326+00', '2026-12-31 13:54:35.785169+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (57, 'celery', 100, 'django_pgbus.contrib.celery.running.call_errback', 'default', '{"options":{"sensitive":["packed"],"timeout":null,"max_attempts":5},"args": ["app_0_5_0.tasks.errback", ["W1tbInJlcXVlc3QiLCB7ImxhbmciOiAicHkiLCAidGFzayI6ICJhcHBfMF81XzAudGFza3MuZmFpbGluZyIsICJpZCI6ICI1OWVjZjMzYi1iYjM2LTRjNzQtYWZmYS0zZWVhYTY1NDkyMzAiLCAic2hhZG93IjogbnVsbCwgImV0YSI6IG51bGwsICJleHBpcmVzIjogbnVsbCwgImdyb3VwIjogbnVsbCwgImdyb3VwX2luZGV4IjogbnVsbCwgInJldHJpZXMiOiAwLCAidGltZWxpbWl0IjogW251bGwsIG51bGxdLCAicm9vdF9pZCI6ICI1OWVjZjMzYi1iYjM2LTRjNzQtYWZmYS0zZWVhYTY1NDkyMzAiLCAicGFyZW50X2lkIjogbnVsbCwgImFyZ3NyZXByIjogIlsnYmFja2VkIHVwJ10iLCAia3dhcmdzcmVwciI6ICJ7fSIsICJvcmlnaW4iOiAiZ2VuNTEwOUB2bSIsICJpZ25vcmVfcmVzdWx0IjogZmFsc2UsICJyZXBsYWNlZF90YXNrX25lc3RpbmciOiAwLCAic3RhbXBlZF9oZWFkZXJzIjogbnVsbCwgInN0YW1wcyI6IHt9LCAicHJvcGVydGllcyI6IHsiY29ycmVsYXRpb25faWQiOiAiNTllY2YzM2ItYmIzNi00Yzc0LWFmZmEtM2VlYWE2NTQ5MjMwIiwgInJlcGx5X3RvIjogIjg1OTA4ZDg3LTA0ZGQtM2I5Yy05ZDIwLTZhNTljNjU3OTY5ZSIsICJkZWxpdmVyeV9tb2RlIjogMiwgImRlbGl2ZXJ5X2luZm8iOiB7ImV4Y2hhbmdlIjogIiIsICJyb3V0aW5nX2tleSI6ICJjZWxlcnkifSwgInByaW9yaXR5IjogMCwgImJvZHlfZW5jb2RpbmciOiBudWxsLCAiZGVsaXZlcnlfdGFnIjogIjUzNjdjOTgyLWZkMWEtNDQwOC04MmEyLTc0NTFlMTE3N2EwNiJ9LCAicmVwbHlfdG8iOiAiODU5MDhkODctMDRkZC0zYjljLTlkMjAtNmE1OWM2NTc5NjllIiwgImNvcnJlbGF0aW9uX2lkIjogIjU5ZWNmMzNiLWJiMzYtNGM3NC1hZmZhLTNlZWFhNjU0OTIzMCIsICJob3N0bmFtZSI6ICJjZWxlcnlAb2xkIiwgImRlbGl2ZXJ5X2luZm8iOiB7ImV4Y2hhbmdlIjogIiIsICJyb3V0aW5nX2tleSI6ICJjZWxlcnkiLCAicHJpb3JpdHkiOiAwLCAicmVkZWxpdmVyZWQiOiBmYWxzZX0sICJhcmdzIjogWyJiYWNrZWQgdXAiXSwgImt3YXJncyI6IHt9LCAiY2FsbGJhY2tzIjogbnVsbCwgImVycmJhY2tzIjogW3sidGFzayI6ICJhcHBfMF81XzAudGFza3MuZXJyYmFjayIsICJhcmdzIjogW10sICJrd2FyZ3MiOiB7fSwgIm9wdGlvbnMiOiB7fSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hhaW4iOiBudWxsLCAiY2hvcmQiOiBudWxsLCAiaXNfZWFnZXIiOiBmYWxzZSwgImNhbGxlZF9kaXJlY3RseSI6IGZhbHNlLCAidGltZV9saW1pdCI6IG51bGwsICJzb2Z0X3RpbWVfbGltaXQiOiBudWxsLCAiaGVhZGVycyI6IG51bGx9XSwgWyJlcnJvciIsIHsiZXhjX3R5cGUiOiAiVmFsdWVFcnJvciIsICJleGNfbWVzc2FnZSI6IFsiYmFja2VkIHVwIl0sICJleGNfbW9kdWxlIjogImJ1aWx0aW5zIn1dLCBbInZhbHVlIiwgIlRyYWNlYmFjayAobW9zdCByZWNlbnQgY2FsbCBsYXN0KTpcbiAgRmlsZSBcIi93b3JrL21haW4vLnZlbnYtY2ktMy4xNC9saWIvcHl0aG9uMy4xNC9zaXRlLXBhY2thZ2VzL2NlbGVyeS9hcHAvdHJhY2UucHlcIiwgbGluZSA1NjQsIGluIHRyYWNlX3Rhc2tcbiAgICBSID0gcmV0dmFsID0gZnVuKCphcmdzLCAqKmt3YXJncylcbiAgICAgICAgICAgICAgICAgfn5+Xl5eXl5eXl5eXl5eXl5eXl5cbiAgRmlsZSBcIi90bXAvdi9yZWwvZGphbmdvX3BnYnVzL2NvbnRyaWIvY2VsZXJ5L2VycmJhY2tzLnB5XCIsIGxpbmUgMTAyLCBpbiA8bGFtYmRhPlxuICAgIGxhbWJkYSBzZWxmLCAvLCAqYXJncywgKiprd2FyZ3M6IGFyb3VuZChzZWxmLCBwYXJ0aWFsKG1ldGhvZCwgc2VsZiksICphcmdzLCAqKmt3YXJncylcbiAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICB+fn5+fn5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXG4gIEZpbGUgXCIvdG1wL3YvcmVsL2RqYW5nb19wZ2J1cy9jb250cmliL2NlbGVyeS9lbmRpbmcucHlcIiwgbGluZSAyNTgsIGluIF9jYWxsX2luX3J1blxuICAgIHJldHVybiBlbmRpbmcuY2FsbCh0YXNrLCBwYXJ0aWFsKGZ1bmN0aW9uLCAqYXJncywgKiprd2FyZ3MpKSBpZiBlbmRpbmcgZWxzZSBmdW5jdGlvbigqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgIH5+fn5+fn5+fn5+Xl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXG4gIEZpbGUgXCIvdG1wL3YvcmVsL2RqYW5nb19wZ2J1cy9jb250cmliL2NlbGVyeS9lbmRpbmcucHlcIiwgbGluZSA2MSwgaW4gY2FsbFxuICAgIHZhbHVlID0gZnVuY3Rpb24oKVxuICBGaWxlIFwiL3dvcmsvbWFpbi8udmVudi1jaS0zLjE0L2xpYi9weXRob24zLjE0L3NpdGUtcGFja2FnZXMvY2VsZXJ5L2FwcC90cmFjZS5weVwiLCBsaW5lIDg4MywgaW4gX19wcm90ZWN0ZWRfY2FsbF9fXG4gICAgcmV0dXJuIHNlbGYucnVuKCphcmdzLCAqKmt3YXJncylcbiAgICAgICAgICAgfn5+fn5+fn5eXl5eXl5eXl5eXl5eXl5eXlxuICBGaWxlIFwiL3dvcmsvbWFpbi90ZXN0cy9jb21wYXRpYmlsaXR5L3Byb2plY3QvYXBwXzBfNV8wL3Rhc2tzLnB5XCIsIGxpbmUgNDMsIGluIGZhaWxpbmdcbiAgICByYWlzZSBWYWx1ZUVycm9yKG5hbWUpXG5WYWx1ZUVycm9yOiBiYWNrZWQgdXBcbiJdXSwge31d", "application/json", "utf-8"]], "kwargs": {},"context":{"language": "en-us", "timezone": "America/Chicago"}}', 0, 0, NULL, '[["celery-errbacks"], {}]', '2026-12-31 13:53:42.477046+00', '2026-12-31 13:54:20.030145+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (84, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery countdown"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"41525400-7d3e-4b62-84fc-2076bdd300d5","shadow":null,"eta":"2026-12-31T13:58:52.560649+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"41525400-7d3e-4b62-84fc-2076bdd300d5","parent_id":null,"argsrepr":"[''celery countdown'']","kwargsrepr":"{}","origin":"gen5109@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"41525400-7d3e-4b62-84fc-2076bdd300d5","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"bb0a5a8b-54d8-4615-aea0-9ae8e885b13f"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2026-12-31 13:53:52.563652+00', '2026-12-31 13:58:52.560649+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_election VALUES ('dispatcher', '35b58012-6306-46aa-9335-51e7cd160922', '2026-12-31 13:54:22.04993+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-handled', '2026-12-31 13:53:21.921604+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-ready', '2026-12-31 13:53:52.485935+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-refused', '2026-12-31 13:53:52.491926+00');
INSERT INTO public.pgbus_inboxes VALUES ('default', '69d7adbb-72aa-49b1-ad31-fdce6a9324d7', '2026-12-31 13:53:42.492984+00', '2026-12-31 13:53:42.48483+00', NULL, '', NULL, 0, 0, 0, 0, 0, NULL, '{"bytes": 0, "max_age": 604800.0, "pending": 0, "is_ahead": null, "messages": 0, "replicas": 3, "max_bytes": null, "is_waiting": null, "is_volatile": false, "max_payload": 1048576, "discards_old": true, "last_fetched": "", "max_messages": null, "last_sequence": 0, "read_sequence": null, "dropped_unread": 0, "first_sequence": 0, "last_broker_id": "", "unacknowledged": 0, "first_stored_at": null, "duplicate_window": 120.0, "acknowledged_floor": 0, "needs_subscription": false, "max_messages_per_subject": null}');
INSERT INTO public.pgbus_job_logs VALUES (35, 1, 1, '2026-12-31 13:53:35.195Z WARNING app_0_4_0.tasks: Zoë signs in with ********.', 0, '', '2026-12-31 13:53:35.685365+00', '2026-12-31 14:53:35.685365+00');
INSERT INTO public.pgbus_levels VALUES ('default', 0, false, '2026-12-31 13:53:21.079377+00');
INSERT INTO public.pgbus_levels VALUES ('@events', 0, false, '2026-12-31 13:53:21.358763+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 0, false, '2026-12-31 13:53:22.338781+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 100, false, '2026-12-31 13:53:42.517361+00');
INSERT INTO public.pgbus_levels VALUES ('mail', 10, false, '2026-12-31 13:53:52.214865+00');
INSERT INTO public.pgbus_limit_overrides VALUES (1, 'semaphore', 'resumed key', '', 0, NULL, '2026-12-31 13:53:52.515265+00');
INSERT INTO public.pgbus_limit_overrides VALUES (2, 'semaphore', 'paused key', '', 0, NULL, '2026-12-31 13:53:52.53094+00');
INSERT INTO public.pgbus_messages VALUES (51, 'default', 0, 'upgrade_app.tasks.interrupted', 'default', '{"args":["running"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-31 13:53:36.132334+00', 41, false, true, false, '2026-12-31 13:54:22.031923+00', '2026-12-31 13:53:36.132334+00', '2026-12-31 13:53:42.176865+00', '35b58012-6306-46aa-9335-51e7cd160922', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (58, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["ready"],"kwargs":{"value":["Zoë",1,null]},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.199641+00', 48, false, false, false, NULL, '2026-12-31 13:53:52.199641+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (59, 'mail', 10, 'upgrade_app.tasks.echo', 'default', '{"args":["ready with priority"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.204869+00', 49, false, false, false, NULL, '2026-12-31 13:53:52.204869+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (62, 'default', 0, 'upgrade_app.tasks.unique', 'default', '{"args":["unique"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "unique", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2026-12-31 13:53:52.240021+00', 50, false, false, false, NULL, '2026-12-31 13:53:52.240021+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (65, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2026-12-31 13:53:52.277957+00', 51, false, false, false, NULL, '2026-12-31 13:53:52.277957+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', false);
INSERT INTO public.pgbus_messages VALUES (66, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":3},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2026-12-31 13:53:52.287207+00', 52, false, false, false, NULL, '2026-12-31 13:53:52.287207+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000003', 'orders.ready', false);
INSERT INTO public.pgbus_messages VALUES (67, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["sent early"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.3199+00', 53, false, false, false, NULL, '2026-12-31 13:53:52.3199+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (52, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["slot holder"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-31 13:53:36.135902+00', 42, false, true, false, '2026-12-31 13:54:22.031923+00', '2026-12-31 13:53:36.135902+00', '2026-12-31 13:53:42.176865+00', '35b58012-6306-46aa-9335-51e7cd160922', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (53, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":2},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2026-12-31 13:53:36.141154+00', 43, false, true, false, '2026-12-31 13:54:22.031923+00', '2026-12-31 13:53:36.141154+00', '2026-12-31 13:53:42.176865+00', '35b58012-6306-46aa-9335-51e7cd160922', NULL, '00000000-0000-0000-0000-000000000002', 'orders.interrupted', false);
INSERT INTO public.pgbus_messages VALUES (54, 'default', 0, 'app_0_4_0.tasks.in_child', 'default', '{"args":["in a child"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-31 13:53:36.147738+00', 44, false, true, false, '2026-12-31 13:54:22.031923+00', '2026-12-31 13:53:36.147738+00', '2026-12-31 13:53:42.176865+00', '35b58012-6306-46aa-9335-51e7cd160922', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (71, 'default', 0, 'app_0_2_0.tasks.secret', 'default', '{"args":["secret"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "hunter2-hunter2", "name": "********", "strategy": "until_executed", "on_conflict": "reject"}}', '2026-12-31 13:53:52.351428+00', 54, false, false, false, NULL, '2026-12-31 13:53:52.351428+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (55, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replaced"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2026-12-31 13:53:36.15051+00', 45, false, true, true, '2026-12-31 13:54:22.031923+00', '2026-12-31 13:53:36.15051+00', '2026-12-31 13:53:42.176865+00', '35b58012-6306-46aa-9335-51e7cd160922', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (72, 'default', 0, 'app_0_2_0.tasks.always_fails', 'default', '{"options":{"max_attempts":1,"timeout":30.0},"args":["one attempt"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.36148+00', 55, false, false, false, NULL, '2026-12-31 13:53:52.36148+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (73, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"options":{"expires":1.0},"args":["expired"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.368638+00', 56, false, false, false, NULL, '2026-12-31 13:53:52.368638+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (74, 'default', 0, 'app_0_2_0.tasks.typed', 'default', '{"args":["typed"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.376816+00', 57, false, false, false, NULL, '2026-12-31 13:53:52.376816+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (75, 'default', 0, 'app_0_2_0.tasks.in_context', 'default', '{"args":["in context"],"kwargs":{},"context":{"language":"de","timezone":"Asia/Tokyo","app_0_2_0.middleware.TenantMiddleware":"acme","django_tenants":"acme"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.419868+00', 58, false, false, false, NULL, '2026-12-31 13:53:52.419868+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (77, 'default', 0, 'django_pgbus.tasks.batching.hooks.hooks_not_completed', 'default', '{"args":[76],"kwargs":{}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.433661+00', 59, false, false, false, NULL, '2026-12-31 13:53:52.443189+00', NULL, NULL, 76, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (78, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message ready"],"kwargs":{}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.487463+00', 60, false, false, false, NULL, '2026-12-31 13:53:52.487463+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (82, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["behind the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}}]', '2026-12-31 13:53:52.543983+00', 61, false, false, false, NULL, '2026-12-31 13:53:52.543983+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (83, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"slot":"2026-12-31T13:53:52.555273+00:00","args":["manual run"],"kwargs":{}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.556622+00', 62, false, false, false, NULL, '2026-12-31 13:53:52.556622+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (85, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery compressed"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"b786a73e-e511-4ad8-9836-da7b25280596","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"b786a73e-e511-4ad8-9836-da7b25280596","parent_id":null,"argsrepr":"[''celery compressed'']","kwargsrepr":"{}","origin":"gen5109@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{},"compression":"application/x-gzip"},"properties":{"correlation_id":"b786a73e-e511-4ad8-9836-da7b25280596","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"71e1cecd-c860-408a-90cc-0e0e588df456"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2026-12-31 13:53:52.569717+00', 63, false, false, false, NULL, '2026-12-31 13:53:52.569717+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (86, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery revoked after the upgrade"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"known-id","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"known-id","parent_id":null,"argsrepr":"[''celery revoked after the upgrade'']","kwargsrepr":"{}","origin":"gen5109@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"known-id","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"bfebbb77-d40e-41b7-b998-d546cef35f26"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2026-12-31 13:53:52.575958+00', 64, false, false, false, NULL, '2026-12-31 13:53:52.575958+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (87, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery link"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"d30ace13-5e8c-432c-8ae1-adf7b6ee8011","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"d30ace13-5e8c-432c-8ae1-adf7b6ee8011","parent_id":null,"argsrepr":"(''celery link'',)","kwargsrepr":"{}","origin":"gen5109@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"d30ace13-5e8c-432c-8ae1-adf7b6ee8011","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"2caf1d19-9f6b-46fd-a113-f288284d08bf"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"app_0_3_0.celery_app.note","args":["2"],"kwargs":{},"options":{"task_id":"fff785e8-91cf-4efd-b17d-81c81be00829","reply_to":"85908d87-04dd-3b9c-9d20-6a59c657969e"},"subtask_type":null,"immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2026-12-31 13:53:52.582386+00', 65, false, false, false, NULL, '2026-12-31 13:53:52.582386+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (91, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["got the slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-31 13:53:52.644155+00', 67, false, false, false, NULL, '2026-12-31 13:53:52.684308+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (92, '@events', 0, 'invoicing', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.699303+00', 68, false, false, false, NULL, '2026-12-31 13:53:52.699303+00', NULL, NULL, NULL, '01a2cc60-e83a-743b-9f22-c413e41d1815', 'invoices.before', false);
INSERT INTO public.pgbus_messages VALUES (94, 'celery', 100, 'django_pgbus.contrib.celery.running.report_ends', 'default', '{"options":{"sensitive":["*"]},"args":[93, false, "{\"task\" : \"app_0_3_0.celery_app.note\", \"state\" : \"discarded\", \"note\" : \"\", \"delivery\" : 0, \"payload\" : \"{\\\"args\\\":[\\\"celery unreported\\\"],\\\"kwargs\\\":{},\\\"celery\\\":{\\\"content-encoding\\\":\\\"utf-8\\\",\\\"content-type\\\":\\\"application/json\\\",\\\"headers\\\":{\\\"lang\\\":\\\"py\\\",\\\"task\\\":\\\"app_0_3_0.celery_app.note\\\",\\\"id\\\":\\\"c56259d7-3fc4-4a7b-b959-2df6c8db0216\\\",\\\"shadow\\\":null,\\\"eta\\\":null,\\\"expires\\\":null,\\\"group\\\":null,\\\"group_index\\\":null,\\\"retries\\\":0,\\\"timelimit\\\":[null,null],\\\"root_id\\\":\\\"c56259d7-3fc4-4a7b-b959-2df6c8db0216\\\",\\\"parent_id\\\":null,\\\"argsrepr\\\":\\\"(''celery unreported'',)\\\",\\\"kwargsrepr\\\":\\\"{}\\\",\\\"origin\\\":\\\"gen5109@host\\\",\\\"ignore_result\\\":false,\\\"replaced_task_nesting\\\":0,\\\"stamped_headers\\\":null,\\\"stamps\\\":{}},\\\"properties\\\":{\\\"correlation_id\\\":\\\"c56259d7-3fc4-4a7b-b959-2df6c8db0216\\\",\\\"reply_to\\\":\\\"85908d87-04dd-3b9c-9d20-6a59c657969e\\\",\\\"delivery_mode\\\":2,\\\"delivery_info\\\":{\\\"exchange\\\":\\\"\\\",\\\"routing_key\\\":\\\"celery\\\"},\\\"priority\\\":0,\\\"body_encoding\\\":null,\\\"delivery_tag\\\":\\\"63f7b5e3-414a-4fa1-84e8-d082090f1a3d\\\"},\\\"embed\\\":{\\\"callbacks\\\":null,\\\"errbacks\\\":null,\\\"chain\\\":null,\\\"chord\\\":null}},\\\"context\\\":{\\\"language\\\":\\\"en-us\\\",\\\"timezone\\\":\\\"America/Chicago\\\"}}\", \"errors\" : null, \"result\" : null}"],"kwargs":{}}', 0, 0, NULL, '[["celery"], {}]', '2026-12-31 13:53:52.736072+00', 70, false, false, false, NULL, '2026-12-31 13:53:52.736072+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (95, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["will fail"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2026-12-31 13:53:52.742303+00', 71, false, false, false, NULL, '2026-12-31 13:53:52.742303+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (96, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"options":{"expires":1.0},"args":["will expire"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2026-12-31 13:53:52.745172+00', 72, false, false, false, NULL, '2026-12-31 13:53:52.745172+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (98, 'default', 0, 'app_0_5_0.tasks.report', 'default', '{"args":["report"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"unique": {"key": "north:report", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2026-12-31 13:53:52.750483+00', 74, false, false, false, NULL, '2026-12-31 13:53:52.750483+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (99, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":97,"path":"app_0_5_0.tasks.followed","reason":"cancelled","exception":"django_pgbus.exceptions.JobCancelled","traceback":"The job was cancelled."}},"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, NULL, '2026-12-31 13:53:52.788399+00', 75, false, false, false, NULL, '2026-12-31 13:53:52.788399+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000001', 'upgrade_app.handlers.on_order@public', 10, 1, '2026-12-31 13:53:34.536641+00', '2026-12-31 13:53:34.744959+00', NULL, '2026-12-31 13:53:34.744959+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000032', 'app_0_5_0.handlers.on_member@north', 39, 1, '2026-12-31 13:53:34.536641+00', '2026-12-31 13:53:34.744959+00', NULL, '2026-12-31 13:53:34.744959+00');
INSERT INTO public.pgbus_processed_events VALUES ('af678f0b-7814-5f24-b6e0-41b71e2dd885', 'app_0_5_0.handlers.on_member@north', 40, 1, '2026-12-31 13:53:34.503733+00', '2026-12-31 13:53:34.744959+00', NULL, '2026-12-31 13:53:34.744959+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000002', 'upgrade_app.handlers.on_order@public', 53, 1, '2026-12-31 13:53:42.24423+00', '2026-12-31 13:53:52.041029+00', '2026-12-31 13:54:22.041029+00', NULL);
INSERT INTO public.pgbus_progress VALUES (14, 1, 1, 2, 'half', '2026-12-31 13:53:34.984899+00', '2027-01-07 14:53:34.984899+00');
INSERT INTO public.pgbus_progress VALUES (37, 1, 2, 5, 'rows', '2026-12-31 13:53:35.658028+00', '2027-01-07 14:53:35.658028+00');
INSERT INTO public.pgbus_rate_limits VALUES ('carrier', '', 1, 300, 1, '2026-12-31 13:58:35.743738+00', '2026-12-31 13:58:35.543738+00', '[]');
INSERT INTO public.pgbus_releases VALUES ('23ab5258df9874d03772f9ed5424f0e6', '9663d2f316e4fc41a405f9a79b2c8008', '["app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []]}, "group": {"changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}}', '2026-12-31 13:53:27.882237+00', '2026-12-31 13:53:27.882237+00', '2026-12-31 13:53:27.882237+00', NULL);
INSERT INTO public.pgbus_releases VALUES ('6227ede75fb272f43961a5f9b01b2215', 'd8365cb4ba95c849fb04f1a7d41cf43d', '["app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []]}, "group": {"changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}}', '2026-12-31 13:53:20.535995+00', '2026-12-31 13:53:28.747879+00', '2026-12-31 13:53:28.747879+00', NULL);
INSERT INTO public.pgbus_releases VALUES ('1a44dacad4fc914e2faaaa20de80453e', '9663d2f316e4fc41a405f9a79b2c8008', '["app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {}, "", []]}, "group": {"changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"celery.map": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.chain": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord": ["", {"context": false, "parameters": [["header", 1, true], ["body", 1, true], ["partial_args", 1, false], ["interval", 1, false], ["countdown", 1, false], ["max_retries", 1, false], ["eager", 1, false], ["kwargs", 4, true]]}, "", []], "celery.group": ["", {"context": false, "parameters": [["tasks", 1, true], ["result", 1, true], ["group_id", 1, true], ["partial_args", 1, true], ["add_to_parent", 1, false]]}, "", []], "celery.chunks": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true], ["n", 1, true]]}, "", []], "celery.starmap": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.accumulate": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord_unlock": ["", {"context": false, "parameters": [["group_id", 1, true], ["callback", 1, true], ["interval", 1, false], ["max_retries", 1, false], ["result", 1, false], ["Result", 1, false], ["GroupResult", 1, false], ["result_from_tuple", 1, false], ["kwargs", 4, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "celery.backend_cleanup": ["", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.errback": ["", {"context": false, "parameters": [["request", 1, true], ["error", 1, true], ["traceback", 1, true]]}, "", []], "app_0_5_0.tasks.failing": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.note": ["", {"context": false, "parameters": [["words", 2, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.celery_app.holds": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.retried": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.holds_late": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["id", 1, true], ["terminated", 1, true], ["copied", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["name", 1, true], ["packed", 1, true]]}, "", []]}, "Celery task": {"celery.map": ["", {}, "", []], "celery.chain": ["", {}, "", []], "celery.chord": ["", {}, "", []], "celery.group": ["", {}, "", []], "celery.chunks": ["", {}, "", []], "celery.starmap": ["", {}, "", []], "celery.accumulate": ["", {}, "", []], "celery.chord_unlock": ["", {}, "", []], "celery.backend_cleanup": ["", {}, "", []], "app_0_5_0.tasks.errback": ["", {}, "", []], "app_0_5_0.tasks.failing": ["", {}, "", []], "app_0_3_0.celery_app.note": ["", {}, "", []], "app_0_3_0.celery_app.holds": ["", {}, "", []], "app_0_3_0.celery_app.retried": ["", {}, "", []], "app_0_3_0.celery_app.holds_late": ["", {}, "", []]}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []], "django_pgbus.contrib.celery.running": ["", {"queues": ["default"]}, "", []]}}', '2026-12-31 13:53:27.882237+00', '2026-12-31 13:53:27.882237+00', NULL, '2026-12-31 13:53:42.499817+00');
INSERT INTO public.pgbus_run_counts VALUES (1, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'upgrade_app.tasks.snoozed', false, 0, 0, 0, 2, 0, 0, 0.12616782599997123, 13.548529599999995, 0.0849289889999909, '{0,0,0,1,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (2, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'upgrade_app.tasks.echo', false, 5, 0, 0, 0, 0, 0, 0.21069877799999404, 52.42376345499997, 0.0822215050000068, '{0,0,2,1,2,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,1,0,0,0,0,0,4,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (3, 'raw', '2026-12-31 13:53:35.763649+00', '@events', 'app_0_5_0.handlers.on_member', true, 2, 0, 0, 0, 0, 0, 0.13271613899996737, 11.51687672600002, 0.12497740499998145, '{0,1,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,2,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (4, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'upgrade_app.tasks.retried', false, 0, 2, 0, 0, 0, 0, 0.09095983399998886, 26.26213419699991, 0.08283159600000545, '{0,1,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,2,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (5, 'raw', '2026-12-31 13:53:35.763649+00', '@events', 'upgrade_app.handlers.on_order', true, 1, 0, 0, 0, 0, 0, 0.01741590599999654, 13.314970895999977, 0.01741590599999654, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (6, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'upgrade_app.tasks.tried_once', false, 0, 0, 3, 0, 0, 0, 0.2062067859999388, 40.16331597499999, 0.10472132599994666, '{0,0,0,1,1,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,3,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (7, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_2_0.tasks.first_link', false, 1, 0, 0, 0, 0, 0, 0.010451419000048645, 12.851966290000007, 0.010451419000048645, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (8, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_2_0.tasks.rate_limited', false, 1, 0, 0, 0, 0, 0, 0.048308344999952624, 0.08002227199995104, 0.048308344999952624, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (9, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (10, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_3_0.tasks.ordered', false, 0, 0, 1, 0, 0, 0, 0.014905817999988358, 13.130091791999973, 0.014905817999988358, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (11, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_4_0.tasks.logged', false, 0, 1, 0, 0, 0, 0, 0.08259862900001735, 6.286064498999963, 0.08259862900001735, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (12, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_3_0.tasks.retried_step', false, 0, 0, 0, 1, 0, 0, 0.26711862299998756, 13.046409283000003, 0.26711862299998756, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (13, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_3_0.tasks.behind_breaker', false, 0, 0, 0, 1, 0, 0, 0.20697166699994796, 13.086145954000017, 0.20697166699994796, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (14, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_5_0.tasks.followed', false, 0, 0, 1, 0, 0, 0, 0.017304959000000508, 6.425456699999984, 0.017304959000000508, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (15, 'raw', '2026-12-31 13:53:35.763649+00', 'celery', 'app_0_3_0.celery_app.note', false, 1, 0, 0, 0, 0, 0, 0.6219735459999924, 5.908625631000007, 0.6219735459999924, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (16, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_2_0.tasks.receiving', false, 0, 0, 0, 1, 0, 0, 0.807774768999991, 12.859902677000036, 0.807774768999991, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (17, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_5_0.tasks.receiving', false, 0, 0, 0, 2, 0, 0, 0.35005699899994625, 12.918940192999969, 0.1983518489999483, '{0,0,0,0,0,2,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,2,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (18, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_3_0.tasks.series', false, 1, 0, 0, 0, 0, 0, 0.31065309199999547, 13.058752460999983, 0.31065309199999547, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (19, 'raw', '2026-12-31 13:53:35.763649+00', 'celery', 'app_0_3_0.celery_app.retried', false, 0, 1, 0, 0, 0, 0, 0.743277092000028, 12.398006176999957, 0.743277092000028, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (20, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_3_0.tasks.concurrent_waits', false, 0, 0, 0, 1, 0, 0, 0.7618334670000309, 12.784504410000011, 0.7618334670000309, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (21, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_2_0.tasks.sleeping', false, 0, 0, 0, 1, 0, 0, 0.987140361999991, 12.860456795999994, 0.987140361999991, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (22, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_3_0.tasks.impatient', false, 0, 0, 0, 1, 0, 0, 0.6296758519999912, 13.040310696999995, 0.6296758519999912, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (23, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_2_0.tasks.second_link', false, 0, 1, 0, 0, 0, 0, 0.02044666500000858, 0.31356992899998204, 0.02044666500000858, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (24, 'raw', '2026-12-31 13:53:35.763649+00', 'default', 'app_0_2_0.tasks.gathering', false, 0, 0, 0, 1, 0, 0, 0.8995630640000059, 12.965264036999997, 0.8995630640000059, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (25, 'raw', '2026-12-31 13:53:35.934885+00', 'default', 'app_0_3_0.tasks.waits_forever', false, 0, 0, 0, 1, 0, 0, 0.05184159399999544, 0.12659147599998732, 0.05184159399999544, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (26, 'raw', '2026-12-31 13:53:35.934885+00', 'default', 'app_0_3_0.tasks.compensated', false, 0, 0, 0, 1, 0, 0, 0.9124470549999728, 12.791204267000012, 0.9124470549999728, '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,1,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (27, 'raw', '2026-12-31 13:53:35.934885+00', 'default', 'app_0_5_0.tasks.backfill', false, 0, 1, 0, 0, 0, 0, 0.4409410970000067, 6.381292852000001, 0.4409410970000067, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (28, 'raw', '2026-12-31 13:53:35.934885+00', 'default', 'app_0_3_0.tasks.series', false, 0, 0, 0, 1, 0, 0, 0.009102893000033419, 0.009132643000043572, 0.009102893000033419, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (29, 'raw', '2026-12-31 13:53:35.934885+00', 'default', 'app_0_5_0.tasks.clean_up', false, 1, 0, 0, 0, 0, 0, 0.0028437240000016573, 0.007157823000000008, 0.0028437240000016573, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (30, 'raw', '2026-12-31 13:53:43.188845+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_schedule_versions VALUES ('4469a4791f1ca28374b369b410d9c481', '2026-12-31 13:53:34.199134+00', '2026-12-31 13:54:22.003904+00');
INSERT INTO public.pgbus_schedules VALUES (1, 'app_0_2_0.tasks.leap_day', 'app_0_2_0.tasks.leap_day', '{"args":[],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', '["4469a4791f1ca28374b369b410d9c481"]', NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2026-12-31 13:53:34.283936+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (2, 'due', 'upgrade_app.tasks.echo', '{"args":["scheduled"],"kwargs":{}}', NULL, NULL, NULL, NULL, '00:05:00', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2026-12-31 13:55:00+00', '2026-12-31 13:55:00+00', NULL, NULL, NULL, NULL, '', NULL, '2026-12-31 13:53:52.464596+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (3, 'paused', 'upgrade_app.tasks.echo', '{"args":["scheduled while paused"],"kwargs":{}}', NULL, NULL, NULL, '* * * * *', NULL, 'Europe/Berlin', 'latest', 100, 'allow', NULL, NULL, '2026-12-31 13:53:52.481757+00', '', '2026-12-31 13:54:00+00', '2026-12-31 13:54:00+00', NULL, NULL, NULL, NULL, '', NULL, '2026-12-31 13:53:52.475107+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (4, 'by hand', 'upgrade_app.tasks.echo', '{"args":["manual run"],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', '2026-12-31 13:53:52.555273+00', 83, '2026-12-31 13:53:52.558072+00', NULL, '', NULL, '2026-12-31 13:53:52.550056+00', '{"runs": [[83, 1798725232555273, true]], "periods": [], "last_job_id": 83}', NULL);
INSERT INTO public.pgbus_schedules VALUES (5, 'yearly', 'upgrade_app.tasks.echo', '{"args":["yearly"],"kwargs":{}}', NULL, NULL, NULL, NULL, '365 days', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, '2026-12-31 13:53:52.767064+00', '', '2027-12-18 00:00:00+00', '2027-12-18 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2026-12-31 13:53:52.761479+00', NULL, 'north');
INSERT INTO public.pgbus_semaphore_slots VALUES (29, 'account', 1, 900, NULL, '2026-12-31 13:53:21.971753+00', true);
INSERT INTO public.pgbus_semaphore_slots VALUES (52, 'printer', 1, 900, '2026-12-31 14:08:52.036364+00', '2026-12-31 13:53:36.135902+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (91, 'released', 1, 900, NULL, '2026-12-31 13:53:52.684308+00', false);
INSERT INTO public.pgbus_semaphores VALUES ('account', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('printer', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('released', '', 1);
INSERT INTO public.pgbus_steps VALUES (26, 'book (next attempt)', 'sleep', 2, 'waiting', '{"failures": 1}', NULL, NULL, '2026-12-31 13:54:35.213042+00', false, 1, '2026-12-31 13:53:35.180508+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'before receiving', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2026-12-31 13:53:35.284921+00', '2026-12-31 13:53:35.325342+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'before sleep', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2026-12-31 13:53:35.335323+00', '2026-12-31 13:53:35.355786+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (25, 'nap', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2026-12-31 13:54:35.351831+00', false, 1, '2026-12-31 13:53:35.35179+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'paid', 'receive', 2, 'waiting', NULL, 'receiving', NULL, NULL, false, 1, '2026-12-31 13:53:35.363195+00', NULL, 'c9ef6ec13adc5aed', 'public');
INSERT INTO public.pgbus_steps VALUES (41, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2026-12-31 13:53:35.33965+00', NULL, '6fffb537c7a1faa8', 'north');
INSERT INTO public.pgbus_steps VALUES (25, 'paid', 'receive', 2, 'waiting', NULL, 'concurrent waits', NULL, NULL, false, 1, '2026-12-31 13:53:35.41366+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (42, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2026-12-31 13:53:35.341022+00', NULL, '6fffb537c7a1faa8', 'south');
INSERT INTO public.pgbus_steps VALUES (11, 'declined', 'step', 2, 'failed', '{"args":["no funds"],"attributes":{"reason":"no funds"},"classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"details":{"$":"error","classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"args":["no funds"],"attributes":{"reason":"no funds"},"str":"no funds"},"turn":[1798725215.355786,1]}', NULL, NULL, NULL, false, 1, '2026-12-31 13:53:35.41643+00', '2026-12-31 13:53:35.475877+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (24, 'release', 'on_cancel', 1, 'done', '{"task":"upgrade_app.tasks.echo"}', NULL, NULL, NULL, false, 1, '2026-12-31 13:53:35.471559+00', '2026-12-31 13:53:35.472431+00', 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'nap', 'sleep', 3, 'waiting', NULL, NULL, NULL, '2026-12-31 13:54:35.515097+00', false, 1, '2026-12-31 13:53:35.475593+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (37, 'rows', 'step', 1, 'done', '{"last":["00000000-0000-0000-0000-000000000005"],"rows":5}', NULL, NULL, NULL, false, 1, '2026-12-31 13:53:35.485668+00', '2026-12-31 13:53:35.518291+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (27, 'children', 'gather', 1, 'waiting', '{"children": [46]}', NULL, 45, '2026-12-31 13:54:35.530387+00', false, 1, '2026-12-31 13:53:35.329317+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (13, 'children', 'gather', 1, 'waiting', '{"children": [48, 49]}', NULL, 47, NULL, false, 1, '2026-12-31 13:53:35.398485+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (37, 'rows:1', 'step', 2, 'done', '{"last":["00000000-0000-0000-0000-000000000002"],"rows":2}', NULL, NULL, NULL, false, 1, '2026-12-31 13:53:35.601724+00', '2026-12-31 13:53:35.618034+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (46, 'never', 'receive', 1, 'waiting', NULL, 'never', NULL, NULL, false, 1, '2026-12-31 13:53:35.632262+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (24, 'paid', 'receive', 2, 'waiting', NULL, 'compensated', NULL, NULL, false, 1, '2026-12-31 13:53:35.605705+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (44, 'next month', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-01-30 13:53:35.704471+00', false, 1, '2026-12-31 13:53:35.704437+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_stream_1_p0 VALUES (1, '2026-12-31 13:53:28.819199+00', '1');
INSERT INTO public.pgbus_stream_1_p0 VALUES (2, '2026-12-31 13:53:52.710517+00', '2');
INSERT INTO public.pgbus_stream_2_p0 VALUES (1, '2026-12-31 13:53:21.36367+00', '{"number":1}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (2, '2026-12-31 13:53:21.36367+00', '{"number":2}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (3, '2026-12-31 13:53:21.36367+00', '{"number":3}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (4, '2026-12-31 13:53:21.36367+00', '{"number":4}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (5, '2026-12-31 13:53:36.145263+00', '{"number":5}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (6, '2026-12-31 13:53:52.294651+00', '{"number":6}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (7, '2026-12-31 13:53:52.294651+00', '{"number":7}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (1, '2026-12-31 13:53:52.502787+00', '{"database":"east","shard":30,"job":{"task":"upgrade_app.tasks.echo"},"masked_context":{"language":"en-us","timezone":"America/Chicago"},"call":{"args":["remote"],"kwargs":{}}}');
INSERT INTO public.pgbus_stream_cursors VALUES (3, 0, 0, 0, 0, NULL, 1, '7725465863847138274/17085', 0, 0, '2026-12-31 13:53:21.012631+00');
INSERT INTO public.pgbus_stream_cursors VALUES (1, 1, 1, 0, 0, NULL, 1, '7725465863847138274/17001', 0, 1, '2026-12-31 13:53:34.399031+00');
INSERT INTO public.pgbus_stream_cursors VALUES (2, 5, 1, 0, 0, NULL, 1, '7725465863847138274/17043', 0, 5, '2026-12-31 13:53:42.085814+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (1, 2, 'ready', 1, '2026-12-31 13:54:34.47479+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2026-12-31 13:53:34.47479+00', '2026-12-31 13:53:34.47479+00', NULL, NULL, 2, false, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (2, 3, 'dead', 1, '2026-12-31 13:53:34.47479+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2026-12-31 13:53:34.47479+00', '2026-12-31 13:53:34.47479+00', '{"number":3}', '2026-12-31 13:53:21.36367+00', 2, false, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (3, 'relay', 'django_pgbus.brokers.remote.relay()', false, false, NULL, '2026-12-31 13:53:21.006665+00', '2026-12-31 13:53:42.057388+00', 3, NULL, NULL, 0, '', NULL);
INSERT INTO public.pgbus_stream_groups VALUES (2, 'totals', 'upgrade_app.streams.on_entry', false, false, NULL, '2026-12-31 13:53:20.983002+00', '2026-12-31 13:53:42.059337+00', 2, NULL, NULL, 0, '', NULL);
INSERT INTO public.pgbus_stream_groups VALUES (1, 'audit', 'app_0_4_0.handlers.on_change', false, false, NULL, '2026-12-31 13:53:20.958449+00', '2026-12-31 13:53:42.062061+00', 1, NULL, NULL, 0, '', NULL);
INSERT INTO public.pgbus_stream_leases VALUES (3, '905df738-5ed2-467f-b3ae-7649ba668133', 4, 5, '35b58012-6306-46aa-9335-51e7cd160922', '2026-12-31 13:54:22.045741+00', 0, '2026-12-31 13:53:42.085144+00', 2);
INSERT INTO public.pgbus_streams VALUES (1, 'changes', 1000, NULL, false, '2026-12-31 13:53:20.632082+00');
INSERT INTO public.pgbus_streams VALUES (2, 'ledger', 1000, NULL, false, '2026-12-31 13:53:20.747187+00');
INSERT INTO public.pgbus_streams VALUES (3, 'pgbus.remote', 10000000, '7 days', false, '2026-12-31 13:53:20.847021+00');
INSERT INTO public.pgbus_subscriptions VALUES (1, 'members.#', 'app_0_5_0.handlers.on_member', '@events', 0, true, 'members', '', '^\.members(?:\.[^.]+)*$', '2026-12-31 13:53:20.600733+00', '2026-12-31 13:53:42.065769+00');
INSERT INTO public.pgbus_subscriptions VALUES (3, 'orders.#', 'upgrade_app.handlers.on_order', '@events', 0, true, 'orders', '', '^\.orders(?:\.[^.]+)*$', '2026-12-31 13:53:20.600733+00', '2026-12-31 13:53:42.065769+00');
INSERT INTO public.pgbus_unbindings VALUES ('invoicing', 'invoices.#');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('unique', '', 62, NULL, 'until_executed', 'default', '2026-12-31 13:53:52.240021+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('hunter2-hunter2', '********', 71, NULL, 'until_executed', 'default', '2026-12-31 13:53:52.351428+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', '', 55, NULL, 'until_executed', 'default', '2026-12-31 13:53:52.623499+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('replaced', '', 89, NULL, 'until_executed', 'default', '2026-12-31 13:53:52.625632+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('north:report', '', 98, NULL, 'until_executed', 'default', '2026-12-31 13:53:52.750483+00');
INSERT INTO public.pgbus_workers VALUES ('35b58012-6306-46aa-9335-51e7cd160922', '30e566f0-2471-472d-a7d3-db8a9b6b1e06', 'old', 'host', 5495, '0.5.0', '*,@*: 8', 16, 6, 0, 'running', true, '00:00:30', '2026-12-31 13:53:41.988555+00', '2026-12-31 13:53:52.04993+00', 'changes/audit, ledger/totals, pgbus.remote/relay', 'breaker,celery,celery-errbacks,on-failure,ordered,overrides,unbound-rules', '1a44dacad4fc914e2faaaa20de80453e');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:public:unclaimed', 'first', '2027-01-07 13:53:52.506349+00');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:north:early', 'first', '2027-01-07 13:53:52.753422+00');
INSERT INTO public.pgbus_workflow_messages VALUES (1, 'sent early', '"stored message"', '2026-12-31 13:53:52.304074+00', '2027-01-07 13:53:52.304074+00', false, NULL);
INSERT INTO public.pgbus_workflow_messages VALUES (2, 'unclaimed', '1', '2026-12-31 13:53:52.506349+00', '2027-01-07 13:53:52.506349+00', false, NULL);
INSERT INTO public.pgbus_workflow_messages VALUES (3, 'early', '"stored for north"', '2026-12-31 13:53:52.753422+00', '2027-01-07 13:53:52.753422+00', false, 'north');
INSERT INTO public.pgbus_workflow_waits VALUES (11, 1, 'nap', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (25, 1, 'nap', NULL, true, true);
INSERT INTO public.pgbus_workflow_waits VALUES (26, 1, 'book (next attempt)', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (44, 1, 'next month', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (12, 1, 'paid', 'receiving', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (13, 1, 'children', 'pgbus:batch:47', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (27, 1, 'children', 'pgbus:batch:45', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (41, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (42, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (24, 1, 'paid', 'compensated', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (46, 1, 'never', 'never', true, false);
SELECT pg_catalog.setval('public.app_calls_id_seq', 42, true);
SELECT pg_catalog.setval('public.django_migrations_id_seq', 44, true);
SELECT pg_catalog.setval('public.pgbus_batch_counts_id_seq', 11, true);
SELECT pg_catalog.setval('public.pgbus_event_counts_id_seq', 1, false);
SELECT pg_catalog.setval('public.pgbus_limit_overrides_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_position', 75, true);
SELECT pg_catalog.setval('public.pgbus_run_counts_id_seq', 30, true);
SELECT pg_catalog.setval('public.pgbus_schedules_id_seq', 5, true);
SELECT pg_catalog.setval('public.pgbus_stream_1_position', 2, true);
SELECT pg_catalog.setval('public.pgbus_stream_2_position', 7, true);
SELECT pg_catalog.setval('public.pgbus_stream_3_position', 1, true);
SELECT pg_catalog.setval('public.pgbus_stream_exceptions_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_stream_groups_id_seq', 15, true);
SELECT pg_catalog.setval('public.pgbus_stream_keys_id_seq', 1, false);
SELECT pg_catalog.setval('public.pgbus_stream_leases_id_seq', 3, true);
SELECT pg_catalog.setval('public.pgbus_streams_id_seq', 3, true);
SELECT pg_catalog.setval('public.pgbus_subscriptions_id_seq', 15, true);
SELECT pg_catalog.setval('public.pgbus_task_id', 99, true);
SELECT pg_catalog.setval('public.pgbus_workflow_messages_id_seq', 3, true);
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
CREATE INDEX pgbus_blocked_line ON public.pgbus_blocked_executions USING btree (waits_for, key, due_at, priority DESC, id) WHERE (waits_for IS NOT NULL);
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
