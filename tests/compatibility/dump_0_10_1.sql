-- Written by django-pgbus 0.10.1 (commit 9887252b) through write_dump.py. Do not edit.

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
COMMENT ON TABLE public.pgbus_stream_3 IS 'Stream payouts, partitions of 1000';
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
COMMENT ON TABLE public.pgbus_stream_4 IS 'Stream pgbus.remote, partitions of 10000000';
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
COMMENT ON TABLE public.pgbus_stream_5 IS 'Stream refunds, partitions of 1000';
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
COMMENT ON TABLE public.pgbus_stream_6 IS 'Stream transfers, partitions of 1000';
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
ALTER TABLE ONLY public.pgbus_stream_3 ATTACH PARTITION public.pgbus_stream_3_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_3 ATTACH PARTITION public.pgbus_stream_3_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_3 ATTACH PARTITION public.pgbus_stream_3_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.pgbus_stream_4 ATTACH PARTITION public.pgbus_stream_4_p0 FOR VALUES FROM ('0') TO ('10000000');
ALTER TABLE ONLY public.pgbus_stream_4 ATTACH PARTITION public.pgbus_stream_4_p1 FOR VALUES FROM ('10000000') TO ('20000000');
ALTER TABLE ONLY public.pgbus_stream_4 ATTACH PARTITION public.pgbus_stream_4_p2 FOR VALUES FROM ('20000000') TO ('30000000');
ALTER TABLE ONLY public.pgbus_stream_5 ATTACH PARTITION public.pgbus_stream_5_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_5 ATTACH PARTITION public.pgbus_stream_5_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_5 ATTACH PARTITION public.pgbus_stream_5_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.pgbus_stream_6 ATTACH PARTITION public.pgbus_stream_6_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_6 ATTACH PARTITION public.pgbus_stream_6_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_6 ATTACH PARTITION public.pgbus_stream_6_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.app_calls ALTER COLUMN id SET DEFAULT nextval('public.app_calls_id_seq'::regclass);
ALTER TABLE ONLY public.pgbus_stream_1 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_1_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_2 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_2_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_3 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_3_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_4 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_4_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_5 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_5_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_6 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_6_position'::regclass);
INSERT INTO public.app_calls VALUES (1, 'change 1', true);
INSERT INTO public.app_calls VALUES (2, 'entry 1', true);
INSERT INTO public.app_calls VALUES (3, 'entry 2', true);
INSERT INTO public.app_calls VALUES (4, 'entry 3', true);
INSERT INTO public.app_calls VALUES (5, 'entry 4', true);
INSERT INTO public.app_calls VALUES (6, 'filed notices.interrupted', true);
INSERT INTO public.app_calls VALUES (7, 'retrying', true);
INSERT INTO public.app_calls VALUES (8, 'mailed notices.ready', true);
INSERT INTO public.app_calls VALUES (9, 'filed notices.ready', true);
INSERT INTO public.app_calls VALUES (10, 'dead', true);
INSERT INTO public.app_calls VALUES (11, 'members.joined in north', true);
INSERT INTO public.app_calls VALUES (12, 'members.left in north', true);
INSERT INTO public.app_calls VALUES (13, 'mailed notices.interrupted', true);
INSERT INTO public.app_calls VALUES (14, 'archived', true);
INSERT INTO public.app_calls VALUES (15, 'redriven', true);
INSERT INTO public.app_calls VALUES (16, 'event orders.handled {''order'': 1} web', true);
INSERT INTO public.app_calls VALUES (17, 'snoozed', true);
INSERT INTO public.app_calls VALUES (18, 'member succeeded', true);
INSERT INTO public.app_calls VALUES (19, 'member dead', true);
INSERT INTO public.app_calls VALUES (20, 'first link', true);
INSERT INTO public.app_calls VALUES (21, 'typed result', true);
INSERT INTO public.app_calls VALUES (22, 'member retrying', true);
INSERT INTO public.app_calls VALUES (23, 'message handled', true);
INSERT INTO public.app_calls VALUES (24, 'before sleep', true);
INSERT INTO public.app_calls VALUES (25, 'before receiving', true);
INSERT INTO public.app_calls VALUES (26, 'retried step', true);
INSERT INTO public.app_calls VALUES (27, 'declined', true);
INSERT INTO public.app_calls VALUES (28, 'celery retry 0', true);
INSERT INTO public.app_calls VALUES (29, 'rate 1', true);
INSERT INTO public.app_calls VALUES (30, 'canvas start', true);
INSERT INTO public.app_calls VALUES (31, 'ordered 1', true);
INSERT INTO public.app_calls VALUES (32, 'logged', true);
INSERT INTO public.app_calls VALUES (33, 'opened the breaker', true);
INSERT INTO public.app_calls VALUES (34, 'rows 1 2', true);
INSERT INTO public.app_calls VALUES (35, 'retries without a slot', true);
INSERT INTO public.app_calls VALUES (36, 'label', true);
INSERT INTO public.app_calls VALUES (37, 'child finished', true);
INSERT INTO public.app_calls VALUES (38, 'child snoozed', true);
INSERT INTO public.app_calls VALUES (39, 'rows 3 4', true);
INSERT INTO public.app_calls VALUES (40, 'second link', true);
INSERT INTO public.app_calls VALUES (41, 'overtook the retry', true);
INSERT INTO public.app_calls VALUES (42, 'followed before: failed in None with ValueError', true);
INSERT INTO public.app_calls VALUES (43, 'entry 5', true);
INSERT INTO public.app_calls VALUES (44, 'plain b2', true);
INSERT INTO public.app_calls VALUES (45, 'plain c4', true);
INSERT INTO public.app_calls VALUES (46, 'atomic b2', true);
INSERT INTO public.app_calls VALUES (47, 'atomic c4', true);
INSERT INTO public.app_calls VALUES (48, 'replaced', true);
INSERT INTO public.app_calls VALUES (49, 'refreshing', true);
INSERT INTO public.app_calls VALUES (50, 'slot holder', true);
INSERT INTO public.app_calls VALUES (51, 'cancelled by force', true);
INSERT INTO public.app_calls VALUES (52, 'running', true);
INSERT INTO public.app_calls VALUES (53, 'label', true);
INSERT INTO public.app_calls VALUES (54, 'event orders.interrupted {''order'': 2} web', true);
INSERT INTO public.app_calls VALUES (55, 'rerun hangs', true);
INSERT INTO public.app_calls VALUES (56, 'in a child', true);
INSERT INTO public.app_calls VALUES (57, 'errback ValueError(''backed up'')', true);
INSERT INTO public.app_changes VALUES (1);
INSERT INTO public.app_changes VALUES (2);
INSERT INTO public.app_dump VALUES ('2027-01-04 20:56:56.996315+00', '{"archived": "1", "dead": "2", "redriven": "3", "retrying": "4", "snoozed": "5", "member succeeded": "7", "member dead": "8", "member delayed": "9", "sleeping": "11", "receiving": "12", "gathering": "13", "chain": "14", "rate 1": "17", "rate 2": "18", "rate 3": "19", "typed result": "20", "member retrying": "22", "compensated": "24", "concurrent waits": "25", "retried step": "26", "impatient": "27", "series": "28", "ordered 1": "29", "ordered 2": "30", "ordered 3": "31", "opened the breaker": "32", "awaiting its code": "34", "logged": "35", "backfill": "37", "followed before": "38", "waits in north": "41", "waits in south": "42", "holds the index": "44", "save 1": "45", "save 2": "46", "retries without a slot": "47", "overtook the retry": "48", "logged privately": "49", "holds the printer": "51", "has the reservation": "52", "behind the reservation": "53", "woken long ago": "54", "first of a series": "55", "label": "60", "running": "72", "slot holder": "73", "in a child": "75", "replaced": "76", "refreshing": "78", "dropped": "79", "cancelled by force": "80", "ready": "84", "ready with priority": "85", "delayed": "86", "not due": "87", "unique": "88", "parked 1": "89", "parked 2": "90", "sent early": "93", "debounced": "94", "debounced again": "96", "secret": "97", "one attempt": "98", "expired": "99", "typed": "100", "in context": "101", "placeholder": "103", "refused": "105", "resumed key": "106", "paused key": "107", "behind the breaker": "108", "replacement": "116", "lost its slot": "117", "got the slot": "118", "will fail": "122", "will expire": "123", "was cancelled": "124", "report": "125", "will release its slot": "127", "will overtake": "128", "feed 1": "130", "feed 2": "131", "feed 3": "132", "quote 1": "134", "quote 2": "137", "label again": "82", "label once more": "138"}');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000001');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000002');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000003');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000004');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000005');
INSERT INTO public.django_migrations VALUES (1, 'pgbus', '0001_initial', '2027-01-04 20:56:37.593618+00');
INSERT INTO public.django_migrations VALUES (2, 'pgbus', '0002_batches', '2027-01-04 20:56:37.671427+00');
INSERT INTO public.django_migrations VALUES (3, 'pgbus', '0003_events', '2027-01-04 20:56:37.800304+00');
INSERT INTO public.django_migrations VALUES (4, 'pgbus', '0004_streams', '2027-01-04 20:56:37.955563+00');
INSERT INTO public.django_migrations VALUES (5, 'pgbus', '0005_insights', '2027-01-04 20:56:37.970996+00');
INSERT INTO public.django_migrations VALUES (6, 'pgbus', '0006_run_now_permission', '2027-01-04 20:56:37.979354+00');
INSERT INTO public.django_migrations VALUES (7, 'pgbus', '0007_index_of_the_parked', '2027-01-04 20:56:37.995186+00');
INSERT INTO public.django_migrations VALUES (8, 'pgbus', '0008_vacuum_after_purges', '2027-01-04 20:56:38.004639+00');
INSERT INTO public.django_migrations VALUES (9, 'pgbus', '0009_index_of_open_entries_by_key', '2027-01-04 20:56:38.035958+00');
INSERT INTO public.django_migrations VALUES (10, 'pgbus', '0010_backlogs_of_keys', '2027-01-04 20:56:38.071296+00');
INSERT INTO public.django_migrations VALUES (11, 'pgbus', '0011_functions_for_runtime_roles', '2027-01-04 20:56:38.084414+00');
INSERT INTO public.django_migrations VALUES (12, 'pgbus', '0012_schedules', '2027-01-04 20:56:38.118476+00');
INSERT INTO public.django_migrations VALUES (13, 'pgbus', '0013_verbose_names', '2027-01-04 20:56:38.193995+00');
INSERT INTO public.django_migrations VALUES (14, 'pgbus', '0014_interrupt_requested', '2027-01-04 20:56:38.214242+00');
INSERT INTO public.django_migrations VALUES (15, 'pgbus', '0015_progress_and_timed_pauses', '2027-01-04 20:56:38.237305+00');
INSERT INTO public.django_migrations VALUES (16, 'pgbus', '0016_result_types', '2027-01-04 20:56:38.242533+00');
INSERT INTO public.django_migrations VALUES (17, 'pgbus', '0017_debounce', '2027-01-04 20:56:38.280655+00');
INSERT INTO public.django_migrations VALUES (18, 'pgbus', '0018_rate_limits', '2027-01-04 20:56:38.317522+00');
INSERT INTO public.django_migrations VALUES (19, 'pgbus', '0019_parked_deadline', '2027-01-04 20:56:38.352384+00');
INSERT INTO public.django_migrations VALUES (20, 'pgbus', '0020_workflows', '2027-01-04 20:56:38.399156+00');
INSERT INTO public.django_migrations VALUES (21, 'pgbus', '0021_index_of_awaited_keys', '2027-01-04 20:56:38.416253+00');
INSERT INTO public.django_migrations VALUES (22, 'pgbus', '0022_group_backoff', '2027-01-04 20:56:38.464508+00');
INSERT INTO public.django_migrations VALUES (23, 'pgbus', '0023_inboxes', '2027-01-04 20:56:38.490895+00');
INSERT INTO public.django_migrations VALUES (24, 'pgbus', '0024_required_features', '2027-01-04 20:56:38.514123+00');
INSERT INTO public.django_migrations VALUES (25, 'pgbus', '0025_schedule_jobs', '2027-01-04 20:56:38.536205+00');
INSERT INTO public.django_migrations VALUES (26, 'pgbus', '0026_compensations', '2027-01-04 20:56:38.558906+00');
INSERT INTO public.django_migrations VALUES (27, 'pgbus', '0027_concurrent_waits_and_message_ids', '2027-01-04 20:56:38.608101+00');
INSERT INTO public.django_migrations VALUES (28, 'pgbus', '0028_archive_function', '2027-01-04 20:56:38.613902+00');
INSERT INTO public.django_migrations VALUES (29, 'pgbus', '0029_index_of_rate_limited_jobs', '2027-01-04 20:56:38.624326+00');
INSERT INTO public.django_migrations VALUES (30, 'pgbus', '0030_limit_overrides', '2027-01-04 20:56:38.636194+00');
INSERT INTO public.django_migrations VALUES (31, 'pgbus', '0031_ordered_jobs', '2027-01-04 20:56:38.648405+00');
INSERT INTO public.django_migrations VALUES (32, 'pgbus', '0032_index_of_turns', '2027-01-04 20:56:38.65556+00');
INSERT INTO public.django_migrations VALUES (33, 'pgbus', '0033_breakers', '2027-01-04 20:56:38.663728+00');
INSERT INTO public.django_migrations VALUES (34, 'pgbus', '0034_on_call_permissions', '2027-01-04 20:56:38.668248+00');
INSERT INTO public.django_migrations VALUES (35, 'pgbus', '0035_movable_streams', '2027-01-04 20:56:38.68824+00');
INSERT INTO public.django_migrations VALUES (36, 'pgbus', '0036_releases', '2027-01-04 20:56:38.735034+00');
INSERT INTO public.django_migrations VALUES (37, 'pgbus', '0037_breakers_and_replays', '2027-01-04 20:56:38.763766+00');
INSERT INTO public.django_migrations VALUES (38, 'pgbus', '0038_dead_entries', '2027-01-04 20:56:38.772345+00');
INSERT INTO public.django_migrations VALUES (39, 'pgbus', '0039_append_function', '2027-01-04 20:56:38.775924+00');
INSERT INTO public.django_migrations VALUES (40, 'pgbus', '0040_job_logs', '2027-01-04 20:56:38.782895+00');
INSERT INTO public.django_migrations VALUES (41, 'pgbus', '0041_tenants', '2027-01-04 20:56:38.798486+00');
INSERT INTO public.django_migrations VALUES (42, 'pgbus', '0042_index_of_parked_queues', '2027-01-04 20:56:38.804311+00');
INSERT INTO public.django_migrations VALUES (43, 'pgbus', '0043_failure_tasks', '2027-01-04 20:56:38.80998+00');
INSERT INTO public.django_migrations VALUES (44, 'pgbus', '0044_index_of_parked_lines', '2027-01-04 20:56:38.815172+00');
INSERT INTO public.django_migrations VALUES (45, 'pgbus', '0045_index_of_parked_events', '2027-01-04 20:56:38.820245+00');
INSERT INTO public.django_migrations VALUES (46, 'pgbus', '0046_index_of_duplicates', '2027-01-04 20:56:38.830582+00');
INSERT INTO public.django_migrations VALUES (47, 'pgbus', '0047_awaited_messages', '2027-01-04 20:56:38.837924+00');
INSERT INTO public.django_migrations VALUES (48, 'pgbus', '0048_entries_permission', '2027-01-04 20:56:38.842078+00');
INSERT INTO public.django_migrations VALUES (49, 'pgbus', '0049_progress_of_groups', '2027-01-04 20:56:38.873086+00');
INSERT INTO public.django_migrations VALUES (50, 'pgbus', '0050_key_failures', '2027-01-04 20:56:38.897399+00');
INSERT INTO public.django_migrations VALUES (51, 'pgbus', '0051_stacks', '2027-01-04 20:56:38.907773+00');
INSERT INTO public.django_migrations VALUES (52, 'pgbus_celery', '0001_initial', '2027-01-04 20:56:38.917529+00');
INSERT INTO public.pgbus_archive VALUES (56, '@events', 0, 'filer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-04 20:56:41.62994+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.041203+00', '2027-01-04 20:56:44.069615+00', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', NULL);
INSERT INTO public.pgbus_archive VALUES (1, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["archived"],"kwargs":{"value":{"total":12.5}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:39.405714+00', 'succeeded', '{"total":12.5}', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.039575+00', '2027-01-04 20:56:44.09128+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (7, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member succeeded"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:39.460164+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.110077+00', '2027-01-04 20:56:44.118934+00', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (10, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-04 20:56:39.469199+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.070321+00', '2027-01-04 20:56:44.099289+00', NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', NULL);
INSERT INTO public.pgbus_archive VALUES (39, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-04 20:56:41.581868+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.077252+00', '2027-01-04 20:56:44.08674+00', NULL, '00000000-0000-0000-0000-000000000032', 'members.joined', NULL);
INSERT INTO public.pgbus_archive VALUES (40, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"member 50 left","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-04 20:56:41.584677+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.026658+00', '2027-01-04 20:56:44.086558+00', NULL, 'af678f0b-7814-5f24-b6e0-41b71e2dd885', 'members.left', NULL);
INSERT INTO public.pgbus_archive VALUES (57, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-04 20:56:41.62994+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.030031+00', '2027-01-04 20:56:44.091044+00', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', NULL);
INSERT INTO public.pgbus_archive VALUES (58, '@events', 0, 'filer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-04 20:56:41.632403+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.035832+00', '2027-01-04 20:56:44.081043+00', NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', NULL);
INSERT INTO public.pgbus_archive VALUES (59, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-04 20:56:41.632403+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.036136+00', '2027-01-04 20:56:44.087215+00', NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', NULL);
INSERT INTO public.pgbus_archive VALUES (14, 'default', 0, 'app_0_2_0.tasks.first_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.second_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[],\"kwargs\":{}}","takes_result":true,"limited":false},{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:39.768448+00', 'succeeded', '2', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.146306+00', '2027-01-04 20:56:44.182815+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (20, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["typed result"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:39.78766+00', 'succeeded', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.147485+00', '2027-01-04 20:56:44.181211+00', NULL, NULL, NULL, '[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]');
INSERT INTO public.pgbus_archive VALUES (23, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message handled"],"kwargs":{}}', 1, 1, NULL, NULL, '2027-01-04 20:56:39.799368+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.153891+00', '2027-01-04 20:56:44.180267+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (17, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-04 20:56:39.770793+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.450306+00', '2027-01-04 20:56:44.472517+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (45, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 1"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 2}}', '2027-01-04 20:56:41.594728+00', 'discarded', NULL, 'Replaced by job 46.', NULL, NULL, '2027-01-04 20:56:44.577735+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (36, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas start"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"04b0c71f-a4b8-4d23-a12a-3b9d60750436","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"04b0c71f-a4b8-4d23-a12a-3b9d60750436","parent_id":null,"argsrepr":"(''canvas start'',)","kwargsrepr":"{}","origin":"gen29315@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"04b0c71f-a4b8-4d23-a12a-3b9d60750436","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"9d1e34f6-4b43-4559-bbd5-b1c706886688"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"14a1028c-6b5d-4438-9031-b2d7a10131a9","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"1a293754-3447-4ebf-9ffb-5a058820180d","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false},{"task":"app_0_3_0.celery_app.note","args":["canvas middle"],"kwargs":{},"options":{"countdown":300,"task_id":"7322f598-f93a-405e-95f4-452f69b9251d","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3"},"subtask_type":null,"immutable":true}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-04 20:56:41.569781+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.370929+00', '2027-01-04 20:56:44.614409+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (28, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:39.808109+00', 'succeeded', '{"restarted_as": "67"}', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.602402+00', '2027-01-04 20:56:44.627797+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (60, 'default', 0, 'app_0_10_0.tasks.print_label', 'default', '{"args":["label"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:41.640355+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.672182+00', '2027-01-04 20:56:44.677949+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (62, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["child finished",1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:44.463931+00', 'succeeded', '1', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.672343+00', '2027-01-04 20:56:44.673072+00', 61, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (48, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["overtook the retry"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-04 20:56:41.605076+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.740588+00', '2027-01-04 20:56:44.748315+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (69, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":38,"path":"app_0_5_0.tasks.followed","reason":"failed","exception":"builtins.ValueError","traceback":"Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n"}},"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:44.730059+00', 'succeeded', 'null', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.755382+00', '2027-01-04 20:56:44.763004+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (79, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["dropped"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-04 20:56:45.263452+00', 'discarded', NULL, 'Job 78 held its key.', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', NULL, '2027-01-04 20:56:47.125336+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (82, 'default', 0, 'app_0_10_0.tasks.print_label', 'default', '{"options":{"rerun":{"original":60,"at":1799096205.601599,"first":60}},"args":["label"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:45.609107+00', 'succeeded', 'null', '', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', '2027-01-04 20:56:47.176906+00', '2027-01-04 20:56:47.205081+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (80, 'default', 0, 'app_0_9_0.tasks.endless', 'default', '{"args":["cancelled by force"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8", "attempt": 1, "exception": "django_pgbus.exceptions.JobCancelled", "failed_at": "2027-01-04T20:56:55.147205+00:00", "traceback": "Last seen at (most recent call last):\n  File \"app_0_9_0/tasks.py\", line 13, in endless\nThe job was cancelled by force.", "started_at": "2027-01-04T20:56:47.160444+00:00"}]', NULL, '2027-01-04 20:56:45.284677+00', 'discarded', NULL, '', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', '2027-01-04 20:56:47.160444+00', '2027-01-04 20:56:55.147205+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (120, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery unreported"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"2f0e2dd4-9144-4493-be41-89418d64c743","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"2f0e2dd4-9144-4493-be41-89418d64c743","parent_id":null,"argsrepr":"(''celery unreported'',)","kwargsrepr":"{}","origin":"gen29315@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"2f0e2dd4-9144-4493-be41-89418d64c743","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"de1fe8a7-7066-4fb2-b593-33c2a642e071"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-04 20:56:55.637071+00', 'discarded', NULL, '', NULL, NULL, '2027-01-04 20:56:55.645257+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (124, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": false}]', '2027-01-04 20:56:55.667261+00', 'discarded', NULL, '', NULL, NULL, '2027-01-04 20:56:55.686626+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (51, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["holds the printer"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:41.609152+00', 'discarded', NULL, '', NULL, NULL, '2027-01-04 20:56:55.717263+00', 50, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (55, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series"],"kwargs":{"restarts":3},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:41.618632+00', 'succeeded', '{"restarted_as": "71"}', '', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.669302+00', '2026-12-05 20:56:44.678221+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (134, 'default', 0, 'app_0_9_0.tasks.quote', 'default', '{"options":{"expires":1.0},"args":["quote 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "quote", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-04 20:56:55.831243+00', 'discarded', NULL, 'expired', NULL, NULL, '2027-01-04 20:56:56.944168+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_batch_counts VALUES (1, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (2, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (3, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (4, 21, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (5, 43, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (7, 6, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (8, 6, 0, 0, 1);
INSERT INTO public.pgbus_batch_counts VALUES (9, 61, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (10, 61, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (11, 65, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (12, 61, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (13, 102, 1, 0, 0);
INSERT INTO public.pgbus_batches VALUES (6, 'import', '{"file":7}', '{"on_finish": {"task": "upgrade_app.tasks.batch_finished", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-04 20:56:39.426261+00', NULL);
INSERT INTO public.pgbus_batches VALUES (21, 'export', '{"file":8}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-04 20:56:39.793106+00', NULL);
INSERT INTO public.pgbus_batches VALUES (43, '', '{}', '{}', 'index-7', 0, 0, 0, '2027-01-04 20:56:41.590299+00', NULL);
INSERT INTO public.pgbus_batches VALUES (61, 'Children of job 13', '{}', '{}', '', 0, 0, 0, '2027-01-04 20:56:44.460675+00', NULL);
INSERT INTO public.pgbus_batches VALUES (65, 'Children of job 27', '{}', '{}', '', 0, 0, 0, '2027-01-04 20:56:44.62054+00', NULL);
INSERT INTO public.pgbus_batches VALUES (102, 'hooks', '{"file":9}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-04 20:56:55.373644+00', NULL);
INSERT INTO public.pgbus_batches VALUES (50, '', '{}', '{}', 'printer', 1, 0, 1, '2027-01-04 20:56:41.608521+00', '2027-01-04 20:56:55.720968+00');
INSERT INTO public.pgbus_blocked_executions VALUES (18, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-04 20:56:39.777479+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-04 20:56:39.777479+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (19, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-04 20:56:39.780609+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-04 20:56:39.780609+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (30, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-04 20:56:39.818827+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-04 20:56:39.818827+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (31, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-04 20:56:39.820649+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-04 20:56:39.820649+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (46, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 2"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 2}}', '2027-01-04 20:56:41.598031+00', 'key', 'index-7', NULL, NULL, false, '2027-01-04 20:56:44.563652+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (53, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["behind the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-04 20:56:41.612938+00', 'key', 'printer', NULL, NULL, false, '2027-01-04 20:56:44.563652+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (32, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["opened the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}, "parked_in_outage": true}]', '2027-01-04 20:56:39.823211+00', 'breaker', 'service', NULL, '2027-01-04 20:57:44.62527+00', false, '2027-01-04 20:56:44.682921+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (34, 'default', 0, 'app_0_4_0.tasks.added', 'default', '{"args":["awaiting its code"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, NULL, '2027-01-04 20:56:41.547641+00', 'feature', 'default: task=app_0_4_0.tasks.added=', NULL, NULL, false, '2027-01-04 20:56:47.046117+00', NULL, NULL, NULL, 1799099807.026284, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (89, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:55.256302+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-04 20:56:55.256302+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (90, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:55.26831+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-04 20:56:55.26831+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (106, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["resumed key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "resumed key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:55.452622+00', 'semaphore', 'resumed key', 'resumed key', NULL, false, '2027-01-04 20:56:55.452622+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (107, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["paused key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "paused key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:55.46074+00', 'semaphore', 'paused key', 'paused key', NULL, false, '2027-01-04 20:56:55.46074+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (116, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replacement"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-04 20:56:55.557181+00', 'key', 'pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', NULL, NULL, false, '2027-01-04 20:56:55.557181+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (117, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["lost its slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:55.565255+00', 'semaphore', 'released', 'released', '2027-01-04 20:56:57.596198+00', false, '2027-01-04 20:56:55.596198+00', NULL, NULL, NULL, NULL, true);
INSERT INTO public.pgbus_blocked_executions VALUES (128, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will overtake"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-04 20:56:55.70179+00', 'semaphore', 'payments', 'payments', NULL, false, '2027-01-04 20:56:55.70179+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (131, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:55.738236+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-04 20:56:55.738236+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (132, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:55.741018+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-04 20:56:55.741018+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_breakers VALUES ('service', '', 1, '2027-01-04 20:56:44.621935+00', 1, '2027-01-04 20:57:44.628637+00', false, 32, NULL, NULL, NULL, 300, '{"job": 32, "task": "app_0_3_0.tasks.behind_breaker", "queue": "default", "exception": "django_pgbus.exceptions.TryLater"}');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:1a293754-3447-4ebf-9ffb-5a058820180d', 36, NULL, '2027-01-11 21:56:41.026356+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 36, NULL, '2027-01-11 21:56:41.026356+00');
INSERT INTO public.pgbus_celery_ids VALUES ('04b0c71f-a4b8-4d23-a12a-3b9d60750436', 36, 1, '2027-01-11 21:56:41.026356+00');
INSERT INTO public.pgbus_celery_ids VALUES ('7322f598-f93a-405e-95f4-452f69b9251d', 64, NULL, '2027-01-11 21:56:44+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:1a293754-3447-4ebf-9ffb-5a058820180d', 64, NULL, '2027-01-11 21:56:44+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 64, NULL, '2027-01-11 21:56:44+00');
INSERT INTO public.pgbus_celery_ids VALUES ('608ac298-63c3-48ca-ba51-8ee9ef3051fb', 33, -1, '2027-01-11 21:56:39.250284+00');
INSERT INTO public.pgbus_celery_ids VALUES ('23e815e5-2309-423f-ac95-d87462fbd9da', 77, -1, '2027-01-11 21:56:45.430682+00');
INSERT INTO public.pgbus_celery_ids VALUES ('43829390-8e47-497e-8b04-ed2524a1e940', 110, NULL, '2027-01-11 21:56:55.051417+00');
INSERT INTO public.pgbus_celery_ids VALUES ('ca91f48b-6a60-4368-b5c8-8e8415c9d478', 111, NULL, '2027-01-11 21:56:55.900078+00');
INSERT INTO public.pgbus_celery_ids VALUES ('known-id', 112, NULL, '2027-01-11 21:56:55.353473+00');
INSERT INTO public.pgbus_celery_ids VALUES ('f6ed3941-a57c-4ac9-a806-3c4c1bdf3bdc', 113, NULL, '2027-01-11 21:56:55.987963+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:93b743dc-1da2-465a-bcd6-97fbe75cdd66', 113, NULL, '2027-01-11 21:56:55.987963+00');
INSERT INTO public.pgbus_celery_ids VALUES ('revoked-id', 0, NULL, '2027-01-11 23:56:55.525528+00');
INSERT INTO public.pgbus_celery_ids VALUES ('2f0e2dd4-9144-4493-be41-89418d64c743', 120, NULL, '2027-01-11 21:56:55.968766+00');
INSERT INTO public.pgbus_celery_ids VALUES ('2f0e2dd4-9144-4493-be41-89418d64c743', 0, NULL, '2027-01-11 23:56:55.657+00');
INSERT INTO public.pgbus_compensations VALUES (24, 'release', 'upgrade_app.tasks.echo', 'default', 0, 'default', '{"args":["compensation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'nap', NULL, true);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'paid', 'concurrent waits', true);
INSERT INTO public.pgbus_dead_letters VALUES (2, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.106888+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.063214+00:00"}]', NULL, '2027-01-04 20:56:39.412146+00', 'exhausted', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.063214+00', '2027-01-04 20:56:44.205592+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (3, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["redriven"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.111761+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.06613+00:00"}]', NULL, '2027-01-04 20:56:39.413457+00', 'exhausted', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.06613+00', '2027-01-04 20:56:44.205592+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (8, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["member dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.134617+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.123107+00:00"}]', NULL, '2027-01-04 20:56:39.462013+00', 'exhausted', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.123107+00', '2027-01-04 20:56:44.442234+00', 6, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (29, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.602083+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_3_0/tasks.py\", line 62, in ordered\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.598739+00:00"}]', '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-04 20:56:39.812604+00', 'exhausted', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.598739+00', '2027-01-04 20:56:44.717296+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (38, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.604925+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n", "started_at": "2027-01-04T20:56:44.604641+00:00"}]', '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-04 20:56:41.58065+00', 'exhausted', '93b984d5-a0b7-401f-aca4-716b053547f6', '2027-01-04 20:56:44.604641+00', '2027-01-04 20:56:44.717296+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (77, 'celery', 0, 'app_0_5_0.tasks.failing', 'default', '{"args":["backed up"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_5_0.tasks.failing","id":"23e815e5-2309-423f-ac95-d87462fbd9da","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"23e815e5-2309-423f-ac95-d87462fbd9da","parent_id":null,"argsrepr":"[''backed up'']","kwargsrepr":"{}","origin":"gen29315@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"23e815e5-2309-423f-ac95-d87462fbd9da","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"fadd53b3-6904-4301-b7b2-f7ea305d242b"},"embed":{"callbacks":null,"errbacks":[{"task":"app_0_5_0.tasks.errback","args":[],"kwargs":{},"options":{},"subtask_type":null,"immutable":false}],"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:47.392163+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 118, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 323, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 70, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_5_0/tasks.py\", line 43, in failing\n    raise ValueError(name)\nValueError: backed up\n", "started_at": "2027-01-04T20:56:47.232702+00:00"}]', '[["celery", "unbound-rules"], {}]', '2027-01-04 20:56:45.25549+00', 'gave_up', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', '2027-01-04 20:56:47.232702+00', '2027-01-04 20:56:47.414305+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (105, 'default', 0, 'django_pgbus.brokers.inbox.redrive.receive_again', 'default', '{"args":[],"kwargs":{"inbox":"default","message_id":"message-refused","subject":"pgbus.shop.>","masked_body":"{\"task\": \"upgrade_app.tasks.tried_once\", \"args\": [\"message refused\"]}","headers":{}}}', 0, 1, '[{"attempt": 1, "exception": "django_pgbus.exceptions.MessageRefused", "failed_at": "2027-01-04T20:56:55.431579+00:00", "traceback": "django_pgbus.exceptions.MessageRefused: The task upgrade_app.tasks.tried_once is not listed in PGBUS[''INBOXES''][''default''][''TASKS'']. To accept the message, add the task there and retry the dead letter.", "started_at": "2027-01-04T20:56:55.431579+00:00"}]', NULL, '2027-01-04 20:56:55.431579+00', 'gave_up', NULL, NULL, '2027-01-04 20:56:55.431579+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (9, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:39.465706+00', '2027-01-04 21:01:39.464493+00', 'scheduled', 6, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (44, 'default', 0, 'app_0_6_0.tasks.await_replacement', 'default', '{"args":["holds the index"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:41.591803+00', '2027-01-04 21:01:41.591518+00', 'scheduled', 43, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (4, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.08057+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.064718+00:00"}]', NULL, '2027-01-04 20:56:39.414033+00', '2027-01-04 20:57:44.154607+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (5, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:39.415371+00', '2027-01-04 20:57:44.179799+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (22, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["member retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.155357+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.152967+00:00"}]', NULL, '2027-01-04 20:56:39.79422+00', '2027-01-04 20:57:44.366766+00', 'retry', 21, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (11, 'default', 0, 'app_0_2_0.tasks.sleeping', 'default', '{"args":["sleeping"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:39.621321+00', '2027-01-04 20:57:44.483037+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (12, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["receiving"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:39.628028+00', '2058-09-12 22:43:24.483056+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (26, 'default', 0, 'app_0_3_0.tasks.retried_step', 'default', '{"args":["retried step"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:39.80367+00', '2027-01-04 20:57:44.483056+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (24, 'default', 0, 'app_0_3_0.tasks.compensated', 'default', '{"args":["compensated"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:39.800814+00', '2058-09-12 22:43:24.520395+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (13, 'default', 0, 'app_0_2_0.tasks.gathering', 'default', '{"args":["gathering"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:39.633123+00', '2027-01-04 21:56:44.567009+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (25, 'default', 0, 'app_0_3_0.tasks.concurrent_waits', 'default', '{"args":["concurrent waits"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:39.802411+00', '2027-01-04 20:57:44.521257+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (64, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas middle"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"7322f598-f93a-405e-95f4-452f69b9251d","shadow":null,"eta":"2027-01-04T21:01:44.597683+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"04b0c71f-a4b8-4d23-a12a-3b9d60750436","parent_id":"04b0c71f-a4b8-4d23-a12a-3b9d60750436","argsrepr":"[''canvas middle'']","kwargsrepr":"{}","origin":"gen29680@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"7322f598-f93a-405e-95f4-452f69b9251d","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"a4527c39-590c-4148-a731-3f63ff3ea875"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"14a1028c-6b5d-4438-9031-b2d7a10131a9","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"1a293754-3447-4ebf-9ffb-5a058820180d","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-04 20:56:44.605487+00', '2027-01-04 21:01:44.597683+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (27, 'default', 0, 'app_0_3_0.tasks.impatient', 'default', '{"args":["impatient"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:39.80696+00', '2027-01-04 20:57:44.693438+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (41, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in north"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:41.586722+00', '2058-09-12 22:43:24.699474+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (35, 'default', 0, 'app_0_4_0.tasks.logged', 'default', '{"args":["logged"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.647454+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_4_0/tasks.py\", line 17, in logged\n    fail_before_upgrade()\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.600523+00:00"}]', NULL, '2027-01-04 20:56:41.557266+00', '2027-01-04 20:57:44.703706+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (86, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.238879+00', '2027-01-04 21:01:55.236729+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (87, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["not due"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.241753+00', '2027-02-03 20:56:55.241409+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (47, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["retries without a slot"],"kwargs":{"fails":"before"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.654204+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 41, in charge\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.651709+00:00"}]', '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-04 20:56:41.602697+00', '2027-01-04 21:01:44.703706+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (15, 'default', 0, 'app_0_2_0.tasks.second_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.677772+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_2_0/tasks.py\", line 65, in second_link\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.67254+00:00"}]', NULL, '2027-01-04 20:56:44.335394+00', '2027-01-04 20:57:44.756277+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (37, 'default', 0, 'app_0_5_0.tasks.backfill', 'default', '{"args":["backfill"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.673814+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 28, in backfill\n    return workflows.each(\"rows\", Row.objects.all(), fill, size=2)\n           ~~~~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/looping.py\", line 49, in each\n    loop.advance(step(step_name, work, atomic=atomic))\n                 ~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/run.py\", line 741, in wrapper\n    value = function(*args, **kwargs)\n  File \"django_pgbus/workflows/steps.py\", line 89, in step\n    stored = _run_atomic(run, name, func) if atomic else _store(run, name, func())\n                                                                           ~~~~^^\n  File \"django_pgbus/workflows/looping.py\", line 141, in _run_chunk\n    result = self.func(rows)\n  File \"app_0_5_0/tasks.py\", line 26, in fill\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.602581+00:00"}]', NULL, '2027-01-04 20:56:41.578293+00', '2027-01-04 20:57:44.756277+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (49, 'default', 0, 'app_0_6_0.tasks.logs_privately', 'default', '{"args":["logged privately"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-04T20:56:44.662041+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 59, in logs_privately\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-04T20:56:44.661718+00:00"}]', NULL, '2027-01-04 20:56:41.60694+00', '2027-01-04 20:57:44.756277+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (94, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced"],"kwargs":{"revision":2},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.317636+00', '2027-01-04 20:57:55.317636+00', 'debounced', NULL, NULL, NULL, '38b4a64fe8c39ce4796afedfcc53fa6670caf199f0b4d12e5d7b68251f024bfd', '2027-01-04 20:56:55.312158+00');
INSERT INTO public.pgbus_delayed VALUES (96, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced again"],"kwargs":{"revision":1},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.321651+00', '2027-01-04 20:57:55.321651+00', 'debounced', NULL, NULL, NULL, '0672860c3a8042eeba12c1c0056076896ca2b7423ff6c4cbd3af3100b79c4133', NULL);
INSERT INTO public.pgbus_delayed VALUES (110, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery countdown"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"43829390-8e47-497e-8b04-ed2524a1e940","shadow":null,"eta":"2027-01-04T21:01:55.497873+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"43829390-8e47-497e-8b04-ed2524a1e940","parent_id":null,"argsrepr":"[''celery countdown'']","kwargsrepr":"{}","origin":"gen29315@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"43829390-8e47-497e-8b04-ed2524a1e940","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"4e166ca4-42ec-4696-8ec2-6ed59941e35d"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-04 20:56:55.498901+00', '2027-01-04 21:01:55.497873+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (33, 'celery', 0, 'app_0_3_0.celery_app.retried', 'default', '{"options":{"max_attempts":4},"args":["celery retry"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.retried","id":"608ac298-63c3-48ca-ba51-8ee9ef3051fb","shadow":null,"eta":"2027-01-04T20:57:44.658901+00:00","expires":null,"group":null,"group_index":null,"retries":1,"timelimit":[null,null],"root_id":"608ac298-63c3-48ca-ba51-8ee9ef3051fb","parent_id":"608ac298-63c3-48ca-ba51-8ee9ef3051fb","argsrepr":"(''celery retry'',)","kwargsrepr":"{}","origin":"gen29315@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"608ac298-63c3-48ca-ba51-8ee9ef3051fb","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","origin":"gen29315@host","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"6ae74a23-3107-445f-a883-e83c1c9a2190"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "93b984d5-a0b7-401f-aca4-716b053547f6", "attempt": 1, "exception": "celery.exceptions.Retry", "failed_at": "2027-01-04T20:56:44.687096+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 118, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 323, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 70, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_3_0/celery_app.py\", line 23, in retried\n    raise self.retry(countdown=60)\n          ~~~~~~~~~~^^^^^^^^^^^^^^\n  File \"site-packages/celery/app/task.py\", line 963, in retry\n    raise ret\ncelery.exceptions.Retry: Retry in 60s\n", "started_at": "2027-01-04T20:56:44.241818+00:00", "max_attempts": 4}]', '[["celery", "unbound-rules"], {}]', '2027-01-04 20:56:39.905997+00', '2027-01-04 20:57:44.729198+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (42, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in south"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"south","django_tenants":"south"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:41.588436+00', '2058-09-12 22:43:24.762439+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (63, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["child snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:44.496421+00', '2027-01-04 20:57:44.762439+00', 'snoozed', 61, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (66, 'default', 0, 'app_0_3_0.tasks.waits_forever', 'default', '{"args":[],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:44.621047+00', '2058-09-12 22:43:24.762439+00', 'snoozed', 65, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (67, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series",2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:44.697624+00', '2027-02-03 20:56:44.762421+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (71, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series",0],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:44.805593+00', '2027-02-03 20:56:44.823816+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (83, 'celery', 100, 'django_pgbus.contrib.celery.running.call_errback', 'default', '{"options":{"sensitive":["packed"],"timeout":null,"max_attempts":5},"args": ["app_0_5_0.tasks.errback", ["W1tbInJlcXVlc3QiLCB7ImxhbmciOiAicHkiLCAidGFzayI6ICJhcHBfMF81XzAudGFza3MuZmFpbGluZyIsICJpZCI6ICIyM2U4MTVlNS0yMzA5LTQyM2YtYWM5NS1kODc0NjJmYmQ5ZGEiLCAic2hhZG93IjogbnVsbCwgImV0YSI6IG51bGwsICJleHBpcmVzIjogbnVsbCwgImdyb3VwIjogbnVsbCwgImdyb3VwX2luZGV4IjogbnVsbCwgInJldHJpZXMiOiAwLCAidGltZWxpbWl0IjogW251bGwsIG51bGxdLCAicm9vdF9pZCI6ICIyM2U4MTVlNS0yMzA5LTQyM2YtYWM5NS1kODc0NjJmYmQ5ZGEiLCAicGFyZW50X2lkIjogbnVsbCwgImFyZ3NyZXByIjogIlsnYmFja2VkIHVwJ10iLCAia3dhcmdzcmVwciI6ICJ7fSIsICJvcmlnaW4iOiAiZ2VuMjkzMTVAdm0iLCAiaWdub3JlX3Jlc3VsdCI6IGZhbHNlLCAicmVwbGFjZWRfdGFza19uZXN0aW5nIjogMCwgInN0YW1wZWRfaGVhZGVycyI6IG51bGwsICJzdGFtcHMiOiB7fSwgInByb3BlcnRpZXMiOiB7ImNvcnJlbGF0aW9uX2lkIjogIjIzZTgxNWU1LTIzMDktNDIzZi1hYzk1LWQ4NzQ2MmZiZDlkYSIsICJyZXBseV90byI6ICI1Y2VlMzk3OC0yOGY0LTMxYmEtOTIzNy1kY2YzOWE5NGM3YzMiLCAiZGVsaXZlcnlfbW9kZSI6IDIsICJkZWxpdmVyeV9pbmZvIjogeyJleGNoYW5nZSI6ICIiLCAicm91dGluZ19rZXkiOiAiY2VsZXJ5In0sICJwcmlvcml0eSI6IDAsICJib2R5X2VuY29kaW5nIjogbnVsbCwgImRlbGl2ZXJ5X3RhZyI6ICJmYWRkNTNiMy02OTA0LTQzMDEtYjdiMi1mN2VhMzA1ZDI0MmIifSwgInJlcGx5X3RvIjogIjVjZWUzOTc4LTI4ZjQtMzFiYS05MjM3LWRjZjM5YTk0YzdjMyIsICJjb3JyZWxhdGlvbl9pZCI6ICIyM2U4MTVlNS0yMzA5LTQyM2YtYWM5NS1kODc0NjJmYmQ5ZGEiLCAiaG9zdG5hbWUiOiAiY2VsZXJ5QG9sZCIsICJkZWxpdmVyeV9pbmZvIjogeyJleGNoYW5nZSI6ICIiLCAicm91dGluZ19rZXkiOiAiY2VsZXJ5IiwgInByaW9yaXR5IjogMCwgInJlZGVsaXZlcmVkIjogZmFsc2V9LCAiYXJncyI6IFsiYmFja2VkIHVwIl0sICJrd2FyZ3MiOiB7fSwgImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IFt7InRhc2siOiAiYXBwXzBfNV8wLnRhc2tzLmVycmJhY2siLCAiYXJncyI6IFtdLCAia3dhcmdzIjoge30sICJvcHRpb25zIjoge30sICJzdWJ0YXNrX3R5cGUiOiBudWxsLCAiaW1tdXRhYmxlIjogZmFsc2V9XSwgImNoYWluIjogbnVsbCwgImNob3JkIjogbnVsbCwgImlzX2VhZ2VyIjogZmFsc2UsICJjYWxsZWRfZGlyZWN0bHkiOiBmYWxzZSwgInRpbWVfbGltaXQiOiBudWxsLCAic29mdF90aW1lX2xpbWl0IjogbnVsbCwgImhlYWRlcnMiOiBudWxsfV0sIFsiZXJyb3IiLCB7ImV4Y190eXBlIjogIlZhbHVlRXJyb3IiLCAiZXhjX21lc3NhZ2UiOiBbImJhY2tlZCB1cCJdLCAiZXhjX21vZHVsZSI6ICJidWlsdGlucyJ9XSwgWyJ2YWx1ZSIsICJUcmFjZWJhY2sgKG1vc3QgcmVjZW50IGNhbGwgbGFzdCk6XG4gIEZpbGUgXCIvd29yay9tYWluLy52ZW52LWNpLTMuMTQvbGliL3B5dGhvbjMuMTQvc2l0ZS1wYWNrYWdlcy9jZWxlcnkvYXBwL3RyYWNlLnB5XCIsIGxpbmUgNTY0LCBpbiB0cmFjZV90YXNrXG4gICAgUiA9IHJldHZhbCA9IGZ1bigqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgICAgICAgIH5+fl5eXl5eXl5eXl5eXl5eXl5eXG4gIEZpbGUgXCIvd29yay9tYWluL2RqYW5nb19wZ2J1cy9jb250cmliL2NlbGVyeS9lcnJiYWNrcy5weVwiLCBsaW5lIDExOCwgaW4gPGxhbWJkYT5cbiAgICBsYW1iZGEgc2VsZiwgLywgKmFyZ3MsICoqa3dhcmdzOiBhcm91bmQoc2VsZiwgcGFydGlhbChtZXRob2QsIHNlbGYpLCAqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgfn5+fn5+Xl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXlxuICBGaWxlIFwiL3dvcmsvbWFpbi9kamFuZ29fcGdidXMvY29udHJpYi9jZWxlcnkvZW5kaW5nLnB5XCIsIGxpbmUgMzIzLCBpbiBfY2FsbF9pbl9ydW5cbiAgICByZXR1cm4gZW5kaW5nLmNhbGwodGFzaywgcGFydGlhbChmdW5jdGlvbiwgKmFyZ3MsICoqa3dhcmdzKSkgaWYgZW5kaW5nIGVsc2UgZnVuY3Rpb24oKmFyZ3MsICoqa3dhcmdzKVxuICAgICAgICAgICB+fn5+fn5+fn5+fl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXlxuICBGaWxlIFwiL3dvcmsvbWFpbi9kamFuZ29fcGdidXMvY29udHJpYi9jZWxlcnkvZW5kaW5nLnB5XCIsIGxpbmUgNzAsIGluIGNhbGxcbiAgICB2YWx1ZSA9IGZ1bmN0aW9uKClcbiAgRmlsZSBcIi93b3JrL21haW4vLnZlbnYtY2ktMy4xNC9saWIvcHl0aG9uMy4xNC9zaXRlLXBhY2thZ2VzL2NlbGVyeS9hcHAvdHJhY2UucHlcIiwgbGluZSA4ODMsIGluIF9fcHJvdGVjdGVkX2NhbGxfX1xuICAgIHJldHVybiBzZWxmLnJ1bigqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgIH5+fn5+fn5+Xl5eXl5eXl5eXl5eXl5eXl5cbiAgRmlsZSBcIi93b3JrL21haW4vdGVzdHMvY29tcGF0aWJpbGl0eS9wcm9qZWN0L2FwcF8wXzVfMC90YXNrcy5weVwiLCBsaW5lIDQzLCBpbiBmYWlsaW5nXG4gICAgcmFpc2UgVmFsdWVFcnJvcihuYW1lKVxuVmFsdWVFcnJvcjogYmFja2VkIHVwXG4iXV0sIHt9XQ==", "application/json", "utf-8"]], "kwargs": {},"context":{"language": "en-us", "timezone": "America/Chicago"}}', 0, 0, NULL, '[["celery-errbacks"], {}]', '2027-01-04 20:56:47.405889+00', '2027-01-04 20:57:01.007451+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_election VALUES ('dispatcher', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', '2027-01-04 20:57:00.971422+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-handled', '2027-01-04 20:56:39.798522+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-ready', '2027-01-04 20:56:55.425927+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-refused', '2027-01-04 20:56:55.431261+00');
INSERT INTO public.pgbus_inboxes VALUES ('default', '0bd050f7-699b-413c-97a7-61f6c47d453f', '2027-01-04 20:56:47.400576+00', '2027-01-04 20:56:47.398743+00', NULL, '', NULL, 0, 0, 0, 0, 0, NULL, '{"bytes": 0, "max_age": 604800.0, "pending": 0, "is_ahead": null, "messages": 0, "replicas": 3, "max_bytes": null, "is_waiting": null, "is_volatile": false, "max_payload": 1048576, "discards_old": true, "last_fetched": "", "max_messages": null, "last_sequence": 0, "read_sequence": null, "dropped_unread": 0, "first_sequence": 0, "last_broker_id": "", "unacknowledged": 0, "first_stored_at": null, "duplicate_window": 120.0, "acknowledged_floor": 0, "needs_subscription": false, "max_messages_per_subject": null}');
INSERT INTO public.pgbus_job_logs VALUES (35, 1, 1, '2027-01-04 20:56:44.608Z WARNING app_0_4_0.tasks: Zoë signs in with ********.', 0, '', '2027-01-04 20:56:44.684772+00', '2027-01-04 21:56:44.684772+00');
INSERT INTO public.pgbus_job_logs VALUES (49, 1, 1, '', 0, '[Some lines were not stored, because they went only to a log handler that may redact them (PrivateHandler). Look for them in the project''s own log.]', '2027-01-04 20:56:44.73749+00', '2027-01-04 21:56:44.73749+00');
INSERT INTO public.pgbus_levels VALUES ('default', 0, false, '2027-01-04 20:56:39.409862+00');
INSERT INTO public.pgbus_levels VALUES ('@events', 0, false, '2027-01-04 20:56:39.471762+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 0, false, '2027-01-04 20:56:39.910958+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 100, false, '2027-01-04 20:56:47.42877+00');
INSERT INTO public.pgbus_levels VALUES ('mail', 10, false, '2027-01-04 20:56:55.228199+00');
INSERT INTO public.pgbus_limit_overrides VALUES (1, 'semaphore', 'resumed key', '', 0, NULL, '2027-01-04 20:56:55.449732+00');
INSERT INTO public.pgbus_limit_overrides VALUES (2, 'semaphore', 'paused key', '', 0, NULL, '2027-01-04 20:56:55.455665+00');
INSERT INTO public.pgbus_messages VALUES (72, 'default', 0, 'upgrade_app.tasks.interrupted', 'default', '{"args":["running"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:45.220695+00', 58, false, true, false, '2027-01-04 20:57:00.965012+00', '2027-01-04 20:56:45.220695+00', '2027-01-04 20:56:47.051809+00', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', NULL, NULL, NULL, false, '{"since": "2027-01-04T20:56:54.976498+00:00", "frames": [{"file": "upgrade_app/tasks.py", "line": 34, "function": "interrupted", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799096207.051809}');
INSERT INTO public.pgbus_messages VALUES (73, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["slot holder"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:45.227955+00', 59, false, true, false, '2027-01-04 20:57:00.965012+00', '2027-01-04 20:56:45.227955+00', '2027-01-04 20:56:47.051809+00', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', NULL, NULL, NULL, false, '{"since": "2027-01-04T20:56:54.976498+00:00", "frames": [{"file": "upgrade_app/tasks.py", "line": 45, "function": "limited", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799096207.051809}');
INSERT INTO public.pgbus_messages VALUES (76, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replaced"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-04 20:56:45.244765+00', 62, false, true, true, '2027-01-04 20:57:00.965012+00', '2027-01-04 20:56:45.244765+00', '2027-01-04 20:56:47.051809+00', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', NULL, NULL, NULL, false, '{"since": "2027-01-04T20:56:54.976498+00:00", "frames": [{"file": "app_0_4_0/tasks.py", "line": 31, "function": "replaced", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799096207.051809}');
INSERT INTO public.pgbus_messages VALUES (74, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":2},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-04 20:56:45.23185+00', 60, false, true, false, '2027-01-04 20:57:00.965012+00', '2027-01-04 20:56:45.23185+00', '2027-01-04 20:56:47.051809+00', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', NULL, '00000000-0000-0000-0000-000000000002', 'orders.interrupted', false, '{"since": "2027-01-04T20:56:54.976498+00:00", "frames": [{"file": "upgrade_app/handlers.py", "line": 10, "function": "on_order", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799096207.051809}');
INSERT INTO public.pgbus_messages VALUES (75, 'default', 0, 'app_0_4_0.tasks.in_child', 'default', '{"args":["in a child"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-04 20:56:45.242806+00', 61, false, true, false, '2027-01-04 20:57:00.965012+00', '2027-01-04 20:56:45.242806+00', '2027-01-04 20:56:47.051809+00', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', NULL, NULL, NULL, false, '{"since": "2027-01-04T20:56:54.976498+00:00", "frames": [], "claimed_at": 1799096207.051809}');
INSERT INTO public.pgbus_messages VALUES (78, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["refreshing"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-04 20:56:45.261911+00', 64, false, true, false, '2027-01-04 20:57:00.965012+00', '2027-01-04 20:56:45.261911+00', '2027-01-04 20:56:47.051809+00', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', NULL, NULL, NULL, false, '{"since": "2027-01-04T20:56:54.976498+00:00", "frames": [{"file": "app_0_6_0/tasks.py", "line": 32, "function": "refresh", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799096207.051809}');
INSERT INTO public.pgbus_messages VALUES (81, '@events', 0, 'mailer', 'default', '{"options":{"rerun":{"original":57,"at":1799096205.560144,"first":57}},"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["event-rerun"], {"idempotent": true}]', '2027-01-04 20:56:41.62994+00', 67, false, true, false, '2027-01-04 20:57:00.965012+00', '2027-01-04 20:56:45.5792+00', '2027-01-04 20:56:47.051809+00', 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', false, '{"since": "2027-01-04T20:56:54.976498+00:00", "frames": [{"file": "app_0_9_0/handlers.py", "line": 13, "function": "mail", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1799096207.051809}');
INSERT INTO public.pgbus_messages VALUES (84, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["ready"],"kwargs":{"value":["Zoë",1,null]},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.215437+00', 70, false, false, false, NULL, '2027-01-04 20:56:55.215437+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (85, 'mail', 10, 'upgrade_app.tasks.echo', 'default', '{"args":["ready with priority"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.224724+00', 71, false, false, false, NULL, '2027-01-04 20:56:55.224724+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (88, 'default', 0, 'upgrade_app.tasks.unique', 'default', '{"args":["unique"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "unique", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-04 20:56:55.24728+00', 72, false, false, false, NULL, '2027-01-04 20:56:55.24728+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (91, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-04 20:56:55.276364+00', 73, false, false, false, NULL, '2027-01-04 20:56:55.276364+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', false, NULL);
INSERT INTO public.pgbus_messages VALUES (92, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":3},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-04 20:56:55.28067+00', 74, false, false, false, NULL, '2027-01-04 20:56:55.28067+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000003', 'orders.ready', false, NULL);
INSERT INTO public.pgbus_messages VALUES (93, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["sent early"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.299559+00', 75, false, false, false, NULL, '2027-01-04 20:56:55.299559+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (97, 'default', 0, 'app_0_2_0.tasks.secret', 'default', '{"args":["secret"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "hunter2-hunter2", "name": "********", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-04 20:56:55.326108+00', 76, false, false, false, NULL, '2027-01-04 20:56:55.326108+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (98, 'default', 0, 'app_0_2_0.tasks.always_fails', 'default', '{"options":{"max_attempts":1,"timeout":30.0},"args":["one attempt"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.33356+00', 77, false, false, false, NULL, '2027-01-04 20:56:55.33356+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (99, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"options":{"expires":1.0},"args":["expired"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.340277+00', 78, false, false, false, NULL, '2027-01-04 20:56:55.340277+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (100, 'default', 0, 'app_0_2_0.tasks.typed', 'default', '{"args":["typed"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.356953+00', 79, false, false, false, NULL, '2027-01-04 20:56:55.356953+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (101, 'default', 0, 'app_0_2_0.tasks.in_context', 'default', '{"args":["in context"],"kwargs":{},"context":{"language":"de","timezone":"Asia/Tokyo","app_0_2_0.middleware.TenantMiddleware":"acme","django_tenants":"acme"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.366536+00', 80, false, false, false, NULL, '2027-01-04 20:56:55.366536+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (103, 'default', 0, 'django_pgbus.tasks.batching.hooks.hooks_not_completed', 'default', '{"args":[102],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.374755+00', 81, false, false, false, NULL, '2027-01-04 20:56:55.384362+00', NULL, NULL, 102, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (104, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message ready"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.426276+00', 82, false, false, false, NULL, '2027-01-04 20:56:55.426276+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (108, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["behind the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}}]', '2027-01-04 20:56:55.469083+00', 83, false, false, false, NULL, '2027-01-04 20:56:55.469083+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (109, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"slot":"2027-01-04T20:56:55.488069+00:00","args":["manual run"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.491215+00', 84, false, false, false, NULL, '2027-01-04 20:56:55.491215+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (111, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery compressed"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"ca91f48b-6a60-4368-b5c8-8e8415c9d478","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"ca91f48b-6a60-4368-b5c8-8e8415c9d478","parent_id":null,"argsrepr":"[''celery compressed'']","kwargsrepr":"{}","origin":"gen29315@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{},"compression":"application/x-gzip"},"properties":{"correlation_id":"ca91f48b-6a60-4368-b5c8-8e8415c9d478","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"1c5c55d4-63e4-4717-9c45-179a211b6f51"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-04 20:56:55.507446+00', 85, false, false, false, NULL, '2027-01-04 20:56:55.507446+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (54, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["woken long ago"],"kwargs":{"key":"overdue"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-04 20:56:41.617061+00', 102, false, false, false, NULL, '2027-01-04 20:56:55.767097+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (112, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery revoked after the upgrade"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"known-id","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"known-id","parent_id":null,"argsrepr":"[''celery revoked after the upgrade'']","kwargsrepr":"{}","origin":"gen29315@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"known-id","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"6929f0a6-e37c-45af-b751-d6de59ad1e99"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-04 20:56:55.512538+00', 86, false, false, false, NULL, '2027-01-04 20:56:55.512538+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (113, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery link"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"f6ed3941-a57c-4ac9-a806-3c4c1bdf3bdc","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"f6ed3941-a57c-4ac9-a806-3c4c1bdf3bdc","parent_id":null,"argsrepr":"(''celery link'',)","kwargsrepr":"{}","origin":"gen29315@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"f6ed3941-a57c-4ac9-a806-3c4c1bdf3bdc","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"c70e4b5f-8837-4765-87b1-d9d7225bceef"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"app_0_3_0.celery_app.note","args":["2"],"kwargs":{},"options":{"task_id":"93b743dc-1da2-465a-bcd6-97fbe75cdd66","reply_to":"5cee3978-28f4-31ba-9237-dcf39a94c7c3"},"subtask_type":null,"immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-04 20:56:55.518194+00', 87, false, false, false, NULL, '2027-01-04 20:56:55.518194+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (118, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["got the slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:55.576594+00', 89, false, false, false, NULL, '2027-01-04 20:56:55.610502+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (119, '@events', 0, 'invoicing', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.623699+00', 90, false, false, false, NULL, '2027-01-04 20:56:55.623699+00', NULL, NULL, NULL, '01a2e27d-a847-74c5-9437-1fef26fabf87', 'invoices.before', false, NULL);
INSERT INTO public.pgbus_messages VALUES (121, 'celery', 100, 'django_pgbus.contrib.celery.running.report_ends', 'default', '{"options":{"sensitive":["*"]},"args":[120, false, "{\"task\" : \"app_0_3_0.celery_app.note\", \"state\" : \"discarded\", \"note\" : \"\", \"delivery\" : 0, \"payload\" : \"{\\\"args\\\":[\\\"celery unreported\\\"],\\\"kwargs\\\":{},\\\"celery\\\":{\\\"content-encoding\\\":\\\"utf-8\\\",\\\"content-type\\\":\\\"application/json\\\",\\\"headers\\\":{\\\"lang\\\":\\\"py\\\",\\\"task\\\":\\\"app_0_3_0.celery_app.note\\\",\\\"id\\\":\\\"2f0e2dd4-9144-4493-be41-89418d64c743\\\",\\\"shadow\\\":null,\\\"eta\\\":null,\\\"expires\\\":null,\\\"group\\\":null,\\\"group_index\\\":null,\\\"retries\\\":0,\\\"timelimit\\\":[null,null],\\\"root_id\\\":\\\"2f0e2dd4-9144-4493-be41-89418d64c743\\\",\\\"parent_id\\\":null,\\\"argsrepr\\\":\\\"(''celery unreported'',)\\\",\\\"kwargsrepr\\\":\\\"{}\\\",\\\"origin\\\":\\\"gen29315@host\\\",\\\"ignore_result\\\":false,\\\"replaced_task_nesting\\\":0,\\\"stamped_headers\\\":null,\\\"stamps\\\":{}},\\\"properties\\\":{\\\"correlation_id\\\":\\\"2f0e2dd4-9144-4493-be41-89418d64c743\\\",\\\"reply_to\\\":\\\"5cee3978-28f4-31ba-9237-dcf39a94c7c3\\\",\\\"delivery_mode\\\":2,\\\"delivery_info\\\":{\\\"exchange\\\":\\\"\\\",\\\"routing_key\\\":\\\"celery\\\"},\\\"priority\\\":0,\\\"body_encoding\\\":null,\\\"delivery_tag\\\":\\\"de1fe8a7-7066-4fb2-b593-33c2a642e071\\\"},\\\"embed\\\":{\\\"callbacks\\\":null,\\\"errbacks\\\":null,\\\"chain\\\":null,\\\"chord\\\":null}},\\\"context\\\":{\\\"language\\\":\\\"en-us\\\",\\\"timezone\\\":\\\"America/Chicago\\\"}}\", \"errors\" : null, \"result\" : null}"],"kwargs":{}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-04 20:56:55.65129+00', 92, false, false, false, NULL, '2027-01-04 20:56:55.65129+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (122, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["will fail"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-04 20:56:55.660662+00', 93, false, false, false, NULL, '2027-01-04 20:56:55.660662+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (123, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"options":{"expires":1.0},"args":["will expire"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-04 20:56:55.664169+00', 94, false, false, false, NULL, '2027-01-04 20:56:55.664169+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (125, 'default', 0, 'app_0_5_0.tasks.report', 'default', '{"args":["report"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"unique": {"key": "north:report", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-04 20:56:55.670267+00', 96, false, false, false, NULL, '2027-01-04 20:56:55.670267+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (126, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":124,"path":"app_0_5_0.tasks.followed","reason":"cancelled","exception":"django_pgbus.exceptions.JobCancelled","traceback":"The job was cancelled."}},"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:55.69478+00', 97, false, false, false, NULL, '2027-01-04 20:56:55.69478+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (127, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will release its slot"],"kwargs":{"fails":"always"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-04 20:56:55.698001+00', 98, false, false, false, NULL, '2027-01-04 20:56:55.698001+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (129, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"billing:Zoë-60","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-04 20:56:55.705068+00', 99, false, false, false, NULL, '2027-01-04 20:56:55.705068+00', NULL, NULL, NULL, 'd868ec5a-98c5-5329-a37a-961ae82d0422', 'members.paid', false, NULL);
INSERT INTO public.pgbus_messages VALUES (52, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["has the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-04 20:56:41.611637+00', 100, false, false, false, NULL, '2027-01-04 20:56:55.7285+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (130, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-04 20:56:55.731377+00', 101, false, false, false, NULL, '2027-01-04 20:56:55.731377+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (133, '@events', 0, 'mailer', 'default', '{"options":{"rerun":{"original":59,"at":1799096215.819087,"first":59}},"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["event-rerun"], {"idempotent": true}]', '2027-01-04 20:56:41.632403+00', 103, false, false, false, NULL, '2027-01-04 20:56:55.828123+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', false, NULL);
INSERT INTO public.pgbus_messages VALUES (137, 'default', 0, 'app_0_9_0.tasks.quote', 'default', '{"options":{"expires":300.0},"args":["quote 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "quote", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-04 20:56:56.945753+00', 105, false, false, false, NULL, '2027-01-04 20:56:56.945753+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (138, 'default', 0, 'app_0_10_0.tasks.print_label', 'default', '{"options":{"rerun":{"original":82,"at":1799096216.967821,"first":60}},"args":["label"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-04 20:56:56.980193+00', 106, false, false, false, NULL, '2027-01-04 20:56:56.980193+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'filer@public', 56, 1, '2027-01-04 20:56:43.995765+00', '2027-01-04 20:56:44.099278+00', NULL, '2027-01-04 20:56:44.099278+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000001', 'upgrade_app.handlers.on_order@public', 10, 1, '2027-01-04 20:56:44.032062+00', '2027-01-04 20:56:44.125443+00', NULL, '2027-01-04 20:56:44.125443+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000032', 'app_0_5_0.handlers.on_member@north', 39, 1, '2027-01-04 20:56:44.032062+00', '2027-01-04 20:56:44.125443+00', NULL, '2027-01-04 20:56:44.125443+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000386', 'filer@public', 58, 1, '2027-01-04 20:56:43.995765+00', '2027-01-04 20:56:44.125443+00', NULL, '2027-01-04 20:56:44.125443+00');
INSERT INTO public.pgbus_processed_events VALUES ('af678f0b-7814-5f24-b6e0-41b71e2dd885', 'app_0_5_0.handlers.on_member@north', 40, 1, '2027-01-04 20:56:43.995765+00', '2027-01-04 20:56:44.125443+00', NULL, '2027-01-04 20:56:44.125443+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'mailer@public', 57, 1, '2027-01-04 20:56:43.995765+00', '2027-01-04 20:56:45.578152+00', NULL, '2027-01-04 20:56:45.578152+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000002', 'upgrade_app.handlers.on_order@public', 74, 1, '2027-01-04 20:56:47.147068+00', '2027-01-04 20:56:54.967642+00', '2027-01-04 20:57:00.967642+00', NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'mailer#rerun@public', 81, 1, '2027-01-04 20:56:47.147068+00', '2027-01-04 20:56:54.967642+00', '2027-01-04 20:57:00.967642+00', NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000386', 'mailer@public', 59, 1, '2027-01-04 20:56:43.995765+00', '2027-01-04 20:56:55.82764+00', NULL, '2027-01-04 20:56:55.82764+00');
INSERT INTO public.pgbus_progress VALUES (14, 1, 1, 2, 'half', '2027-01-04 20:56:44.285173+00', '2027-01-11 21:56:44.285173+00');
INSERT INTO public.pgbus_progress VALUES (37, 1, 2, 5, 'rows', '2027-01-04 20:56:44.736585+00', '2027-01-11 21:56:44.736585+00');
INSERT INTO public.pgbus_rate_limits VALUES ('carrier', '', 1, 300, 1, '2027-01-04 21:01:45.277388+00', '2027-01-04 21:01:45.077388+00', '[]');
INSERT INTO public.pgbus_releases VALUES ('c222b1c5a4c6d4eb60e322fdb15d40d8', 'b1086dd8cdaa7813e5cb4b8378f31cd1', '["app_0_10_0", "app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_10_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}}', '2027-01-04 20:56:41.117047+00', '2027-01-04 20:56:41.117047+00', '2027-01-04 20:56:41.117047+00', NULL);
INSERT INTO public.pgbus_releases VALUES ('20447cdf44acf38395dbd9b68c21a02a', '034dcde7a7a1dab53ae098c9b7dcd616', '["app_0_10_0", "app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_10_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}}', '2027-01-04 20:56:39.041652+00', '2027-01-04 20:56:41.526694+00', '2027-01-04 20:56:41.526694+00', NULL);
INSERT INTO public.pgbus_releases VALUES ('7747fa7ef52309c0e85a1d376ae2f25d', 'b1086dd8cdaa7813e5cb4b8378f31cd1', '["app_0_10_0", "app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"celery.map": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.chain": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord": ["", {"context": false, "parameters": [["header", 1, true], ["body", 1, true], ["partial_args", 1, false], ["interval", 1, false], ["countdown", 1, false], ["max_retries", 1, false], ["eager", 1, false], ["kwargs", 4, true]]}, "", []], "celery.group": ["", {"context": false, "parameters": [["tasks", 1, true], ["result", 1, true], ["group_id", 1, true], ["partial_args", 1, true], ["add_to_parent", 1, false]]}, "", []], "celery.chunks": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true], ["n", 1, true]]}, "", []], "celery.starmap": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.accumulate": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord_unlock": ["", {"context": false, "parameters": [["group_id", 1, true], ["callback", 1, true], ["interval", 1, false], ["max_retries", 1, false], ["result", 1, false], ["Result", 1, false], ["GroupResult", 1, false], ["result_from_tuple", 1, false], ["kwargs", 4, true]]}, "", []], "app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "celery.backend_cleanup": ["", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.errback": ["", {"context": false, "parameters": [["request", 1, true], ["error", 1, true], ["traceback", 1, true]]}, "", []], "app_0_5_0.tasks.failing": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.note": ["", {"context": false, "parameters": [["words", 2, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.celery_app.holds": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_10_0.tasks.print_label": ["app_0_10_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.retried": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.holds_late": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["id", 1, true], ["terminated", 1, true], ["copied", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["name", 1, true], ["packed", 1, true]]}, "", []]}, "Celery task": {"celery.map": ["", {}, "", []], "celery.chain": ["", {}, "", []], "celery.chord": ["", {}, "", []], "celery.group": ["", {}, "", []], "celery.chunks": ["", {}, "", []], "celery.starmap": ["", {}, "", []], "celery.accumulate": ["", {}, "", []], "celery.chord_unlock": ["", {}, "", []], "celery.backend_cleanup": ["", {}, "", []], "app_0_5_0.tasks.errback": ["", {}, "", []], "app_0_5_0.tasks.failing": ["", {}, "", []], "app_0_3_0.celery_app.note": ["", {}, "", []], "app_0_3_0.celery_app.holds": ["", {}, "", []], "app_0_3_0.celery_app.retried": ["", {}, "", []], "app_0_3_0.celery_app.holds_late": ["", {}, "", []]}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_10_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []], "django_pgbus.contrib.celery.running": ["", {"queues": ["default"]}, "", []]}}', '2027-01-04 20:56:41.117047+00', '2027-01-04 20:56:41.117047+00', NULL, '2027-01-04 20:56:47.39253+00');
INSERT INTO public.pgbus_run_counts VALUES (1, 'raw', '2027-01-04 20:56:44.976228+00', '@events', 'filer', true, 2, 0, 0, 0, 0, 0, 0.07362321800019345, 4.820317763000276, 0.04521113600003446, '{0,0,0,2,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,2,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (2, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'upgrade_app.tasks.retried', false, 0, 2, 0, 0, 0, 0, 0.018241880999994464, 9.011096796999936, 0.015851912000016455, '{1,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (3, 'raw', '2027-01-04 20:56:44.976228+00', '@events', 'app_0_5_0.handlers.on_member', true, 2, 0, 0, 0, 0, 0, 0.06938803899993218, 4.955551788000321, 0.059899811999912345, '{0,1,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (4, 'raw', '2027-01-04 20:56:44.976228+00', '@events', 'mailer', true, 2, 0, 0, 0, 0, 0, 0.1120919199997843, 4.822288313000172, 0.06101334400000269, '{0,0,0,0,2,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,2,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (5, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'upgrade_app.tasks.echo', false, 5, 0, 0, 0, 0, 0, 0.12139346599997225, 18.208895396999196, 0.05170545700002549, '{1,1,0,2,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,1,0,0,0,4,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (6, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'upgrade_app.tasks.tried_once', false, 0, 0, 3, 0, 0, 0, 0.10081433599953016, 13.929627316000278, 0.0456309869996403, '{0,0,1,2,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,3,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (7, 'raw', '2027-01-04 20:56:44.976228+00', '@events', 'upgrade_app.handlers.on_order', true, 1, 0, 0, 0, 0, 0, 0.028968176000034873, 4.6103186210002605, 0.028968176000034873, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (8, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'upgrade_app.tasks.snoozed', false, 0, 0, 0, 2, 0, 0, 0.05125839599986648, 4.829747682999823, 0.0507262470000569, '{1,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,1,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (9, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_2_0.tasks.first_link', false, 1, 0, 0, 0, 0, 0, 0.03650876900019284, 4.377759718999641, 0.03650876900019284, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (10, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_3_0.tasks.retried_step', false, 0, 0, 0, 1, 0, 0, 0.2586612730001434, 4.376166182999896, 0.2586612730001434, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (11, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_2_0.tasks.sleeping', false, 0, 0, 0, 1, 0, 0, 0.33946489199979624, 4.488747705999685, 0.33946489199979624, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (12, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_2_0.tasks.rate_limited', false, 1, 0, 0, 0, 0, 0, 0.02221060000010766, 0.13909072899969033, 0.02221060000010766, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (13, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_2_0.tasks.receiving', false, 0, 0, 0, 1, 0, 0, 0.35201864100008606, 4.488214014999812, 0.35201864100008606, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (14, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_3_0.tasks.compensated', false, 0, 0, 0, 1, 0, 0, 0.3314872030000515, 4.3538455089997115, 0.3314872030000515, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (15, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_2_0.tasks.gathering', false, 0, 0, 0, 1, 0, 0, 0.4109707059997163, 4.511940761000005, 0.4109707059997163, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (16, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_3_0.tasks.concurrent_waits', false, 0, 0, 0, 1, 0, 0, 0.28507122299970433, 4.374618598999859, 0.28507122299970433, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (17, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (18, 'raw', '2027-01-04 20:56:44.976228+00', 'celery', 'app_0_3_0.celery_app.note', false, 1, 0, 0, 0, 0, 0, 0.37242662999960885, 2.6207371429995874, 0.37242662999960885, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (19, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_3_0.tasks.behind_breaker', false, 0, 0, 0, 1, 0, 0, 0.040522695999698044, 4.775349283000196, 0.040522695999698044, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (20, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_5_0.tasks.followed', false, 0, 0, 1, 0, 0, 0, 0.00028388600003381725, 3.0223704300001373, 0.00028388600003381725, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (21, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_5_0.tasks.receiving', false, 0, 0, 0, 3, 0, 0, 0.08676111399972797, 9.06447535300049, 0.04462315299997499, '{0,0,2,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,3,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (22, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_3_0.tasks.impatient', false, 0, 0, 0, 1, 0, 0, 0.055189905000133876, 4.786844466000275, 0.055189905000133876, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (23, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_3_0.tasks.ordered', false, 0, 0, 1, 0, 0, 0, 0.003344477000155166, 4.784483175999867, 0.003344477000155166, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (24, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_4_0.tasks.logged', false, 0, 1, 0, 0, 0, 0, 0.04693109399977402, 3.042082842000127, 0.04693109399977402, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (25, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_6_0.tasks.charge', false, 1, 1, 0, 0, 0, 0, 0.010221061000265763, 3.030217711000205, 0.007726892000391672, '{1,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,1,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (26, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_3_0.tasks.series', false, 1, 0, 0, 1, 0, 0, 0.03130792999991172, 4.807688863000294, 0.025394751000021643, '{0,1,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,1,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (27, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_6_0.tasks.logs_privately', false, 0, 1, 0, 0, 0, 0, 0.00032343600014428375, 3.0325724839999566, 0.00032343600014428375, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (28, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_10_0.tasks.print_label', false, 1, 0, 0, 0, 0, 0, 0.005766698000115866, 3.0115177930001664, 0.005766698000115866, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (29, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_7_0.tasks.poll', false, 3, 0, 0, 1, 0, 0, 0.017675752000286593, 3.0690400810008214, 0.0089189919999626, '{3,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,1,2,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (30, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_5_0.tasks.backfill', false, 0, 1, 0, 0, 0, 0, 0.07123268799978177, 3.024019767000027, 0.07123268799978177, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (31, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_2_0.tasks.second_link', false, 0, 1, 0, 0, 0, 0, 0.005231754999840632, 0.33251041499988787, 0.005231754999840632, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (32, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_3_0.tasks.waits_forever', false, 0, 0, 0, 1, 0, 0, 0.01371253000024808, 0.039854131000083726, 0.01371253000024808, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (33, 'raw', '2027-01-04 20:56:44.976228+00', 'celery', 'app_0_3_0.celery_app.retried', false, 0, 1, 0, 0, 0, 0, 0.44527739399973143, 4.268451243000072, 0.44527739399973143, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (34, 'raw', '2027-01-04 20:56:44.976228+00', 'default', 'app_0_5_0.tasks.clean_up', false, 1, 0, 0, 0, 0, 0, 0.007622335000178282, 0.020584966999649623, 0.007622335000178282, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (35, 'raw', '2027-01-04 20:56:48.051422+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (36, 'raw', '2027-01-04 20:56:48.051422+00', 'default', 'app_0_10_0.tasks.print_label', false, 1, 0, 0, 0, 0, 0, 0.02817547699987699, 1.545402176999687, 0.02817547699987699, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_schedule_versions VALUES ('4469a4791f1ca28374b369b410d9c481', '2027-01-04 20:56:43.761927+00', '2027-01-04 20:57:13.761927+00');
INSERT INTO public.pgbus_schedules VALUES (1, 'app_0_2_0.tasks.leap_day', 'app_0_2_0.tasks.leap_day', '{"args":[],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', '["4469a4791f1ca28374b369b410d9c481"]', NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-04 20:56:43.84853+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (2, 'due', 'upgrade_app.tasks.echo', '{"args":["scheduled"],"kwargs":{}}', NULL, NULL, NULL, NULL, '00:05:00', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2027-01-04 21:00:00+00', '2027-01-04 21:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-04 20:56:55.398777+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (3, 'paused', 'upgrade_app.tasks.echo', '{"args":["scheduled while paused"],"kwargs":{}}', NULL, NULL, NULL, '* * * * *', NULL, 'Europe/Berlin', 'latest', 100, 'allow', NULL, NULL, '2027-01-04 20:56:55.419593+00', '', '2027-01-04 20:57:00+00', '2027-01-04 20:57:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-04 20:56:55.414714+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (4, 'by hand', 'upgrade_app.tasks.echo', '{"args":["manual run"],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', '2027-01-04 20:56:55.488069+00', 109, '2027-01-04 20:56:55.491792+00', NULL, '', NULL, '2027-01-04 20:56:55.481619+00', '{"runs": [[109, 1799096215488069, true]], "periods": [], "last_job_id": 109}', NULL);
INSERT INTO public.pgbus_schedules VALUES (5, 'yearly', 'upgrade_app.tasks.echo', '{"args":["yearly"],"kwargs":{}}', NULL, NULL, NULL, NULL, '365 days', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, '2027-01-04 20:56:55.684835+00', '', '2027-12-18 00:00:00+00', '2027-12-18 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-04 20:56:55.678264+00', NULL, 'north');
INSERT INTO public.pgbus_semaphore_slots VALUES (29, 'account', 1, 900, NULL, '2027-01-04 20:56:39.812604+00', true);
INSERT INTO public.pgbus_semaphore_slots VALUES (73, 'printer', 1, 900, '2027-01-04 21:11:54.966939+00', '2027-01-04 20:56:45.227955+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (118, 'released', 1, 900, NULL, '2027-01-04 20:56:55.610502+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (127, 'payments', 1, 900, NULL, '2027-01-04 20:56:55.698001+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (130, 'feeds', 1, 900, NULL, '2027-01-04 20:56:55.731377+00', false);
INSERT INTO public.pgbus_semaphores VALUES ('account', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('printer', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('released', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('payments', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('feeds', '', 1);
INSERT INTO public.pgbus_steps VALUES (11, 'before sleep', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-04 20:56:44.318454+00', '2027-01-04 20:56:44.326287+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'before receiving', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-04 20:56:44.327702+00', '2027-01-04 20:56:44.336502+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'declined', 'step', 2, 'failed', '{"args":["no funds"],"attributes":{"reason":"no funds"},"classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"details":{"$":"error","classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"args":["no funds"],"attributes":{"reason":"no funds"},"str":"no funds"},"turn":[1799096204.326287,1]}', NULL, NULL, NULL, false, 1, '2027-01-04 20:56:44.352598+00', '2027-01-04 20:56:44.367966+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (24, 'release', 'on_cancel', 1, 'done', '{"task":"upgrade_app.tasks.echo"}', NULL, NULL, NULL, false, 1, '2027-01-04 20:56:44.380488+00', '2027-01-04 20:56:44.380763+00', 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'nap', 'sleep', 3, 'waiting', NULL, NULL, NULL, '2027-01-04 20:57:44.428234+00', false, 1, '2027-01-04 20:56:44.367557+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (26, 'book (next attempt)', 'sleep', 2, 'waiting', '{"failures": 1}', NULL, NULL, '2027-01-04 20:57:44.435662+00', false, 1, '2027-01-04 20:56:44.34908+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'paid', 'receive', 2, 'waiting', NULL, 'receiving', NULL, NULL, false, 1, '2027-01-04 20:56:44.3517+00', NULL, 'c9ef6ec13adc5aed', 'public');
INSERT INTO public.pgbus_steps VALUES (25, 'nap', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-01-04 20:57:44.465729+00', false, 1, '2027-01-04 20:56:44.465709+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (24, 'paid', 'receive', 2, 'waiting', NULL, 'compensated', NULL, NULL, false, 1, '2027-01-04 20:56:44.45285+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (25, 'paid', 'receive', 2, 'waiting', NULL, 'concurrent waits', NULL, NULL, false, 1, '2027-01-04 20:56:44.479104+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (13, 'children', 'gather', 1, 'waiting', '{"children": [62, 63]}', NULL, 61, NULL, false, 1, '2027-01-04 20:56:44.365761+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (37, 'rows', 'step', 1, 'done', '{"last":["00000000-0000-0000-0000-000000000005"],"rows":5}', NULL, NULL, NULL, false, 1, '2027-01-04 20:56:44.62803+00', '2027-01-04 20:56:44.636948+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (41, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-04 20:56:44.616373+00', NULL, '6fffb537c7a1faa8', 'north');
INSERT INTO public.pgbus_steps VALUES (27, 'children', 'gather', 1, 'waiting', '{"children": [66]}', NULL, 65, '2027-01-04 20:57:44.644516+00', false, 1, '2027-01-04 20:56:44.602605+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (37, 'rows:1', 'step', 2, 'done', '{"last":["00000000-0000-0000-0000-000000000002"],"rows":2}', NULL, NULL, NULL, false, 1, '2027-01-04 20:56:44.640846+00', '2027-01-04 20:56:44.654173+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (42, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-04 20:56:44.650217+00', NULL, '6fffb537c7a1faa8', 'south');
INSERT INTO public.pgbus_steps VALUES (66, 'never', 'receive', 1, 'waiting', NULL, 'never', NULL, NULL, false, 1, '2027-01-04 20:56:44.673607+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (54, 'approval', 'receive', 1, 'waiting', NULL, 'overdue', NULL, NULL, false, 1, '2027-01-04 20:56:44.670288+00', NULL, '6fffb537c7a1faa8', 'public');
INSERT INTO public.pgbus_steps VALUES (67, 'next month', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-02-03 20:56:44.721699+00', false, 1, '2027-01-04 20:56:44.72168+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (71, 'pause', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-02-03 20:56:44.817575+00', false, 1, '2027-01-04 20:56:44.817556+00', NULL, 'afe3242c32c33a51', NULL);
INSERT INTO public.pgbus_stream_1_p0 VALUES (1, '2027-01-04 20:56:41.562408+00', '1');
INSERT INTO public.pgbus_stream_1_p0 VALUES (2, '2027-01-04 20:56:55.631122+00', '2');
INSERT INTO public.pgbus_stream_2_p0 VALUES (1, '2027-01-04 20:56:39.479055+00', '{"number":1}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (2, '2027-01-04 20:56:39.479055+00', '{"number":2}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (3, '2027-01-04 20:56:39.479055+00', '{"number":3}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (4, '2027-01-04 20:56:39.479055+00', '{"number":4}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (5, '2027-01-04 20:56:45.239736+00', '{"number":5}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (6, '2027-01-04 20:56:55.287642+00', '{"number":6}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (7, '2027-01-04 20:56:55.287642+00', '{"number":7}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (1, '2027-01-04 20:56:41.628989+00', '"a1"');
INSERT INTO public.pgbus_stream_3_p0 VALUES (2, '2027-01-04 20:56:41.628989+00', '"b2"');
INSERT INTO public.pgbus_stream_3_p0 VALUES (3, '2027-01-04 20:56:41.628989+00', '"b3"');
INSERT INTO public.pgbus_stream_3_p0 VALUES (4, '2027-01-04 20:56:41.628989+00', '"c4"');
INSERT INTO public.pgbus_stream_3_p0 VALUES (5, '2027-01-04 20:56:41.628989+00', '"d5"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (1, '2027-01-04 20:56:55.441294+00', '{"database":"east","shard":19,"job":{"task":"upgrade_app.tasks.echo"},"masked_context":{"language":"en-us","timezone":"America/Chicago"},"call":{"args":["remote"],"kwargs":{}}}');
INSERT INTO public.pgbus_stream_5_p0 VALUES (1, '2027-01-04 20:56:41.636521+00', '"a1"');
INSERT INTO public.pgbus_stream_5_p0 VALUES (2, '2027-01-04 20:56:41.636521+00', '"b2"');
INSERT INTO public.pgbus_stream_5_p0 VALUES (3, '2027-01-04 20:56:41.636521+00', '"a3"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (1, '2027-01-04 20:56:41.625245+00', '"a1"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (2, '2027-01-04 20:56:45.278009+00', '"b2"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (3, '2027-01-04 20:56:45.278009+00', '"a3"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (4, '2027-01-04 20:56:45.278009+00', '"c4"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (5, '2027-01-04 20:56:45.278009+00', '"d5"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (6, '2027-01-04 20:56:45.278009+00', '"e6"');
INSERT INTO public.pgbus_stream_cursors VALUES (5, 3, 0, 0, 0, NULL, 1, '7727059322807849528/17174', 0, 3, '2027-01-04 20:56:43.962322+00', NULL, '2027-01-04 20:56:43.987631+00', 3, 'builtins.ValueError');
INSERT INTO public.pgbus_stream_cursors VALUES (1, 1, 1, 0, 0, NULL, 1, '7727059322807849528/17006', 0, 1, '2027-01-04 20:56:43.909341+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (4, 0, 0, 0, 0, NULL, 1, '7727059322807849528/17132', 0, 0, '2027-01-04 20:56:39.338965+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (6, 6, 0, 0, 0, NULL, 1, '7727059322807849528/17216', 0, 6, '2027-01-04 20:56:47.034216+00', '2027-01-04 20:56:48.987681+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (2, 5, 1, 0, 0, NULL, 1, '7727059322807849528/17048', 0, 5, '2027-01-04 20:56:46.994764+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (7, 6, 0, 0, 0, NULL, 1, '7727059322807849528/17216', 0, 6, '2027-01-04 20:56:47.010156+00', '2027-01-04 20:56:48.987681+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (3, 5, 0, 0, 0, NULL, 1, '7727059322807849528/17090', 0, 5, '2027-01-04 20:56:43.939097+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (1, 1, 'ready', 0, '2027-01-04 21:01:43.94454+00', 'a', NULL, NULL, '', '', NULL, '2027-01-04 20:56:43.94454+00', NULL, NULL, 6, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (2, 1, 'ready', 0, '2027-01-04 21:01:43.954635+00', 'a', NULL, NULL, '', '', NULL, '2027-01-04 20:56:43.954635+00', NULL, NULL, 7, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (3, 2, 'ready', 1, '2027-01-04 20:57:44.005744+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-04 20:56:44.005744+00', '2027-01-04 20:56:44.005744+00', NULL, NULL, 2, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (4, 3, 'dead', 1, '2027-01-04 20:56:44.005744+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-04 20:56:44.005744+00', '2027-01-04 20:56:44.005744+00', '{"number":3}', '2027-01-04 20:56:39.479055+00', 2, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (5, 1, 'ready', 0, '2027-01-04 21:01:44.007404+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-04 20:56:44.007404+00', NULL, NULL, 5, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (6, 2, 'ready', 0, '2027-01-04 20:56:44.007404+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-04 20:56:44.007404+00', NULL, NULL, 5, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (7, 3, 'ready', 0, '2027-01-04 20:56:44.007404+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-04 20:56:44.007404+00', NULL, NULL, 5, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (10, 3, 'ready', 0, '2027-01-04 20:56:45.282559+00', 'b', NULL, NULL, '', '', NULL, '2027-01-04 19:56:44.01243+00', NULL, NULL, 3, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (13, 3, 'ready', 0, '2027-01-04 20:56:47.066653+00', 'a', NULL, NULL, '', '', NULL, '2027-01-04 20:56:47.066653+00', NULL, NULL, 6, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (11, 4, 'ready', 1, '2027-01-05 20:56:47.174118+00', 'c', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-04 19:56:44.01243+00', '2027-01-04 19:56:44.01243+00', NULL, NULL, 3, false, NULL, '2027-01-04 20:56:47.037432+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (12, 5, 'dead', 2, '2027-01-04 20:56:47.1966+00', 'd', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-04 20:56:47.1966+00', '2027-01-04 19:56:44.01243+00', '"d5"', '2027-01-04 20:56:41.628989+00', 3, false, NULL, '2027-01-04 20:56:47.037432+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (8, 1, 'ready', 6, '2027-01-05 20:56:47.370878+00', 'a', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-04 20:56:47.370878+00', '2027-01-04 20:56:47.131549+00', NULL, NULL, 3, false, NULL, '2027-01-04 20:56:47.359559+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (9, 2, 'ready', 6, '2027-01-05 20:56:47.352722+00', 'b', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-04 20:56:47.352722+00', '2027-01-04 19:56:44.01243+00', NULL, NULL, 3, false, NULL, '2027-01-04 20:56:47.313776+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (14, 3, 'ready', 0, '2027-01-04 20:56:47.975151+00', 'a', NULL, NULL, '', '', NULL, '2027-01-04 20:56:47.975151+00', NULL, NULL, 7, false, NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (1, 'audit', 'app_0_4_0.handlers.on_change', false, false, NULL, '2027-01-04 20:56:39.293427+00', '2027-01-04 20:56:46.968433+00', 1, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (2, 'totals', 'upgrade_app.streams.on_entry', false, false, NULL, '2027-01-04 20:56:39.312823+00', '2027-01-04 20:56:46.968433+00', 2, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (3, 'bank', 'app_0_8_0.streams.pay', true, false, NULL, '2027-01-04 20:56:39.324588+00', '2027-01-04 20:56:46.968433+00', 3, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (4, 'relay', 'django_pgbus.brokers.remote.relay()', false, false, NULL, '2027-01-04 20:56:39.336127+00', '2027-01-04 20:56:46.968433+00', 4, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (5, 'cashier', 'app_0_9_0.streams.refund', true, false, NULL, '2027-01-04 20:56:39.349523+00', '2027-01-04 20:56:46.968433+00', 5, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (6, 'atomic', 'app_0_7_0.streams.atomic', true, false, NULL, '2027-01-04 20:56:39.355559+00', '2027-01-04 20:56:46.968433+00', 6, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (7, 'plain', 'app_0_7_0.streams.plain', true, false, NULL, '2027-01-04 20:56:39.367719+00', '2027-01-04 20:56:46.968433+00', 6, NULL, NULL, 0, '', NULL, '2027-01-04 20:56:45.273572+00');
INSERT INTO public.pgbus_stream_keys VALUES (9, 'a', 7, 8);
INSERT INTO public.pgbus_stream_keys VALUES (10, 'b', 7, 8);
INSERT INTO public.pgbus_stream_keys VALUES (11, 'c', 7, 8);
INSERT INTO public.pgbus_stream_keys VALUES (12, 'd', 7, 8);
INSERT INTO public.pgbus_stream_keys VALUES (13, 'e', 7, 8);
INSERT INTO public.pgbus_stream_keys VALUES (14, 'a', 6, 9);
INSERT INTO public.pgbus_stream_keys VALUES (15, 'b', 6, 9);
INSERT INTO public.pgbus_stream_keys VALUES (16, 'c', 6, 9);
INSERT INTO public.pgbus_stream_keys VALUES (17, 'd', 6, 9);
INSERT INTO public.pgbus_stream_keys VALUES (18, 'e', 6, 9);
INSERT INTO public.pgbus_stream_leases VALUES (7, '1b88a389-8eaa-47cf-b6c2-7f1c9a3d3b57', 4, 5, 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', '2027-01-04 20:57:00.968566+00', 0, '2027-01-04 20:56:46.99452+00', 2, NULL);
INSERT INTO public.pgbus_stream_leases VALUES (8, '3577798b-4d63-4b6f-b253-90576e63fcd7', 4, 6, 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', '2027-01-04 20:57:00.968566+00', 0, '2027-01-04 20:56:47.009965+00', 7, '2027-01-04 20:56:48.987681+00');
INSERT INTO public.pgbus_stream_leases VALUES (9, '85888b18-45e4-4113-a77a-3f062096e32c', 4, 6, 'bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', '2027-01-04 20:57:00.968566+00', 0, '2027-01-04 20:56:47.033957+00', 6, '2027-01-04 20:56:48.987681+00');
INSERT INTO public.pgbus_streams VALUES (1, 'changes', 1000, NULL, false, '2027-01-04 20:56:39.089837+00');
INSERT INTO public.pgbus_streams VALUES (2, 'ledger', 1000, NULL, false, '2027-01-04 20:56:39.112091+00');
INSERT INTO public.pgbus_streams VALUES (3, 'payouts', 1000, NULL, false, '2027-01-04 20:56:39.132251+00');
INSERT INTO public.pgbus_streams VALUES (4, 'pgbus.remote', 10000000, '7 days', false, '2027-01-04 20:56:39.147718+00');
INSERT INTO public.pgbus_streams VALUES (5, 'refunds', 1000, NULL, false, '2027-01-04 20:56:39.170851+00');
INSERT INTO public.pgbus_streams VALUES (6, 'transfers', 1000, NULL, false, '2027-01-04 20:56:39.241229+00');
INSERT INTO public.pgbus_subscriptions VALUES (1, 'members.#', 'app_0_5_0.handlers.on_member', '@events', 0, true, 'members', '', '^\.members(?:\.[^.]+)*$', '2027-01-04 20:56:39.06308+00', '2027-01-04 20:56:46.978453+00');
INSERT INTO public.pgbus_subscriptions VALUES (2, 'notices.#', 'filer', '@events', 0, true, 'notices', '', '^\.notices(?:\.[^.]+)*$', '2027-01-04 20:56:39.06308+00', '2027-01-04 20:56:46.978453+00');
INSERT INTO public.pgbus_subscriptions VALUES (4, 'notices.#', 'mailer', '@events', 0, true, 'notices', '', '^\.notices(?:\.[^.]+)*$', '2027-01-04 20:56:39.06308+00', '2027-01-04 20:56:46.978453+00');
INSERT INTO public.pgbus_subscriptions VALUES (5, 'orders.#', 'upgrade_app.handlers.on_order', '@events', 0, true, 'orders', '', '^\.orders(?:\.[^.]+)*$', '2027-01-04 20:56:39.06308+00', '2027-01-04 20:56:46.978453+00');
INSERT INTO public.pgbus_unbindings VALUES ('invoicing', 'invoices.#');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('index-7', '', 43, NULL, 'until_finished', '', '2027-01-04 20:56:41.590466+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('refresh', '', 78, 1, 'while_executing', 'default', '2027-01-04 20:56:47.109798+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('unique', '', 88, NULL, 'until_executed', 'default', '2027-01-04 20:56:55.24728+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('hunter2-hunter2', '********', 97, NULL, 'until_executed', 'default', '2027-01-04 20:56:55.326108+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', '', 76, NULL, 'until_executed', 'default', '2027-01-04 20:56:55.555448+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('replaced', '', 116, NULL, 'until_executed', 'default', '2027-01-04 20:56:55.557181+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('north:report', '', 125, NULL, 'until_executed', 'default', '2027-01-04 20:56:55.670267+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('printer', '', 52, NULL, 'while_executing', 'default', '2027-01-04 20:56:55.729041+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('quote', '', 137, NULL, 'until_executed', 'default', '2027-01-04 20:56:56.945753+00');
INSERT INTO public.pgbus_workers VALUES ('bfe56fa8-4bb5-4191-afc2-5410f5e3c6e8', '5104e6d0-d229-422e-b876-5fade70435eb', 'old', 'host', 30049, '0.10.1', '*,@*: 10', 20, 9, 0, 'running', true, '00:00:06', '2027-01-04 20:56:46.933563+00', '2027-01-04 20:56:54.971422+00', 'changes/audit, ledger/totals, payouts/bank, pgbus.remote/relay, refunds/cashier, transfers/atomic, transfers/plain', 'breaker,celery,celery-errbacks,event-rerun,on-failure,ordered,overrides,unbound-rules', '7747fa7ef52309c0e85a1d376ae2f25d');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:public:unclaimed', 'first', '2027-01-11 20:56:55.444568+00');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:north:early', 'first', '2027-01-11 20:56:55.673322+00');
INSERT INTO public.pgbus_workflow_messages VALUES (1, 'sent early', '"stored message"', '2027-01-04 20:56:55.291521+00', '2027-01-11 20:56:55.291521+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (2, 'unclaimed', '1', '2027-01-04 20:56:55.444568+00', '2027-01-11 20:56:55.444568+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (3, 'early', '"stored for north"', '2027-01-04 20:56:55.673322+00', '2027-01-11 20:56:55.673322+00', false, 'north', true);
INSERT INTO public.pgbus_workflow_messages VALUES (4, 'overdue', '"kept past its expiry"', '2027-01-04 20:56:55.760903+00', '2027-01-04 20:57:55.760903+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_waits VALUES (11, 1, 'nap', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (26, 1, 'book (next attempt)', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (25, 1, 'nap', NULL, true, true);
INSERT INTO public.pgbus_workflow_waits VALUES (67, 1, 'next month', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (71, 1, 'pause', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (12, 1, 'paid', 'receiving', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (24, 1, 'paid', 'compensated', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (13, 1, 'children', 'pgbus:batch:61', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (27, 1, 'children', 'pgbus:batch:65', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (41, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (42, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (66, 1, 'never', 'never', true, false);
SELECT pg_catalog.setval('public.app_calls_id_seq', 57, true);
SELECT pg_catalog.setval('public.django_migrations_id_seq', 52, true);
SELECT pg_catalog.setval('public.pgbus_batch_counts_id_seq', 14, true);
SELECT pg_catalog.setval('public.pgbus_event_counts_id_seq', 1, false);
SELECT pg_catalog.setval('public.pgbus_limit_overrides_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_position', 106, true);
SELECT pg_catalog.setval('public.pgbus_run_counts_id_seq', 36, true);
SELECT pg_catalog.setval('public.pgbus_schedules_id_seq', 5, true);
SELECT pg_catalog.setval('public.pgbus_stream_1_position', 2, true);
SELECT pg_catalog.setval('public.pgbus_stream_2_position', 7, true);
SELECT pg_catalog.setval('public.pgbus_stream_3_position', 5, true);
SELECT pg_catalog.setval('public.pgbus_stream_4_position', 1, true);
SELECT pg_catalog.setval('public.pgbus_stream_5_position', 3, true);
SELECT pg_catalog.setval('public.pgbus_stream_6_position', 6, true);
SELECT pg_catalog.setval('public.pgbus_stream_exceptions_id_seq', 14, true);
SELECT pg_catalog.setval('public.pgbus_stream_groups_id_seq', 7, true);
SELECT pg_catalog.setval('public.pgbus_stream_keys_id_seq', 18, true);
SELECT pg_catalog.setval('public.pgbus_stream_leases_id_seq', 9, true);
SELECT pg_catalog.setval('public.pgbus_streams_id_seq', 6, true);
SELECT pg_catalog.setval('public.pgbus_subscriptions_id_seq', 25, true);
SELECT pg_catalog.setval('public.pgbus_task_id', 138, true);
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
ALTER INDEX public.pgbus_stream_5_pkey ATTACH PARTITION public.pgbus_stream_5_p0_position_idx;
ALTER INDEX public.pgbus_stream_5_pkey ATTACH PARTITION public.pgbus_stream_5_p1_position_idx;
ALTER INDEX public.pgbus_stream_5_pkey ATTACH PARTITION public.pgbus_stream_5_p2_position_idx;
ALTER INDEX public.pgbus_stream_6_pkey ATTACH PARTITION public.pgbus_stream_6_p0_position_idx;
ALTER INDEX public.pgbus_stream_6_pkey ATTACH PARTITION public.pgbus_stream_6_p1_position_idx;
ALTER INDEX public.pgbus_stream_6_pkey ATTACH PARTITION public.pgbus_stream_6_p2_position_idx;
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
