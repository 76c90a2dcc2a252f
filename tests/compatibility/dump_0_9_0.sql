-- Written by django-pgbus 0.9.0 (commit b78e3f53) through write_dump.py. Do not edit.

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
INSERT INTO public.app_calls VALUES (1, 'entry 1', true);
INSERT INTO public.app_calls VALUES (2, 'entry 2', true);
INSERT INTO public.app_calls VALUES (3, 'change 1', true);
INSERT INTO public.app_calls VALUES (4, 'entry 3', true);
INSERT INTO public.app_calls VALUES (5, 'entry 4', true);
INSERT INTO public.app_calls VALUES (6, 'mailed notices.interrupted', true);
INSERT INTO public.app_calls VALUES (7, 'mailed notices.ready', true);
INSERT INTO public.app_calls VALUES (8, 'members.left in north', true);
INSERT INTO public.app_calls VALUES (9, 'filed notices.interrupted', true);
INSERT INTO public.app_calls VALUES (10, 'members.joined in north', true);
INSERT INTO public.app_calls VALUES (11, 'filed notices.ready', true);
INSERT INTO public.app_calls VALUES (12, 'retrying', true);
INSERT INTO public.app_calls VALUES (13, 'event orders.handled {''order'': 1} web', true);
INSERT INTO public.app_calls VALUES (14, 'archived', true);
INSERT INTO public.app_calls VALUES (15, 'dead', true);
INSERT INTO public.app_calls VALUES (16, 'snoozed', true);
INSERT INTO public.app_calls VALUES (17, 'redriven', true);
INSERT INTO public.app_calls VALUES (18, 'member succeeded', true);
INSERT INTO public.app_calls VALUES (19, 'member dead', true);
INSERT INTO public.app_calls VALUES (20, 'first link', true);
INSERT INTO public.app_calls VALUES (21, 'member retrying', true);
INSERT INTO public.app_calls VALUES (22, 'message handled', true);
INSERT INTO public.app_calls VALUES (23, 'typed result', true);
INSERT INTO public.app_calls VALUES (24, 'celery retry 0', true);
INSERT INTO public.app_calls VALUES (25, 'rate 1', true);
INSERT INTO public.app_calls VALUES (26, 'canvas start', true);
INSERT INTO public.app_calls VALUES (27, 'before receiving', true);
INSERT INTO public.app_calls VALUES (28, 'before sleep', true);
INSERT INTO public.app_calls VALUES (29, 'declined', true);
INSERT INTO public.app_calls VALUES (30, 'retried step', true);
INSERT INTO public.app_calls VALUES (31, 'logged', true);
INSERT INTO public.app_calls VALUES (32, 'ordered 1', true);
INSERT INTO public.app_calls VALUES (33, 'opened the breaker', true);
INSERT INTO public.app_calls VALUES (34, 'retries without a slot', true);
INSERT INTO public.app_calls VALUES (35, 'rows 1 2', true);
INSERT INTO public.app_calls VALUES (36, 'second link', true);
INSERT INTO public.app_calls VALUES (37, 'child finished', true);
INSERT INTO public.app_calls VALUES (38, 'rows 3 4', true);
INSERT INTO public.app_calls VALUES (39, 'child snoozed', true);
INSERT INTO public.app_calls VALUES (40, 'overtook the retry', true);
INSERT INTO public.app_calls VALUES (41, 'followed before: failed in None with ValueError', true);
INSERT INTO public.app_calls VALUES (42, 'entry 5', true);
INSERT INTO public.app_calls VALUES (43, 'plain b2', true);
INSERT INTO public.app_calls VALUES (44, 'plain c4', true);
INSERT INTO public.app_calls VALUES (45, 'atomic b2', true);
INSERT INTO public.app_calls VALUES (46, 'atomic c4', true);
INSERT INTO public.app_calls VALUES (47, 'cancelled by force', true);
INSERT INTO public.app_calls VALUES (48, 'slot holder', true);
INSERT INTO public.app_calls VALUES (49, 'running', true);
INSERT INTO public.app_calls VALUES (50, 'replaced', true);
INSERT INTO public.app_calls VALUES (51, 'refreshing', true);
INSERT INTO public.app_calls VALUES (52, 'event orders.interrupted {''order'': 2} web', true);
INSERT INTO public.app_calls VALUES (53, 'rerun hangs', true);
INSERT INTO public.app_calls VALUES (54, 'in a child', true);
INSERT INTO public.app_calls VALUES (55, 'errback ValueError(''backed up'')', true);
INSERT INTO public.app_changes VALUES (1);
INSERT INTO public.app_changes VALUES (2);
INSERT INTO public.app_dump VALUES ('2027-01-02 20:03:35.205599+00', '{"archived": "1", "dead": "2", "redriven": "3", "retrying": "4", "snoozed": "5", "member succeeded": "7", "member dead": "8", "member delayed": "9", "sleeping": "11", "receiving": "12", "gathering": "13", "chain": "14", "rate 1": "17", "rate 2": "18", "rate 3": "19", "typed result": "20", "member retrying": "22", "compensated": "24", "concurrent waits": "25", "retried step": "26", "impatient": "27", "series": "28", "ordered 1": "29", "ordered 2": "30", "ordered 3": "31", "opened the breaker": "32", "awaiting its code": "34", "logged": "35", "backfill": "37", "followed before": "38", "waits in north": "41", "waits in south": "42", "holds the index": "44", "save 1": "45", "save 2": "46", "retries without a slot": "47", "overtook the retry": "48", "logged privately": "49", "holds the printer": "51", "has the reservation": "52", "behind the reservation": "53", "woken long ago": "54", "first of a series": "55", "running": "71", "slot holder": "72", "in a child": "74", "replaced": "75", "refreshing": "77", "dropped": "78", "cancelled by force": "79", "ready": "82", "ready with priority": "83", "delayed": "84", "not due": "85", "unique": "86", "parked 1": "87", "parked 2": "88", "sent early": "91", "debounced": "92", "debounced again": "94", "secret": "95", "one attempt": "96", "expired": "97", "typed": "98", "in context": "99", "placeholder": "101", "refused": "103", "resumed key": "104", "paused key": "105", "behind the breaker": "106", "replacement": "114", "lost its slot": "115", "got the slot": "116", "will fail": "120", "will expire": "121", "was cancelled": "122", "report": "123", "will release its slot": "125", "will overtake": "126", "feed 1": "128", "feed 2": "129", "feed 3": "130", "quote 1": "132", "quote 2": "135"}');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000001');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000002');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000003');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000004');
INSERT INTO public.app_rows VALUES ('00000000-0000-0000-0000-000000000005');
INSERT INTO public.django_migrations VALUES (1, 'pgbus', '0001_initial', '2027-01-02 20:03:09.853107+00');
INSERT INTO public.django_migrations VALUES (2, 'pgbus', '0002_batches', '2027-01-02 20:03:09.940254+00');
INSERT INTO public.django_migrations VALUES (3, 'pgbus', '0003_events', '2027-01-02 20:03:10.08264+00');
INSERT INTO public.django_migrations VALUES (4, 'pgbus', '0004_streams', '2027-01-02 20:03:10.272703+00');
INSERT INTO public.django_migrations VALUES (5, 'pgbus', '0005_insights', '2027-01-02 20:03:10.297212+00');
INSERT INTO public.django_migrations VALUES (6, 'pgbus', '0006_run_now_permission', '2027-01-02 20:03:10.305492+00');
INSERT INTO public.django_migrations VALUES (7, 'pgbus', '0007_index_of_the_parked', '2027-01-02 20:03:10.321476+00');
INSERT INTO public.django_migrations VALUES (8, 'pgbus', '0008_vacuum_after_purges', '2027-01-02 20:03:10.335357+00');
INSERT INTO public.django_migrations VALUES (9, 'pgbus', '0009_index_of_open_entries_by_key', '2027-01-02 20:03:10.364368+00');
INSERT INTO public.django_migrations VALUES (10, 'pgbus', '0010_backlogs_of_keys', '2027-01-02 20:03:10.397408+00');
INSERT INTO public.django_migrations VALUES (11, 'pgbus', '0011_functions_for_runtime_roles', '2027-01-02 20:03:10.421202+00');
INSERT INTO public.django_migrations VALUES (12, 'pgbus', '0012_schedules', '2027-01-02 20:03:10.470467+00');
INSERT INTO public.django_migrations VALUES (13, 'pgbus', '0013_verbose_names', '2027-01-02 20:03:10.664658+00');
INSERT INTO public.django_migrations VALUES (14, 'pgbus', '0014_interrupt_requested', '2027-01-02 20:03:10.677398+00');
INSERT INTO public.django_migrations VALUES (15, 'pgbus', '0015_progress_and_timed_pauses', '2027-01-02 20:03:10.705366+00');
INSERT INTO public.django_migrations VALUES (16, 'pgbus', '0016_result_types', '2027-01-02 20:03:10.717311+00');
INSERT INTO public.django_migrations VALUES (17, 'pgbus', '0017_debounce', '2027-01-02 20:03:10.757277+00');
INSERT INTO public.django_migrations VALUES (18, 'pgbus', '0018_rate_limits', '2027-01-02 20:03:10.791741+00');
INSERT INTO public.django_migrations VALUES (19, 'pgbus', '0019_parked_deadline', '2027-01-02 20:03:10.818209+00');
INSERT INTO public.django_migrations VALUES (20, 'pgbus', '0020_workflows', '2027-01-02 20:03:10.879696+00');
INSERT INTO public.django_migrations VALUES (21, 'pgbus', '0021_index_of_awaited_keys', '2027-01-02 20:03:10.894527+00');
INSERT INTO public.django_migrations VALUES (22, 'pgbus', '0022_group_backoff', '2027-01-02 20:03:10.942084+00');
INSERT INTO public.django_migrations VALUES (23, 'pgbus', '0023_inboxes', '2027-01-02 20:03:10.982487+00');
INSERT INTO public.django_migrations VALUES (24, 'pgbus', '0024_required_features', '2027-01-02 20:03:11.011338+00');
INSERT INTO public.django_migrations VALUES (25, 'pgbus', '0025_schedule_jobs', '2027-01-02 20:03:11.033409+00');
INSERT INTO public.django_migrations VALUES (26, 'pgbus', '0026_compensations', '2027-01-02 20:03:11.051406+00');
INSERT INTO public.django_migrations VALUES (27, 'pgbus', '0027_concurrent_waits_and_message_ids', '2027-01-02 20:03:11.113343+00');
INSERT INTO public.django_migrations VALUES (28, 'pgbus', '0028_archive_function', '2027-01-02 20:03:11.12009+00');
INSERT INTO public.django_migrations VALUES (29, 'pgbus', '0029_index_of_rate_limited_jobs', '2027-01-02 20:03:11.135211+00');
INSERT INTO public.django_migrations VALUES (30, 'pgbus', '0030_limit_overrides', '2027-01-02 20:03:11.161091+00');
INSERT INTO public.django_migrations VALUES (31, 'pgbus', '0031_ordered_jobs', '2027-01-02 20:03:11.194874+00');
INSERT INTO public.django_migrations VALUES (32, 'pgbus', '0032_index_of_turns', '2027-01-02 20:03:11.208237+00');
INSERT INTO public.django_migrations VALUES (33, 'pgbus', '0033_breakers', '2027-01-02 20:03:11.228393+00');
INSERT INTO public.django_migrations VALUES (34, 'pgbus', '0034_on_call_permissions', '2027-01-02 20:03:11.238263+00');
INSERT INTO public.django_migrations VALUES (35, 'pgbus', '0035_movable_streams', '2027-01-02 20:03:11.279548+00');
INSERT INTO public.django_migrations VALUES (36, 'pgbus', '0036_releases', '2027-01-02 20:03:11.33864+00');
INSERT INTO public.django_migrations VALUES (37, 'pgbus', '0037_breakers_and_replays', '2027-01-02 20:03:11.391195+00');
INSERT INTO public.django_migrations VALUES (38, 'pgbus', '0038_dead_entries', '2027-01-02 20:03:11.408662+00');
INSERT INTO public.django_migrations VALUES (39, 'pgbus', '0039_append_function', '2027-01-02 20:03:11.418844+00');
INSERT INTO public.django_migrations VALUES (40, 'pgbus', '0040_job_logs', '2027-01-02 20:03:11.439794+00');
INSERT INTO public.django_migrations VALUES (41, 'pgbus', '0041_tenants', '2027-01-02 20:03:11.481829+00');
INSERT INTO public.django_migrations VALUES (42, 'pgbus', '0042_index_of_parked_queues', '2027-01-02 20:03:11.495946+00');
INSERT INTO public.django_migrations VALUES (43, 'pgbus', '0043_failure_tasks', '2027-01-02 20:03:11.509017+00');
INSERT INTO public.django_migrations VALUES (44, 'pgbus', '0044_index_of_parked_lines', '2027-01-02 20:03:11.524436+00');
INSERT INTO public.django_migrations VALUES (45, 'pgbus', '0045_index_of_parked_events', '2027-01-02 20:03:11.540704+00');
INSERT INTO public.django_migrations VALUES (46, 'pgbus', '0046_index_of_duplicates', '2027-01-02 20:03:11.571246+00');
INSERT INTO public.django_migrations VALUES (47, 'pgbus', '0047_awaited_messages', '2027-01-02 20:03:11.597626+00');
INSERT INTO public.django_migrations VALUES (48, 'pgbus', '0048_entries_permission', '2027-01-02 20:03:11.608442+00');
INSERT INTO public.django_migrations VALUES (49, 'pgbus', '0049_progress_of_groups', '2027-01-02 20:03:11.685573+00');
INSERT INTO public.django_migrations VALUES (50, 'pgbus', '0050_key_failures', '2027-01-02 20:03:11.729706+00');
INSERT INTO public.django_migrations VALUES (51, 'pgbus', '0051_stacks', '2027-01-02 20:03:11.741702+00');
INSERT INTO public.django_migrations VALUES (52, 'pgbus_celery', '0001_initial', '2027-01-02 20:03:11.763454+00');
INSERT INTO public.pgbus_archive VALUES (57, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-02 20:03:16.68684+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.704255+00', '2027-01-02 20:03:19.834944+00', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', NULL);
INSERT INTO public.pgbus_archive VALUES (1, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["archived"],"kwargs":{"value":{"total":12.5}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:12.732815+00', 'succeeded', '{"total":12.5}', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.74863+00', '2027-01-02 20:03:19.875644+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (10, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-02 20:03:12.917618+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.823106+00', '2027-01-02 20:03:19.86738+00', NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', NULL);
INSERT INTO public.pgbus_archive VALUES (39, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-02 20:03:16.618421+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.812408+00', '2027-01-02 20:03:19.831562+00', NULL, '00000000-0000-0000-0000-000000000032', 'members.joined', NULL);
INSERT INTO public.pgbus_archive VALUES (40, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"member 50 left","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-02 20:03:16.624299+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.708642+00', '2027-01-02 20:03:19.849978+00', NULL, 'af678f0b-7814-5f24-b6e0-41b71e2dd885', 'members.left', NULL);
INSERT INTO public.pgbus_archive VALUES (56, '@events', 0, 'filer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-02 20:03:16.68684+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.665512+00', '2027-01-02 20:03:19.844883+00', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', NULL);
INSERT INTO public.pgbus_archive VALUES (58, '@events', 0, 'filer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-02 20:03:16.689964+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.682293+00', '2027-01-02 20:03:19.876618+00', NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', NULL);
INSERT INTO public.pgbus_archive VALUES (59, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-02 20:03:16.689964+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.67789+00', '2027-01-02 20:03:19.800651+00', NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', NULL);
INSERT INTO public.pgbus_archive VALUES (7, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member succeeded"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:12.900752+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.923615+00', '2027-01-02 20:03:19.940913+00', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (23, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message handled"],"kwargs":{}}', 1, 1, NULL, NULL, '2027-01-02 20:03:13.790985+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.011612+00', '2027-01-02 20:03:20.021219+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (14, 'default', 0, 'app_0_2_0.tasks.first_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.second_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[],\"kwargs\":{}}","takes_result":true,"limited":false},{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:13.757677+00', 'succeeded', '2', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.008993+00', '2027-01-02 20:03:20.013051+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (20, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["typed result"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:13.777282+00', 'succeeded', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.013563+00', '2027-01-02 20:03:20.023994+00', NULL, NULL, NULL, '[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]');
INSERT INTO public.pgbus_archive VALUES (17, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-02 20:03:13.76123+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.137477+00', '2027-01-02 20:03:20.144356+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (45, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 1"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 2}}', '2027-01-02 20:03:16.640615+00', 'discarded', NULL, 'Replaced by job 46.', NULL, NULL, '2027-01-02 20:03:20.397969+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (36, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas start"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"62b83134-1b63-4633-bd84-602ac5369348","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"62b83134-1b63-4633-bd84-602ac5369348","parent_id":null,"argsrepr":"(''canvas start'',)","kwargsrepr":"{}","origin":"gen25405@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"62b83134-1b63-4633-bd84-602ac5369348","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"9d22f470-824b-41e7-a485-53b73609e5c9"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"6af2666c-0eac-4c12-8daf-a7b6ce3a3b3c","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"1352d5db-2f50-46d0-aee7-e9e3d2cd1487","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false},{"task":"app_0_3_0.celery_app.note","args":["canvas middle"],"kwargs":{},"options":{"countdown":300,"task_id":"507982f6-6fad-49c3-93fc-cf444e17cbaa","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f"},"subtask_type":null,"immutable":true}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-02 20:03:16.60316+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.334579+00', '2027-01-02 20:03:20.516593+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (28, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:13.803039+00', 'succeeded', '{"restarted_as": "64"}', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.505182+00', '2027-01-02 20:03:20.673018+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (61, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["child finished",1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:20.392514+00', 'succeeded', '1', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.869335+00', '2027-01-02 20:03:20.876312+00', 60, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (48, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["overtook the retry"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-02 20:03:16.653728+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:21.012464+00', '2027-01-02 20:03:21.021599+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (68, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":38,"path":"app_0_5_0.tasks.followed","reason":"failed","exception":"builtins.ValueError","traceback":"Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n"}},"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:21.006274+00', 'succeeded', 'null', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:21.022997+00', '2027-01-02 20:03:21.031543+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (78, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["dropped"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-02 20:03:21.677919+00', 'discarded', NULL, 'Job 77 held its key.', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', NULL, '2027-01-02 20:03:25.39461+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (79, 'default', 0, 'app_0_9_0.tasks.endless', 'default', '{"args":["cancelled by force"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "a600e1b8-94d7-49ea-9451-84cfb566d2d6", "attempt": 1, "exception": "django_pgbus.exceptions.JobCancelled", "failed_at": "2027-01-02T20:03:33.112434+00:00", "traceback": "Last seen at (most recent call last):\n  File \"app_0_9_0/tasks.py\", line 13, in endless\nThe job was cancelled by force.", "started_at": "2027-01-02T20:03:25.515045+00:00"}]', NULL, '2027-01-02 20:03:21.702041+00', 'discarded', NULL, '', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', '2027-01-02 20:03:25.515045+00', '2027-01-02 20:03:33.112434+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (118, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery unreported"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"4c3262b7-e8a8-4415-886a-3995ad774edb","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"4c3262b7-e8a8-4415-886a-3995ad774edb","parent_id":null,"argsrepr":"(''celery unreported'',)","kwargsrepr":"{}","origin":"gen25405@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"4c3262b7-e8a8-4415-886a-3995ad774edb","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"3f3065d8-9508-401b-9034-1a66b6f8ffb5"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-02 20:03:33.783536+00', 'discarded', NULL, '', NULL, NULL, '2027-01-02 20:03:33.789713+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (122, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": false}]', '2027-01-02 20:03:33.824479+00', 'discarded', NULL, '', NULL, NULL, '2027-01-02 20:03:33.849937+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (51, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["holds the printer"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:16.665787+00', 'discarded', NULL, '', NULL, NULL, '2027-01-02 20:03:33.896378+00', 50, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (55, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series"],"kwargs":{"restarts":3},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:16.679445+00', 'succeeded', '{"restarted_as": "70"}', '', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.847+00', '2026-12-03 20:03:20.871033+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (132, 'default', 0, 'app_0_9_0.tasks.quote', 'default', '{"options":{"expires":1.0},"args":["quote 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "quote", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-02 20:03:34.055608+00', 'discarded', NULL, 'expired', NULL, NULL, '2027-01-02 20:03:35.172296+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_batch_counts VALUES (1, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (2, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (3, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (4, 21, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (5, 43, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (7, 6, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (8, 6, 0, 0, 1);
INSERT INTO public.pgbus_batch_counts VALUES (9, 60, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (10, 60, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (11, 65, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (12, 60, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (13, 100, 1, 0, 0);
INSERT INTO public.pgbus_batches VALUES (6, 'import', '{"file":7}', '{"on_finish": {"task": "upgrade_app.tasks.batch_finished", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-02 20:03:12.749977+00', NULL);
INSERT INTO public.pgbus_batches VALUES (21, 'export', '{"file":8}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-02 20:03:13.781049+00', NULL);
INSERT INTO public.pgbus_batches VALUES (43, '', '{}', '{}', 'index-7', 0, 0, 0, '2027-01-02 20:03:16.631729+00', NULL);
INSERT INTO public.pgbus_batches VALUES (60, 'Children of job 13', '{}', '{}', '', 0, 0, 0, '2027-01-02 20:03:20.376709+00', NULL);
INSERT INTO public.pgbus_batches VALUES (65, 'Children of job 27', '{}', '{}', '', 0, 0, 0, '2027-01-02 20:03:20.616263+00', NULL);
INSERT INTO public.pgbus_batches VALUES (100, 'hooks', '{"file":9}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2027-01-02 20:03:33.51557+00', NULL);
INSERT INTO public.pgbus_batches VALUES (50, '', '{}', '{}', 'printer', 1, 0, 1, '2027-01-02 20:03:16.662984+00', '2027-01-02 20:03:33.907513+00');
INSERT INTO public.pgbus_blocked_executions VALUES (18, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-02 20:03:13.767712+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-02 20:03:13.767712+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (19, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2027-01-02 20:03:13.771343+00', 'rate', 'carrier', NULL, NULL, false, '2027-01-02 20:03:13.771343+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (30, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-02 20:03:13.814678+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-02 20:03:13.814678+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (31, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-02 20:03:13.820574+00', 'semaphore', 'account', 'account', NULL, false, '2027-01-02 20:03:13.820574+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (46, 'default', 0, 'app_0_6_0.tasks.reindex', 'default', '{"args":["save 2"],"kwargs":{"product":7},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "index-7", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 2}}', '2027-01-02 20:03:16.643636+00', 'key', 'index-7', NULL, NULL, false, '2027-01-02 20:03:20.353431+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (53, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["behind the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-02 20:03:16.67393+00', 'key', 'printer', NULL, NULL, false, '2027-01-02 20:03:20.668354+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (32, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["opened the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 3, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}, "parked_in_outage": true}]', '2027-01-02 20:03:13.826103+00', 'breaker', 'service', NULL, '2027-01-02 20:04:20.753408+00', false, '2027-01-02 20:03:21.14447+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (34, 'default', 0, 'app_0_4_0.tasks.added', 'default', '{"args":["awaiting its code"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, NULL, '2027-01-02 20:03:16.587769+00', 'feature', 'default: task=app_0_4_0.tasks.added=', NULL, NULL, false, '2027-01-02 20:03:25.306048+00', NULL, NULL, NULL, 1798923805.21448, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (87, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:33.364414+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-02 20:03:33.364414+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (88, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:33.382143+00', 'semaphore', 'printer', 'printer', NULL, false, '2027-01-02 20:03:33.382143+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (104, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["resumed key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "resumed key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:33.596546+00', 'semaphore', 'resumed key', 'resumed key', NULL, false, '2027-01-02 20:03:33.596546+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (105, 'default', 0, 'app_0_3_0.tasks.overridden', 'default', '{"args":["paused key"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "paused key", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:33.607837+00', 'semaphore', 'paused key', 'paused key', NULL, false, '2027-01-02 20:03:33.607837+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (114, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replacement"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-02 20:03:33.698846+00', 'key', 'pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', NULL, NULL, false, '2027-01-02 20:03:33.698846+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (115, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["lost its slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:33.715022+00', 'semaphore', 'released', 'released', '2027-01-02 20:03:35.742162+00', false, '2027-01-02 20:03:33.742162+00', NULL, NULL, NULL, NULL, true);
INSERT INTO public.pgbus_blocked_executions VALUES (126, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will overtake"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-02 20:03:33.883075+00', 'semaphore', 'payments', 'payments', NULL, false, '2027-01-02 20:03:33.883075+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (129, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:33.933948+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-02 20:03:33.933948+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (130, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:33.940673+00', 'semaphore', 'feeds', 'feeds', NULL, false, '2027-01-02 20:03:33.940673+00', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_breakers VALUES ('service', '', 1, '2027-01-02 20:03:20.74436+00', 1, '2027-01-02 20:04:20.759995+00', false, 32, NULL, NULL, NULL, 300, '{"job": 32, "task": "app_0_3_0.tasks.behind_breaker", "queue": "default", "exception": "django_pgbus.exceptions.TryLater"}');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 36, NULL, '2027-01-09 21:03:16.631486+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:1352d5db-2f50-46d0-aee7-e9e3d2cd1487', 36, NULL, '2027-01-09 21:03:16.631486+00');
INSERT INTO public.pgbus_celery_ids VALUES ('62b83134-1b63-4633-bd84-602ac5369348', 36, 1, '2027-01-09 21:03:16.631486+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:last-id', 63, NULL, '2027-01-09 21:03:20+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:1352d5db-2f50-46d0-aee7-e9e3d2cd1487', 63, NULL, '2027-01-09 21:03:20+00');
INSERT INTO public.pgbus_celery_ids VALUES ('507982f6-6fad-49c3-93fc-cf444e17cbaa', 63, NULL, '2027-01-09 21:03:20+00');
INSERT INTO public.pgbus_celery_ids VALUES ('a289a744-ee42-4d57-b006-5cb7163f8612', 33, -1, '2027-01-09 21:03:13.325035+00');
INSERT INTO public.pgbus_celery_ids VALUES ('576fa391-2371-4cea-bd86-ced73cdc7188', 76, -1, '2027-01-09 21:03:21.475232+00');
INSERT INTO public.pgbus_celery_ids VALUES ('892e0f46-a79e-4ffe-bfc8-86f43dba2bb2', 108, NULL, '2027-01-09 21:03:33.698118+00');
INSERT INTO public.pgbus_celery_ids VALUES ('c297d3f8-7ece-44fc-82c6-f19522c17bcd', 109, NULL, '2027-01-09 21:03:33.642281+00');
INSERT INTO public.pgbus_celery_ids VALUES ('known-id', 110, NULL, '2027-01-09 21:03:33.110362+00');
INSERT INTO public.pgbus_celery_ids VALUES ('pgbus:canvas:8848de3e-882d-4ca6-b671-28b4ede3e688', 111, NULL, '2027-01-09 21:03:33.809714+00');
INSERT INTO public.pgbus_celery_ids VALUES ('f784c149-923e-4c07-83b4-70914feb96f2', 111, NULL, '2027-01-09 21:03:33.809714+00');
INSERT INTO public.pgbus_celery_ids VALUES ('revoked-id', 0, NULL, '2027-01-09 23:03:33.665296+00');
INSERT INTO public.pgbus_celery_ids VALUES ('4c3262b7-e8a8-4415-886a-3995ad774edb', 118, NULL, '2027-01-09 21:03:33.219261+00');
INSERT INTO public.pgbus_celery_ids VALUES ('4c3262b7-e8a8-4415-886a-3995ad774edb', 0, NULL, '2027-01-09 23:03:33.809737+00');
INSERT INTO public.pgbus_compensations VALUES (24, 'release', 'upgrade_app.tasks.echo', 'default', 0, 'default', '{"args":["compensation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'nap', NULL, true);
INSERT INTO public.pgbus_concurrent_waits VALUES (25, 1, 'paid', 'concurrent waits', true);
INSERT INTO public.pgbus_dead_letters VALUES (2, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:19.924099+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:19.786264+00:00"}]', NULL, '2027-01-02 20:03:12.738451+00', 'exhausted', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.786264+00', '2027-01-02 20:03:20.082369+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (3, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["redriven"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:19.950413+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:19.796761+00:00"}]', NULL, '2027-01-02 20:03:12.741577+00', 'exhausted', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.796761+00', '2027-01-02 20:03:20.082369+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (8, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["member dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:19.978276+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:19.969252+00:00"}]', NULL, '2027-01-02 20:03:12.904884+00', 'exhausted', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:19.969252+00', '2027-01-02 20:03:20.082369+00', 6, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (29, 'default', 0, 'app_0_3_0.tasks.ordered', 'default', '{"args":["ordered 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:20.579779+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_3_0/tasks.py\", line 62, in ordered\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:20.5265+00:00"}]', '[["ordered"], {"limit": {"key": "account", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}]', '2027-01-02 20:03:13.806255+00', 'exhausted', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.5265+00', '2027-01-02 20:03:20.986305+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (38, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["followed before"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:20.562672+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 18, in followed\n    raise ValueError(name)\nValueError: followed before\n", "started_at": "2027-01-02T20:03:20.542111+00:00"}]', '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-02 20:03:16.616249+00', 'exhausted', 'b82f5892-7e36-4830-bafd-c08a80e07a95', '2027-01-02 20:03:20.542111+00', '2027-01-02 20:03:20.986305+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (76, 'celery', 0, 'app_0_5_0.tasks.failing', 'default', '{"args":["backed up"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_5_0.tasks.failing","id":"576fa391-2371-4cea-bd86-ced73cdc7188","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"576fa391-2371-4cea-bd86-ced73cdc7188","parent_id":null,"argsrepr":"[''backed up'']","kwargsrepr":"{}","origin":"gen25405@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"576fa391-2371-4cea-bd86-ced73cdc7188","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"f6c6d928-820e-430f-b69e-f6595a80b46d"},"embed":{"callbacks":null,"errbacks":[{"task":"app_0_5_0.tasks.errback","args":[],"kwargs":{},"options":{},"subtask_type":null,"immutable":false}],"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "a600e1b8-94d7-49ea-9451-84cfb566d2d6", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:25.77523+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 102, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 258, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 61, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_5_0/tasks.py\", line 43, in failing\n    raise ValueError(name)\nValueError: backed up\n", "started_at": "2027-01-02T20:03:25.608088+00:00"}]', '[["celery", "unbound-rules"], {}]', '2027-01-02 20:03:21.669857+00', 'gave_up', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', '2027-01-02 20:03:25.608088+00', '2027-01-02 20:03:25.804755+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (103, 'default', 0, 'django_pgbus.brokers.inbox.redrive.receive_again', 'default', '{"args":[],"kwargs":{"inbox":"default","message_id":"message-refused","subject":"pgbus.shop.>","masked_body":"{\"task\": \"upgrade_app.tasks.tried_once\", \"args\": [\"message refused\"]}","headers":{}}}', 0, 1, '[{"attempt": 1, "exception": "django_pgbus.exceptions.MessageRefused", "failed_at": "2027-01-02T20:03:33.572492+00:00", "traceback": "django_pgbus.exceptions.MessageRefused: The task upgrade_app.tasks.tried_once is not listed in PGBUS[''INBOXES''][''default''][''TASKS'']. To accept the message, add the task there and retry the dead letter.", "started_at": "2027-01-02T20:03:33.572492+00:00"}]', NULL, '2027-01-02 20:03:33.572492+00', 'gave_up', NULL, NULL, '2027-01-02 20:03:33.572492+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (9, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:12.908395+00', '2027-01-02 20:08:12.90693+00', 'scheduled', 6, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (44, 'default', 0, 'app_0_6_0.tasks.await_replacement', 'default', '{"args":["holds the index"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:16.634804+00', '2027-01-02 20:08:16.633863+00', 'scheduled', 43, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (5, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:12.747231+00', '2027-01-02 20:04:19.94685+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (4, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:19.847241+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:19.753441+00:00"}]', NULL, '2027-01-02 20:03:12.744477+00', '2027-01-02 20:04:19.961926+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (22, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["member retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:20.044201+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:20.032197+00:00"}]', NULL, '2027-01-02 20:03:13.782128+00', '2027-01-02 20:04:20.286918+00', 'retry', 21, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (11, 'default', 0, 'app_0_2_0.tasks.sleeping', 'default', '{"args":["sleeping"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:13.630594+00', '2027-01-02 20:04:20.388613+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (33, 'celery', 0, 'app_0_3_0.celery_app.retried', 'default', '{"options":{"max_attempts":4},"args":["celery retry"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.retried","id":"a289a744-ee42-4d57-b006-5cb7163f8612","shadow":null,"eta":"2027-01-02T20:04:20.217154+00:00","expires":null,"group":null,"group_index":null,"retries":1,"timelimit":[null,null],"root_id":"a289a744-ee42-4d57-b006-5cb7163f8612","parent_id":"a289a744-ee42-4d57-b006-5cb7163f8612","argsrepr":"(''celery retry'',)","kwargsrepr":"{}","origin":"gen25405@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"a289a744-ee42-4d57-b006-5cb7163f8612","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","origin":"gen25405@host","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"ee4f38ac-86b0-460e-bea3-d82225db11ef"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "celery.exceptions.Retry", "failed_at": "2027-01-02T20:03:20.309344+00:00", "traceback": "Traceback (most recent call last):\n  File \"site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ~~~^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/errbacks.py\", line 102, in <lambda>\n    lambda self, /, *args, **kwargs: around(self, partial(method, self), *args, **kwargs)\n                                     ~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 258, in _call_in_run\n    return ending.call(task, partial(function, *args, **kwargs)) if ending else function(*args, **kwargs)\n           ~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/contrib/celery/ending.py\", line 61, in call\n    value = function()\n  File \"site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ~~~~~~~~^^^^^^^^^^^^^^^^^\n  File \"app_0_3_0/celery_app.py\", line 23, in retried\n    raise self.retry(countdown=60)\n          ~~~~~~~~~~^^^^^^^^^^^^^^\n  File \"site-packages/celery/app/task.py\", line 963, in retry\n    raise ret\ncelery.exceptions.Retry: Retry in 60s\n", "started_at": "2027-01-02T20:03:19.95337+00:00", "max_attempts": 4}]', '[["celery", "unbound-rules"], {}]', '2027-01-02 20:03:13.977842+00', '2027-01-02 20:04:20.348249+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (12, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["receiving"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:13.633614+00', '2058-09-10 21:50:00.591002+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (13, 'default', 0, 'app_0_2_0.tasks.gathering', 'default', '{"args":["gathering"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:13.636015+00', '2027-01-02 21:03:20.591002+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (24, 'default', 0, 'app_0_3_0.tasks.compensated', 'default', '{"args":["compensated"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:13.79369+00', '2058-09-10 21:50:00.591002+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (35, 'default', 0, 'app_0_4_0.tasks.logged', 'default', '{"args":["logged"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:20.608617+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_4_0/tasks.py\", line 17, in logged\n    fail_before_upgrade()\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:20.530825+00:00"}]', NULL, '2027-01-02 20:03:16.591666+00', '2027-01-02 20:04:20.929595+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (84, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.333104+00', '2027-01-02 20:08:33.332064+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (85, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["not due"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.344575+00', '2027-02-01 20:03:33.343402+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (92, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced"],"kwargs":{"revision":2},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.455454+00', '2027-01-02 20:04:33.455454+00', 'debounced', NULL, NULL, NULL, '38b4a64fe8c39ce4796afedfcc53fa6670caf199f0b4d12e5d7b68251f024bfd', '2027-01-02 20:03:33.446141+00');
INSERT INTO public.pgbus_delayed VALUES (94, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced again"],"kwargs":{"revision":1},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.459497+00', '2027-01-02 20:04:33.459497+00', 'debounced', NULL, NULL, NULL, '0672860c3a8042eeba12c1c0056076896ca2b7423ff6c4cbd3af3100b79c4133', NULL);
INSERT INTO public.pgbus_delayed VALUES (63, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["canvas middle"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"507982f6-6fad-49c3-93fc-cf444e17cbaa","shadow":null,"eta":"2027-01-02T20:08:20.445030+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"62b83134-1b63-4633-bd84-602ac5369348","parent_id":"62b83134-1b63-4633-bd84-602ac5369348","argsrepr":"[''canvas middle'']","kwargsrepr":"{}","origin":"gen25532@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"507982f6-6fad-49c3-93fc-cf444e17cbaa","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"ae715ca6-716b-41d0-90d0-b190bb0ea1b3"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"celery.group","args":[],"kwargs":{"tasks":[{"task":"app_0_3_0.celery_app.note","args":["canvas member 1"],"kwargs":{},"options":{"task_id":"6af2666c-0eac-4c12-8daf-a7b6ce3a3b3c","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","group_index":0},"subtask_type":null,"immutable":true},{"task":"app_0_3_0.celery_app.note","args":["canvas member 2"],"kwargs":{},"options":{"task_id":"last-id","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","group_index":1},"subtask_type":null,"immutable":true}]},"options":{"task_id":"1352d5db-2f50-46d0-aee7-e9e3d2cd1487","root_id":null,"parent_id":null},"subtask_type":"group","immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-02 20:03:20.508281+00', '2027-01-02 20:08:20.44503+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (47, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["retries without a slot"],"kwargs":{"fails":"before"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:20.781577+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 41, in charge\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:20.726056+00:00"}]', '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-02 20:03:16.647269+00', '2027-01-02 20:08:20.929595+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (26, 'default', 0, 'app_0_3_0.tasks.retried_step', 'default', '{"args":["retried step"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:13.798429+00', '2027-01-02 20:04:20.980507+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (15, 'default', 0, 'app_0_2_0.tasks.second_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:20.879147+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_2_0/tasks.py\", line 65, in second_link\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:20.864828+00:00"}]', NULL, '2027-01-02 20:03:20.217272+00', '2027-01-02 20:04:21.072193+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (37, 'default', 0, 'app_0_5_0.tasks.backfill', 'default', '{"args":["backfill"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:20.907697+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_5_0/tasks.py\", line 28, in backfill\n    return workflows.each(\"rows\", Row.objects.all(), fill, size=2)\n           ~~~~~~~~~~~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/looping.py\", line 47, in each\n    loop.advance(step(step_name, work, atomic=atomic))\n                 ~~~~^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"django_pgbus/workflows/run.py\", line 591, in wrapper\n    value = function(*args, **kwargs)\n  File \"django_pgbus/workflows/steps.py\", line 80, in step\n    stored = _run_atomic(run, name, func) if atomic else _store(run, name, func())\n                                                                           ~~~~^^\n  File \"django_pgbus/workflows/looping.py\", line 129, in _run_chunk\n    result = self.func(rows)\n  File \"app_0_5_0/tasks.py\", line 26, in fill\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:20.539374+00:00"}]', NULL, '2027-01-02 20:03:16.613765+00', '2027-01-02 20:04:21.072193+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (49, 'default', 0, 'app_0_6_0.tasks.logs_privately', 'default', '{"args":["logged privately"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "b82f5892-7e36-4830-bafd-c08a80e07a95", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2027-01-02T20:03:20.766434+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_6_0/tasks.py\", line 59, in logs_privately\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2027-01-02T20:03:20.746401+00:00"}]', NULL, '2027-01-02 20:03:16.659723+00', '2027-01-02 20:04:21.072193+00', 'retry', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (25, 'default', 0, 'app_0_3_0.tasks.concurrent_waits', 'default', '{"args":["concurrent waits"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:13.796113+00', '2027-01-02 20:04:20.962867+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (27, 'default', 0, 'app_0_3_0.tasks.impatient', 'default', '{"args":["impatient"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:13.800783+00', '2027-01-02 20:04:21.044063+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (41, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in north"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:16.627423+00', '2058-09-10 21:50:01.075502+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (42, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["waits in south"],"kwargs":{"key":"late"},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"south","django_tenants":"south"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:16.629529+00', '2058-09-10 21:50:01.075502+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (62, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["child snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:20.411636+00', '2027-01-02 20:04:21.075502+00', 'snoozed', 60, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (64, 'default', 0, 'app_0_3_0.tasks.series', 'default', '{"args":["series",2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:20.906474+00', '2027-02-01 20:03:21.075458+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (66, 'default', 0, 'app_0_3_0.tasks.waits_forever', 'default', '{"args":[],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:20.646197+00', '2058-09-10 21:50:01.075502+00', 'snoozed', 65, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (70, 'default', 0, 'app_0_7_0.tasks.poll', 'default', '{"args":["first of a series",0],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:21.129552+00', '2027-02-01 20:03:21.199366+00', 'snoozed', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (81, 'celery', 100, 'django_pgbus.contrib.celery.running.call_errback', 'default', '{"options":{"sensitive":["packed"],"timeout":null,"max_attempts":5},"args": ["app_0_5_0.tasks.errback", ["W1tbInJlcXVlc3QiLCB7ImxhbmciOiAicHkiLCAidGFzayI6ICJhcHBfMF81XzAudGFza3MuZmFpbGluZyIsICJpZCI6ICI1NzZmYTM5MS0yMzcxLTRjZWEtYmQ4Ni1jZWQ3M2NkYzcxODgiLCAic2hhZG93IjogbnVsbCwgImV0YSI6IG51bGwsICJleHBpcmVzIjogbnVsbCwgImdyb3VwIjogbnVsbCwgImdyb3VwX2luZGV4IjogbnVsbCwgInJldHJpZXMiOiAwLCAidGltZWxpbWl0IjogW251bGwsIG51bGxdLCAicm9vdF9pZCI6ICI1NzZmYTM5MS0yMzcxLTRjZWEtYmQ4Ni1jZWQ3M2NkYzcxODgiLCAicGFyZW50X2lkIjogbnVsbCwgImFyZ3NyZXByIjogIlsnYmFja2VkIHVwJ10iLCAia3dhcmdzcmVwciI6ICJ7fSIsICJvcmlnaW4iOiAiZ2VuMjU0MDVAdm0iLCAiaWdub3JlX3Jlc3VsdCI6IGZhbHNlLCAicmVwbGFjZWRfdGFza19uZXN0aW5nIjogMCwgInN0YW1wZWRfaGVhZGVycyI6IG51bGwsICJzdGFtcHMiOiB7fSwgInByb3BlcnRpZXMiOiB7ImNvcnJlbGF0aW9uX2lkIjogIjU3NmZhMzkxLTIzNzEtNGNlYS1iZDg2LWNlZDczY2RjNzE4OCIsICJyZXBseV90byI6ICIzOGMxYTkxNC1jMzU4LTNlOWUtYjQyZC0zZjhlNTk4OTUxM2YiLCAiZGVsaXZlcnlfbW9kZSI6IDIsICJkZWxpdmVyeV9pbmZvIjogeyJleGNoYW5nZSI6ICIiLCAicm91dGluZ19rZXkiOiAiY2VsZXJ5In0sICJwcmlvcml0eSI6IDAsICJib2R5X2VuY29kaW5nIjogbnVsbCwgImRlbGl2ZXJ5X3RhZyI6ICJmNmM2ZDkyOC04MjBlLTQzMGYtYjY5ZS1mNjU5NWE4MGI0NmQifSwgInJlcGx5X3RvIjogIjM4YzFhOTE0LWMzNTgtM2U5ZS1iNDJkLTNmOGU1OTg5NTEzZiIsICJjb3JyZWxhdGlvbl9pZCI6ICI1NzZmYTM5MS0yMzcxLTRjZWEtYmQ4Ni1jZWQ3M2NkYzcxODgiLCAiaG9zdG5hbWUiOiAiY2VsZXJ5QG9sZCIsICJkZWxpdmVyeV9pbmZvIjogeyJleGNoYW5nZSI6ICIiLCAicm91dGluZ19rZXkiOiAiY2VsZXJ5IiwgInByaW9yaXR5IjogMCwgInJlZGVsaXZlcmVkIjogZmFsc2V9LCAiYXJncyI6IFsiYmFja2VkIHVwIl0sICJrd2FyZ3MiOiB7fSwgImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IFt7InRhc2siOiAiYXBwXzBfNV8wLnRhc2tzLmVycmJhY2siLCAiYXJncyI6IFtdLCAia3dhcmdzIjoge30sICJvcHRpb25zIjoge30sICJzdWJ0YXNrX3R5cGUiOiBudWxsLCAiaW1tdXRhYmxlIjogZmFsc2V9XSwgImNoYWluIjogbnVsbCwgImNob3JkIjogbnVsbCwgImlzX2VhZ2VyIjogZmFsc2UsICJjYWxsZWRfZGlyZWN0bHkiOiBmYWxzZSwgInRpbWVfbGltaXQiOiBudWxsLCAic29mdF90aW1lX2xpbWl0IjogbnVsbCwgImhlYWRlcnMiOiBudWxsfV0sIFsiZXJyb3IiLCB7ImV4Y190eXBlIjogIlZhbHVlRXJyb3IiLCAiZXhjX21lc3NhZ2UiOiBbImJhY2tlZCB1cCJdLCAiZXhjX21vZHVsZSI6ICJidWlsdGlucyJ9XSwgWyJ2YWx1ZSIsICJUcmFjZWJhY2sgKG1vc3QgcmVjZW50IGNhbGwgbGFzdCk6XG4gIEZpbGUgXCIvd29yay9tYWluLy52ZW52LWNpLTMuMTQvbGliL3B5dGhvbjMuMTQvc2l0ZS1wYWNrYWdlcy9jZWxlcnkvYXBwL3RyYWNlLnB5XCIsIGxpbmUgNTY0LCBpbiB0cmFjZV90YXNrXG4gICAgUiA9IHJldHZhbCA9IGZ1bigqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgICAgICAgIH5+fl5eXl5eXl5eXl5eXl5eXl5eXG4gIEZpbGUgXCIvdG1wL2JlbmNoL2RqYW5nb19wZ2J1cy9jb250cmliL2NlbGVyeS9lcnJiYWNrcy5weVwiLCBsaW5lIDEwMiwgaW4gPGxhbWJkYT5cbiAgICBsYW1iZGEgc2VsZiwgLywgKmFyZ3MsICoqa3dhcmdzOiBhcm91bmQoc2VsZiwgcGFydGlhbChtZXRob2QsIHNlbGYpLCAqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgfn5+fn5+Xl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXlxuICBGaWxlIFwiL3RtcC9iZW5jaC9kamFuZ29fcGdidXMvY29udHJpYi9jZWxlcnkvZW5kaW5nLnB5XCIsIGxpbmUgMjU4LCBpbiBfY2FsbF9pbl9ydW5cbiAgICByZXR1cm4gZW5kaW5nLmNhbGwodGFzaywgcGFydGlhbChmdW5jdGlvbiwgKmFyZ3MsICoqa3dhcmdzKSkgaWYgZW5kaW5nIGVsc2UgZnVuY3Rpb24oKmFyZ3MsICoqa3dhcmdzKVxuICAgICAgICAgICB+fn5+fn5+fn5+fl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXl5eXlxuICBGaWxlIFwiL3RtcC9iZW5jaC9kamFuZ29fcGdidXMvY29udHJpYi9jZWxlcnkvZW5kaW5nLnB5XCIsIGxpbmUgNjEsIGluIGNhbGxcbiAgICB2YWx1ZSA9IGZ1bmN0aW9uKClcbiAgRmlsZSBcIi93b3JrL21haW4vLnZlbnYtY2ktMy4xNC9saWIvcHl0aG9uMy4xNC9zaXRlLXBhY2thZ2VzL2NlbGVyeS9hcHAvdHJhY2UucHlcIiwgbGluZSA4ODMsIGluIF9fcHJvdGVjdGVkX2NhbGxfX1xuICAgIHJldHVybiBzZWxmLnJ1bigqYXJncywgKiprd2FyZ3MpXG4gICAgICAgICAgIH5+fn5+fn5+Xl5eXl5eXl5eXl5eXl5eXl5cbiAgRmlsZSBcIi93b3JrL21haW4vdGVzdHMvY29tcGF0aWJpbGl0eS9wcm9qZWN0L2FwcF8wXzVfMC90YXNrcy5weVwiLCBsaW5lIDQzLCBpbiBmYWlsaW5nXG4gICAgcmFpc2UgVmFsdWVFcnJvcihuYW1lKVxuVmFsdWVFcnJvcjogYmFja2VkIHVwXG4iXV0sIHt9XQ==", "application/json", "utf-8"]], "kwargs": {},"context":{"language": "en-us", "timezone": "America/Chicago"}}', 0, 0, NULL, '[["celery-errbacks"], {}]', '2027-01-02 20:03:25.784947+00', '2027-01-02 20:03:37.914576+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (108, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery countdown"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"892e0f46-a79e-4ffe-bfc8-86f43dba2bb2","shadow":null,"eta":"2027-01-02T20:08:33.634606+00:00","expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"892e0f46-a79e-4ffe-bfc8-86f43dba2bb2","parent_id":null,"argsrepr":"[''celery countdown'']","kwargsrepr":"{}","origin":"gen25405@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"892e0f46-a79e-4ffe-bfc8-86f43dba2bb2","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"a0535c94-2843-4e6f-9cc2-726980047af2"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-02 20:03:33.637739+00', '2027-01-02 20:08:33.634606+00', 'scheduled', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_election VALUES ('dispatcher', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', '2027-01-02 20:03:39.008092+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-handled', '2027-01-02 20:03:13.788994+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-ready', '2027-01-02 20:03:33.566709+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-refused', '2027-01-02 20:03:33.571379+00');
INSERT INTO public.pgbus_inboxes VALUES ('default', 'fe72fa37-f134-467c-8fe2-7032cd9f429d', '2027-01-02 20:03:25.413136+00', '2027-01-02 20:03:25.40713+00', NULL, '', NULL, 0, 0, 0, 0, 0, NULL, '{"bytes": 0, "max_age": 604800.0, "pending": 0, "is_ahead": null, "messages": 0, "replicas": 3, "max_bytes": null, "is_waiting": null, "is_volatile": false, "max_payload": 1048576, "discards_old": true, "last_fetched": "", "max_messages": null, "last_sequence": 0, "read_sequence": null, "dropped_unread": 0, "first_sequence": 0, "last_broker_id": "", "unacknowledged": 0, "first_stored_at": null, "duplicate_window": 120.0, "acknowledged_floor": 0, "needs_subscription": false, "max_messages_per_subject": null}');
INSERT INTO public.pgbus_job_logs VALUES (35, 1, 1, '2027-01-02 20:03:20.527Z WARNING app_0_4_0.tasks: Zoë signs in with ********.', 0, '', '2027-01-02 20:03:20.867408+00', '2027-01-02 21:03:20.867408+00');
INSERT INTO public.pgbus_job_logs VALUES (49, 1, 1, '', 0, '[Some lines were not stored, because they went only to a log handler that may redact them (PrivateHandler). Look for them in the project''s own log.]', '2027-01-02 20:03:21.03357+00', '2027-01-02 21:03:21.03357+00');
INSERT INTO public.pgbus_levels VALUES ('default', 0, false, '2027-01-02 20:03:12.735022+00');
INSERT INTO public.pgbus_levels VALUES ('@events', 0, false, '2027-01-02 20:03:12.920947+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 0, false, '2027-01-02 20:03:13.981164+00');
INSERT INTO public.pgbus_levels VALUES ('celery', 100, false, '2027-01-02 20:03:25.828745+00');
INSERT INTO public.pgbus_levels VALUES ('mail', 10, false, '2027-01-02 20:03:33.327707+00');
INSERT INTO public.pgbus_limit_overrides VALUES (1, 'semaphore', 'resumed key', '', 0, NULL, '2027-01-02 20:03:33.592205+00');
INSERT INTO public.pgbus_limit_overrides VALUES (2, 'semaphore', 'paused key', '', 0, NULL, '2027-01-02 20:03:33.60444+00');
INSERT INTO public.pgbus_messages VALUES (71, 'default', 0, 'upgrade_app.tasks.interrupted', 'default', '{"args":["running"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:21.634425+00', 57, false, true, false, '2027-01-02 20:03:38.997267+00', '2027-01-02 20:03:21.634425+00', '2027-01-02 20:03:25.310338+00', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', NULL, NULL, NULL, false, '{"since": "2027-01-02T20:03:33.017362+00:00", "frames": [{"file": "upgrade_app/tasks.py", "line": 34, "function": "interrupted", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1798920205.310338}');
INSERT INTO public.pgbus_messages VALUES (72, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["slot holder"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:21.639296+00', 58, false, true, false, '2027-01-02 20:03:38.997267+00', '2027-01-02 20:03:21.639296+00', '2027-01-02 20:03:25.310338+00', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', NULL, NULL, NULL, false, '{"since": "2027-01-02T20:03:33.017362+00:00", "frames": [{"file": "upgrade_app/tasks.py", "line": 45, "function": "limited", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1798920205.310338}');
INSERT INTO public.pgbus_messages VALUES (73, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":2},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2027-01-02 20:03:21.647873+00', 59, false, true, false, '2027-01-02 20:03:38.997267+00', '2027-01-02 20:03:21.647873+00', '2027-01-02 20:03:25.310338+00', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', NULL, '00000000-0000-0000-0000-000000000002', 'orders.interrupted', false, '{"since": "2027-01-02T20:03:33.017362+00:00", "frames": [{"file": "upgrade_app/handlers.py", "line": 10, "function": "on_order", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1798920205.310338}');
INSERT INTO public.pgbus_messages VALUES (75, 'default', 0, 'app_0_4_0.tasks.replaced', 'default', '{"args":["replaced"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "replaced", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-02 20:03:21.65988+00', 61, false, true, true, '2027-01-02 20:03:38.997267+00', '2027-01-02 20:03:21.65988+00', '2027-01-02 20:03:25.310338+00', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', NULL, NULL, NULL, false, '{"since": "2027-01-02T20:03:33.017362+00:00", "frames": [{"file": "app_0_4_0/tasks.py", "line": 31, "function": "replaced", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1798920205.310338}');
INSERT INTO public.pgbus_messages VALUES (74, 'default', 0, 'app_0_4_0.tasks.in_child', 'default', '{"args":["in a child"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2027-01-02 20:03:21.656083+00', 60, false, true, false, '2027-01-02 20:03:38.997267+00', '2027-01-02 20:03:21.656083+00', '2027-01-02 20:03:25.310338+00', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', NULL, NULL, NULL, false, '{"since": "2027-01-02T20:03:33.017362+00:00", "frames": [], "claimed_at": 1798920205.310338}');
INSERT INTO public.pgbus_messages VALUES (77, 'default', 0, 'app_0_6_0.tasks.refresh', 'default', '{"args":["refreshing"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"unique": {"key": "refresh", "name": "", "strategy": "while_executing", "on_conflict": "discard"}}', '2027-01-02 20:03:21.674183+00', 63, false, true, false, '2027-01-02 20:03:38.997267+00', '2027-01-02 20:03:21.674183+00', '2027-01-02 20:03:25.310338+00', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', NULL, NULL, NULL, false, '{"since": "2027-01-02T20:03:33.017362+00:00", "frames": [{"file": "app_0_6_0/tasks.py", "line": 32, "function": "refresh", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1798920205.310338}');
INSERT INTO public.pgbus_messages VALUES (80, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '[["event-rerun"], {"idempotent": true}]', '2027-01-02 20:03:16.68684+00', 66, false, true, false, '2027-01-02 20:03:38.997267+00', '2027-01-02 20:03:22.228347+00', '2027-01-02 20:03:25.310338+00', 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', NULL, '00000000-0000-0000-0000-000000000385', 'notices.interrupted', false, '{"since": "2027-01-02T20:03:33.017362+00:00", "frames": [{"file": "app_0_9_0/handlers.py", "line": 13, "function": "mail", "in_project": true}, {"file": "upgrade_app/calls.py", "line": 22, "function": "hang_before_upgrade", "in_project": true}, {"file": "threading.py", "line": 670, "function": "wait", "in_project": false}, {"file": "threading.py", "line": 369, "function": "wait", "in_project": false}], "claimed_at": 1798920205.310338}');
INSERT INTO public.pgbus_messages VALUES (82, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["ready"],"kwargs":{"value":["Zoë",1,null]},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.222856+00', 68, false, false, false, NULL, '2027-01-02 20:03:33.222856+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (83, 'mail', 10, 'upgrade_app.tasks.echo', 'default', '{"args":["ready with priority"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.270838+00', 69, false, false, false, NULL, '2027-01-02 20:03:33.270838+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (86, 'default', 0, 'upgrade_app.tasks.unique', 'default', '{"args":["unique"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "unique", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-02 20:03:33.35151+00', 70, false, false, false, NULL, '2027-01-02 20:03:33.35151+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (89, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-02 20:03:33.401217+00', 71, false, false, false, NULL, '2027-01-02 20:03:33.401217+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', false, NULL);
INSERT INTO public.pgbus_messages VALUES (90, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":3},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-02 20:03:33.409035+00', 72, false, false, false, NULL, '2027-01-02 20:03:33.409035+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000003', 'orders.ready', false, NULL);
INSERT INTO public.pgbus_messages VALUES (91, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["sent early"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.440442+00', 73, false, false, false, NULL, '2027-01-02 20:03:33.440442+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (95, 'default', 0, 'app_0_2_0.tasks.secret', 'default', '{"args":["secret"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "hunter2-hunter2", "name": "********", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-02 20:03:33.463791+00', 74, false, false, false, NULL, '2027-01-02 20:03:33.463791+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (96, 'default', 0, 'app_0_2_0.tasks.always_fails', 'default', '{"options":{"max_attempts":1,"timeout":30.0},"args":["one attempt"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.469319+00', 75, false, false, false, NULL, '2027-01-02 20:03:33.469319+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (97, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"options":{"expires":1.0},"args":["expired"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.476283+00', 76, false, false, false, NULL, '2027-01-02 20:03:33.476283+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (98, 'default', 0, 'app_0_2_0.tasks.typed', 'default', '{"args":["typed"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.480342+00', 77, false, false, false, NULL, '2027-01-02 20:03:33.480342+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (99, 'default', 0, 'app_0_2_0.tasks.in_context', 'default', '{"args":["in context"],"kwargs":{},"context":{"language":"de","timezone":"Asia/Tokyo","app_0_2_0.middleware.TenantMiddleware":"acme","django_tenants":"acme"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.510865+00', 78, false, false, false, NULL, '2027-01-02 20:03:33.510865+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (101, 'default', 0, 'django_pgbus.tasks.batching.hooks.hooks_not_completed', 'default', '{"args":[100],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.51681+00', 79, false, false, false, NULL, '2027-01-02 20:03:33.521947+00', NULL, NULL, 100, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (102, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message ready"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.567783+00', 80, false, false, false, NULL, '2027-01-02 20:03:33.567783+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (106, 'default', 0, 'app_0_3_0.tasks.behind_breaker', 'default', '{"args":["behind the breaker"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["breaker"], {"breaker": {"key": "service", "name": "", "after": 5, "at_most": 300.0}}]', '2027-01-02 20:03:33.613982+00', 81, false, false, false, NULL, '2027-01-02 20:03:33.613982+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (107, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"slot":"2027-01-02T20:03:33.628473+00:00","args":["manual run"],"kwargs":{}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.629989+00', 82, false, false, false, NULL, '2027-01-02 20:03:33.629989+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (109, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery compressed"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"c297d3f8-7ece-44fc-82c6-f19522c17bcd","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"c297d3f8-7ece-44fc-82c6-f19522c17bcd","parent_id":null,"argsrepr":"[''celery compressed'']","kwargsrepr":"{}","origin":"gen25405@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{},"compression":"application/x-gzip"},"properties":{"correlation_id":"c297d3f8-7ece-44fc-82c6-f19522c17bcd","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"a9e3b6ab-76c0-476c-9878-0b80abf28f0b"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-02 20:03:33.643616+00', 83, false, false, false, NULL, '2027-01-02 20:03:33.643616+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (110, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery revoked after the upgrade"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"known-id","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"known-id","parent_id":null,"argsrepr":"[''celery revoked after the upgrade'']","kwargsrepr":"{}","origin":"gen25405@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"known-id","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"b71d7d55-53c7-4c21-908a-1e75cc4fda9b"},"embed":{"callbacks":null,"errbacks":null,"chain":null,"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-02 20:03:33.649443+00', 84, false, false, false, NULL, '2027-01-02 20:03:33.649443+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (123, 'default', 0, 'app_0_5_0.tasks.report', 'default', '{"args":["report"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"unique": {"key": "north:report", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-02 20:03:33.827953+00', 94, false, false, false, NULL, '2027-01-02 20:03:33.827953+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (111, 'celery', 0, 'app_0_3_0.celery_app.note', 'default', '{"args":["celery link"],"kwargs":{},"celery":{"content-encoding":"utf-8","content-type":"application/json","headers":{"lang":"py","task":"app_0_3_0.celery_app.note","id":"f784c149-923e-4c07-83b4-70914feb96f2","shadow":null,"eta":null,"expires":null,"group":null,"group_index":null,"retries":0,"timelimit":[null,null],"root_id":"f784c149-923e-4c07-83b4-70914feb96f2","parent_id":null,"argsrepr":"(''celery link'',)","kwargsrepr":"{}","origin":"gen25405@host","ignore_result":false,"replaced_task_nesting":0,"stamped_headers":null,"stamps":{}},"properties":{"correlation_id":"f784c149-923e-4c07-83b4-70914feb96f2","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f","delivery_mode":2,"delivery_info":{"exchange":"","routing_key":"celery"},"priority":0,"body_encoding":null,"delivery_tag":"dd75431e-822a-4584-a2a3-5f39f54b25a5"},"embed":{"callbacks":null,"errbacks":null,"chain":[{"task":"app_0_3_0.celery_app.note","args":["2"],"kwargs":{},"options":{"task_id":"8848de3e-882d-4ca6-b671-28b4ede3e688","reply_to":"38c1a914-c358-3e9e-b42d-3f8e5989513f"},"subtask_type":null,"immutable":false}],"chord":null}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["celery", "unbound-rules"], {}]', '2027-01-02 20:03:33.655595+00', 85, false, false, false, NULL, '2027-01-02 20:03:33.655595+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (116, 'default', 0, 'app_0_4_0.tasks.released', 'default', '{"args":["got the slot"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "released", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:33.723444+00', 87, false, false, false, NULL, '2027-01-02 20:03:33.75782+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (117, '@events', 0, 'invoicing', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.765476+00', 88, false, false, false, NULL, '2027-01-02 20:03:33.765476+00', NULL, NULL, NULL, '01a2d800-1504-7640-bcdc-135de687ebe3', 'invoices.before', false, NULL);
INSERT INTO public.pgbus_messages VALUES (119, 'celery', 100, 'django_pgbus.contrib.celery.running.report_ends', 'default', '{"options":{"sensitive":["*"]},"args":[118, false, "{\"task\" : \"app_0_3_0.celery_app.note\", \"state\" : \"discarded\", \"note\" : \"\", \"delivery\" : 0, \"payload\" : \"{\\\"args\\\":[\\\"celery unreported\\\"],\\\"kwargs\\\":{},\\\"celery\\\":{\\\"content-encoding\\\":\\\"utf-8\\\",\\\"content-type\\\":\\\"application/json\\\",\\\"headers\\\":{\\\"lang\\\":\\\"py\\\",\\\"task\\\":\\\"app_0_3_0.celery_app.note\\\",\\\"id\\\":\\\"4c3262b7-e8a8-4415-886a-3995ad774edb\\\",\\\"shadow\\\":null,\\\"eta\\\":null,\\\"expires\\\":null,\\\"group\\\":null,\\\"group_index\\\":null,\\\"retries\\\":0,\\\"timelimit\\\":[null,null],\\\"root_id\\\":\\\"4c3262b7-e8a8-4415-886a-3995ad774edb\\\",\\\"parent_id\\\":null,\\\"argsrepr\\\":\\\"(''celery unreported'',)\\\",\\\"kwargsrepr\\\":\\\"{}\\\",\\\"origin\\\":\\\"gen25405@host\\\",\\\"ignore_result\\\":false,\\\"replaced_task_nesting\\\":0,\\\"stamped_headers\\\":null,\\\"stamps\\\":{}},\\\"properties\\\":{\\\"correlation_id\\\":\\\"4c3262b7-e8a8-4415-886a-3995ad774edb\\\",\\\"reply_to\\\":\\\"38c1a914-c358-3e9e-b42d-3f8e5989513f\\\",\\\"delivery_mode\\\":2,\\\"delivery_info\\\":{\\\"exchange\\\":\\\"\\\",\\\"routing_key\\\":\\\"celery\\\"},\\\"priority\\\":0,\\\"body_encoding\\\":null,\\\"delivery_tag\\\":\\\"3f3065d8-9508-401b-9034-1a66b6f8ffb5\\\"},\\\"embed\\\":{\\\"callbacks\\\":null,\\\"errbacks\\\":null,\\\"chain\\\":null,\\\"chord\\\":null}},\\\"context\\\":{\\\"language\\\":\\\"en-us\\\",\\\"timezone\\\":\\\"America/Chicago\\\"}}\", \"errors\" : null, \"result\" : null}"],"kwargs":{}}', 0, 0, NULL, '[["celery"], {}]', '2027-01-02 20:03:33.807946+00', 90, false, false, false, NULL, '2027-01-02 20:03:33.807946+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (120, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"args":["will fail"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-02 20:03:33.815366+00', 91, false, false, false, NULL, '2027-01-02 20:03:33.815366+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (121, 'default', 0, 'app_0_5_0.tasks.followed', 'default', '{"options":{"expires":1.0},"args":["will expire"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '[["on-failure"], {"on_failure": {"task": "app_0_5_0.tasks.clean_up", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "options": {}, "constraints": null}, "on_failure_pending": true}]', '2027-01-02 20:03:33.820757+00', 92, false, false, false, NULL, '2027-01-02 20:03:33.820757+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (124, 'default', 0, 'app_0_5_0.tasks.clean_up', 'default', '{"options":{"failure":{"id":122,"path":"app_0_5_0.tasks.followed","reason":"cancelled","exception":"django_pgbus.exceptions.JobCancelled","traceback":"The job was cancelled."}},"args":["was cancelled"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, NULL, '2027-01-02 20:03:33.868991+00', 95, false, false, false, NULL, '2027-01-02 20:03:33.868991+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (125, 'default', 0, 'app_0_6_0.tasks.charge', 'default', '{"args":["will release its slot"],"kwargs":{"fails":"always"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "payments", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block", "on_retry": "release"}}', '2027-01-02 20:03:33.875184+00', 96, false, false, false, NULL, '2027-01-02 20:03:33.875184+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (127, '@events', 0, 'app_0_5_0.handlers.on_member', 'default', '{"payload":null,"headers":{},"external_id":"billing:Zoë-60","context":{"language":"en-us","timezone":"America/Chicago","app_0_2_0.middleware.TenantMiddleware":"north","django_tenants":"north"}}', 0, 0, NULL, '{"idempotent": true}', '2027-01-02 20:03:33.889473+00', 97, false, false, false, NULL, '2027-01-02 20:03:33.889473+00', NULL, NULL, NULL, 'd868ec5a-98c5-5329-a37a-961ae82d0422', 'members.paid', false, NULL);
INSERT INTO public.pgbus_messages VALUES (52, 'default', 0, 'app_0_7_0.tasks.print_label', 'default', '{"args":["has the reservation"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 2, 0, NULL, '{"unique": {"key": "printer", "name": "", "strategy": "while_executing", "on_conflict": "reject"}}', '2027-01-02 20:03:16.670924+00', 98, false, false, false, NULL, '2027-01-02 20:03:33.919005+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (128, 'default', 0, 'app_0_7_0.tasks.build_feed', 'default', '{"args":["feed 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "feed", "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}, "limit": {"key": "feeds", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2027-01-02 20:03:33.926457+00', 99, false, false, false, NULL, '2027-01-02 20:03:33.926457+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (54, 'default', 0, 'app_0_5_0.tasks.receiving', 'default', '{"args":["woken long ago"],"kwargs":{"key":"overdue"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2027-01-02 20:03:16.676799+00', 100, false, false, false, NULL, '2027-01-02 20:03:33.957362+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_messages VALUES (131, '@events', 0, 'mailer', 'default', '{"payload":null,"headers":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '[["event-rerun"], {"idempotent": true}]', '2027-01-02 20:03:16.689964+00', 101, false, false, false, NULL, '2027-01-02 20:03:34.050077+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000386', 'notices.ready', false, NULL);
INSERT INTO public.pgbus_messages VALUES (135, 'default', 0, 'app_0_9_0.tasks.quote', 'default', '{"options":{"expires":300.0},"args":["quote 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "quote", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2027-01-02 20:03:35.181195+00', 103, false, false, false, NULL, '2027-01-02 20:03:35.181195+00', NULL, NULL, NULL, NULL, NULL, false, NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000001', 'upgrade_app.handlers.on_order@public', 10, 1, '2027-01-02 20:03:19.666708+00', '2027-01-02 20:03:19.921557+00', NULL, '2027-01-02 20:03:19.921557+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000032', 'app_0_5_0.handlers.on_member@north', 39, 1, '2027-01-02 20:03:19.666708+00', '2027-01-02 20:03:19.921557+00', NULL, '2027-01-02 20:03:19.921557+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'filer@public', 56, 1, '2027-01-02 20:03:19.579977+00', '2027-01-02 20:03:19.921557+00', NULL, '2027-01-02 20:03:19.921557+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000386', 'filer@public', 58, 1, '2027-01-02 20:03:19.579977+00', '2027-01-02 20:03:19.921557+00', NULL, '2027-01-02 20:03:19.921557+00');
INSERT INTO public.pgbus_processed_events VALUES ('af678f0b-7814-5f24-b6e0-41b71e2dd885', 'app_0_5_0.handlers.on_member@north', 40, 1, '2027-01-02 20:03:19.579977+00', '2027-01-02 20:03:19.921557+00', NULL, '2027-01-02 20:03:19.921557+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'mailer@public', 57, 1, '2027-01-02 20:03:19.579977+00', '2027-01-02 20:03:22.226325+00', NULL, '2027-01-02 20:03:22.226325+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000002', 'upgrade_app.handlers.on_order@public', 73, 1, '2027-01-02 20:03:25.522268+00', '2027-01-02 20:03:33.002224+00', '2027-01-02 20:03:39.002224+00', NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000385', 'mailer#rerun@public', 80, 1, '2027-01-02 20:03:25.522268+00', '2027-01-02 20:03:33.002224+00', '2027-01-02 20:03:39.002224+00', NULL);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000386', 'mailer@public', 59, 1, '2027-01-02 20:03:19.579977+00', '2027-01-02 20:03:34.048402+00', NULL, '2027-01-02 20:03:34.048402+00');
INSERT INTO public.pgbus_progress VALUES (14, 1, 1, 2, 'half', '2027-01-02 20:03:20.167972+00', '2027-01-09 21:03:20.167972+00');
INSERT INTO public.pgbus_progress VALUES (37, 1, 2, 5, 'rows', '2027-01-02 20:03:21.027792+00', '2027-01-09 21:03:21.027792+00');
INSERT INTO public.pgbus_rate_limits VALUES ('carrier', '', 1, 300, 1, '2027-01-02 20:08:21.004849+00', '2027-01-02 20:08:20.804849+00', '[]');
INSERT INTO public.pgbus_releases VALUES ('f834cafd7b1255f7082861c803089d96', '235225e3d68077e82247c41d76c27466', '["app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}}', '2027-01-02 20:03:15.902271+00', '2027-01-02 20:03:15.902271+00', '2027-01-02 20:03:15.902271+00', NULL);
INSERT INTO public.pgbus_releases VALUES ('5eece06818fcfea98e300a29b82779bd', '3a189e322b4391bf079832681884b140', '["app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_4_0.tasks.added": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []]}, "Celery task": {}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []]}}', '2027-01-02 20:03:12.145947+00', '2027-01-02 20:03:16.553541+00', '2027-01-02 20:03:16.553541+00', NULL);
INSERT INTO public.pgbus_releases VALUES ('1c12218824e418ccaffa558919bfd189', '235225e3d68077e82247c41d76c27466', '["app_0_2_0", "app_0_3_0", "app_0_4_0", "app_0_5_0", "app_0_6_0", "app_0_7_0", "app_0_8_0", "app_0_9_0", "django_pgbus", "django_pgbus.contrib.celery", "upgrade_app"]', '{"task": {"app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_retry": "release", "on_conflict": "block"}}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block", "on_dead_letter": "halt"}}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "discard"}}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"unique": {"key": true, "name": "", "strategy": "until_executed", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"debounce": {"key": true}}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"limit": {"to": 1, "key": true, "name": "", "duration": 900.0, "on_conflict": "block"}, "unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": 0}}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"unique": {"key": true, "name": "", "strategy": "while_executing", "on_conflict": "reject"}}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"rate": {"to": 1, "key": true, "per": 300.0, "name": "", "burst": 1}}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"breaker": {"key": true, "name": "", "after": 5, "at_most": 300.0}}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {}, "", []]}, "group": {"payouts/bank": ["app_0_8_0.streams", {"keyed": true, "routes": false, "handler": "app_0_8_0.streams.pay"}, "", []], "changes/audit": ["app_0_4_0.handlers", {"keyed": false, "routes": false, "handler": "app_0_4_0.handlers.on_change"}, "", []], "ledger/totals": ["upgrade_app.streams", {"keyed": false, "routes": false, "handler": "upgrade_app.streams.on_entry"}, "", []], "refunds/cashier": ["app_0_9_0.streams", {"keyed": true, "routes": false, "handler": "app_0_9_0.streams.refund"}, "", []], "transfers/plain": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.plain"}, "", []], "transfers/atomic": ["app_0_7_0.streams", {"keyed": true, "routes": false, "handler": "app_0_7_0.streams.atomic"}, "", []], "pgbus.remote/relay": ["django_pgbus.brokers.remote", {"keyed": false, "routes": false, "handler": "django_pgbus.brokers.remote.relay()"}, "", []]}, "stream": {"pgbus.remote": ["django_pgbus.brokers.remote", {"retention": 604800.0}, "", []]}, "handler": {"filer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.file", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "mailer": ["app_0_9_0.handlers", {"path": "app_0_9_0.handlers.mail", "queue": "@events", "patterns": ["notices.#"], "priority": 0, "idempotent": true}, "", []], "invoicing": ["app_0_4_0.handlers", {"path": "app_0_4_0.handlers.on_invoice", "queue": "@events", "patterns": ["invoices.#"], "priority": 0, "idempotent": false}, "", []], "app_0_5_0.handlers.on_member": ["app_0_5_0.handlers", {"path": "app_0_5_0.handlers.on_member", "queue": "@events", "patterns": ["members.#"], "priority": 0, "idempotent": true}, "", []], "upgrade_app.handlers.on_order": ["upgrade_app.handlers", {"path": "upgrade_app.handlers.on_order", "queue": "@events", "patterns": ["orders.#"], "priority": 0, "idempotent": true}, "", []]}, "schedule": {"app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"task": "app_0_2_0.tasks.leap_day", "timing": "0 0 29 2 * UTC", "is_named": false, "policies": ["latest", 100, "allow"]}, "", []]}, "signature": {"celery.map": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.chain": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord": ["", {"context": false, "parameters": [["header", 1, true], ["body", 1, true], ["partial_args", 1, false], ["interval", 1, false], ["countdown", 1, false], ["max_retries", 1, false], ["eager", 1, false], ["kwargs", 4, true]]}, "", []], "celery.group": ["", {"context": false, "parameters": [["tasks", 1, true], ["result", 1, true], ["group_id", 1, true], ["partial_args", 1, true], ["add_to_parent", 1, false]]}, "", []], "celery.chunks": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true], ["n", 1, true]]}, "", []], "celery.starmap": ["", {"context": false, "parameters": [["task", 1, true], ["it", 1, true]]}, "", []], "celery.accumulate": ["", {"context": false, "parameters": [["args", 2, true], ["kwargs", 4, true]]}, "", []], "celery.chord_unlock": ["", {"context": false, "parameters": [["group_id", 1, true], ["callback", 1, true], ["interval", 1, false], ["max_retries", 1, false], ["result", 1, false], ["Result", 1, false], ["GroupResult", 1, false], ["result_from_tuple", 1, false], ["kwargs", 4, true]]}, "", []], "app_0_7_0.tasks.poll": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true], ["restarts", 1, true]]}, "", []], "app_0_2_0.tasks.typed": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, true]]}, "", []], "app_0_9_0.tasks.quote": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.secret": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_3_0.tasks.series": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true], ["month", 1, false]]}, "", []], "app_0_4_0.tasks.logged": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true], ["token", 1, true]]}, "", []], "app_0_5_0.tasks.report": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.charge": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["fails", 1, false]]}, "", []], "celery.backend_cleanup": ["", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.echo": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true], ["value", 1, false]]}, "", []], "app_0_3_0.tasks.ordered": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.errback": ["", {"context": false, "parameters": [["request", 1, true], ["error", 1, true], ["traceback", 1, true]]}, "", []], "app_0_5_0.tasks.failing": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.refresh": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.reindex": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true], ["product", 1, true]]}, "", []], "app_0_9_0.tasks.endless": ["app_0_9_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.leap_day": ["app_0_2_0.tasks", {"context": false, "parameters": []}, "", []], "app_0_2_0.tasks.sleeping": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.in_child": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.released": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_4_0.tasks.replaced": ["app_0_4_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.backfill": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.clean_up": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.followed": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.unique": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.debounced": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true], ["revision", 1, true]]}, "", []], "app_0_2_0.tasks.gathering": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.last_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true], ["unit", 1, true]]}, "", []], "app_0_2_0.tasks.receiving": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.note": ["", {"context": false, "parameters": [["words", 2, true]]}, "", []], "app_0_3_0.tasks.impatient": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_5_0.tasks.receiving": ["app_0_5_0.tasks", {"context": false, "parameters": [["name", 1, true], ["key", 1, true]]}, "", []], "upgrade_app.tasks.limited": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.retried": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.snoozed": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.first_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_2_0.tasks.in_context": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.on_failure": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_2_0.tasks.on_success": ["app_0_2_0.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_3_0.celery_app.holds": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.overridden": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.build_feed": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.second_link": ["app_0_2_0.tasks", {"context": false, "parameters": [["number", 1, true]]}, "", []], "app_0_3_0.tasks.compensated": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_7_0.tasks.print_label": ["app_0_7_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.always_fails": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_2_0.tasks.rate_limited": ["app_0_2_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.retried": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.retried_step": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.tried_once": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.waits_forever": ["app_0_3_0.tasks", {"context": false, "parameters": []}, "", []], "upgrade_app.tasks.interrupted": ["upgrade_app.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.behind_breaker": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_6_0.tasks.logs_privately": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.celery_app.holds_late": ["", {"context": false, "parameters": [["name", 1, true]]}, "", []], "app_0_3_0.tasks.concurrent_waits": ["app_0_3_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "upgrade_app.tasks.batch_finished": ["upgrade_app.tasks", {"context": false, "parameters": [["batch", 1, true]]}, "", []], "app_0_6_0.tasks.await_replacement": ["app_0_6_0.tasks", {"context": false, "parameters": [["name", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.report_ends": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["id", 1, true], ["terminated", 1, true], ["copied", 1, true]]}, "", []], "django_pgbus.contrib.celery.running.call_errback": ["django_pgbus.contrib.celery.running", {"context": false, "parameters": [["name", 1, true], ["packed", 1, true]]}, "", []]}, "Celery task": {"celery.map": ["", {}, "", []], "celery.chain": ["", {}, "", []], "celery.chord": ["", {}, "", []], "celery.group": ["", {}, "", []], "celery.chunks": ["", {}, "", []], "celery.starmap": ["", {}, "", []], "celery.accumulate": ["", {}, "", []], "celery.chord_unlock": ["", {}, "", []], "celery.backend_cleanup": ["", {}, "", []], "app_0_5_0.tasks.errback": ["", {}, "", []], "app_0_5_0.tasks.failing": ["", {}, "", []], "app_0_3_0.celery_app.note": ["", {}, "", []], "app_0_3_0.celery_app.holds": ["", {}, "", []], "app_0_3_0.celery_app.retried": ["", {}, "", []], "app_0_3_0.celery_app.holds_late": ["", {}, "", []]}, "task module": {"app_0_2_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_3_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_4_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_5_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_6_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_7_0.tasks": ["", {"queues": ["default"]}, "", []], "app_0_9_0.tasks": ["", {"queues": ["default"]}, "", []], "upgrade_app.tasks": ["", {"queues": ["default"]}, "", []], "django_pgbus.tasks": ["", {"queues": []}, "", []], "django_pgbus.contrib.celery.running": ["", {"queues": ["default"]}, "", []]}}', '2027-01-02 20:03:15.902271+00', '2027-01-02 20:03:15.902271+00', NULL, '2027-01-02 20:03:25.968251+00');
INSERT INTO public.pgbus_run_counts VALUES (1, 'raw', '2027-01-02 20:03:21.01627+00', '@events', 'mailer', true, 2, 0, 0, 0, 0, 0, 0.2534494060000725, 5.987126945000455, 0.13068855500023346, '{0,0,0,0,0,2,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (2, 'raw', '2027-01-02 20:03:21.01627+00', '@events', 'app_0_5_0.handlers.on_member', true, 2, 0, 0, 0, 0, 0, 0.16049032699993404, 6.297355653000523, 0.14133640799991554, '{0,0,1,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (3, 'raw', '2027-01-02 20:03:21.01627+00', '@events', 'filer', true, 2, 0, 0, 0, 0, 0, 0.3736965749999399, 5.971882798000024, 0.19432548399981897, '{0,0,0,0,0,2,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,2,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (4, 'raw', '2027-01-02 20:03:21.01627+00', '@events', 'upgrade_app.handlers.on_order', true, 1, 0, 0, 0, 0, 0, 0.04427373399994394, 6.914869296999768, 0.04427373399994394, '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (5, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'upgrade_app.tasks.echo', false, 4, 0, 0, 0, 0, 0, 0.1643500450004467, 26.44754860799958, 0.12701392799999667, '{0,1,2,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,4,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (6, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'upgrade_app.tasks.snoozed', false, 0, 0, 0, 1, 0, 0, 0.10743147899984251, 7.036701181999888, 0.10743147899984251, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (7, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'upgrade_app.tasks.retried', false, 0, 2, 0, 0, 0, 0, 0.10580417699975442, 13.233614495000438, 0.09379977399976269, '{0,0,1,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,2,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (8, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'upgrade_app.tasks.tried_once', false, 0, 0, 3, 0, 0, 0, 0.30051130700030626, 21.053120058999866, 0.1536525060000713, '{0,1,0,0,0,2,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,3,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (9, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_2_0.tasks.first_link', false, 1, 0, 0, 0, 0, 0, 0.004058447999796044, 6.226523456999985, 0.004058447999796044, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (10, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_2_0.tasks.rate_limited', false, 1, 0, 0, 0, 0, 0, 0.006878978999793617, 0.07754415399995196, 0.006878978999793617, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (11, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_2_0.tasks.sleeping', false, 0, 0, 0, 1, 0, 0, 0.31748746499988556, 6.348093846999745, 0.31748746499988556, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (12, 'raw', '2027-01-02 20:03:21.01627+00', 'celery', 'app_0_3_0.celery_app.retried', false, 0, 1, 0, 0, 0, 0, 0.35597346199983804, 5.974123817000418, 0.35597346199983804, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (13, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_2_0.tasks.receiving', false, 0, 0, 0, 1, 0, 0, 0.361213816000145, 6.346592441000212, 0.361213816000145, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (14, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (15, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_2_0.tasks.gathering', false, 0, 0, 0, 1, 0, 0, 0.48399620000009236, 6.346120114999849, 0.48399620000009236, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (16, 'raw', '2027-01-02 20:03:21.01627+00', 'celery', 'app_0_3_0.celery_app.note', false, 1, 0, 0, 0, 0, 0, 0.49980394700014585, 3.402290236999761, 0.49980394700014585, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (17, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_3_0.tasks.compensated', false, 0, 0, 0, 1, 0, 0, 0.38934752500017566, 6.3412327119999645, 0.38934752500017566, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (18, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_5_0.tasks.followed', false, 0, 0, 1, 0, 0, 0, 0.02056118000018614, 3.8560475879999103, 0.02056118000018614, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (19, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_4_0.tasks.logged', false, 0, 1, 0, 0, 0, 0, 0.07779181700016125, 3.863547346999894, 0.07779181700016125, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (20, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_3_0.tasks.ordered', false, 0, 0, 1, 0, 0, 0, 0.053278512000360934, 6.637814998999602, 0.053278512000360934, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (21, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_3_0.tasks.series', false, 1, 0, 0, 0, 0, 0, 0.1678359519996775, 6.639198366999608, 0.1678359519996775, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (22, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_3_0.tasks.retried_step', false, 0, 0, 0, 1, 0, 0, 0.3053954659999363, 6.642156159999558, 0.3053954659999363, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (23, 'raw', '2027-01-02 20:03:21.01627+00', 'default', 'app_0_6_0.tasks.charge', false, 0, 1, 0, 0, 0, 0, 0.055520981999961805, 4.017837914999745, 0.055520981999961805, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (24, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_6_0.tasks.logs_privately', false, 0, 1, 0, 0, 0, 0, 0.02003254100009144, 4.012316513999849, 0.02003254100009144, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (25, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_3_0.tasks.behind_breaker', false, 0, 0, 0, 1, 0, 0, 0.23075273099993865, 6.619023274999563, 0.23075273099993865, '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (26, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_5_0.tasks.receiving', false, 0, 0, 0, 3, 0, 0, 0.4754520530004811, 12.008265183999356, 0.21609685000021273, '{0,0,0,0,1,2,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,3,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (27, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'upgrade_app.tasks.echo', false, 1, 0, 0, 0, 0, 0, 0.0069774829999005306, 0.47285952399988673, 0.0069774829999005306, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (28, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_3_0.tasks.impatient', false, 0, 0, 0, 1, 0, 0, 0.3677095959997132, 6.6409713389998615, 0.3677095959997132, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (29, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_7_0.tasks.poll', false, 3, 0, 0, 1, 0, 0, 0.03994013500005167, 4.3019146410006215, 0.024032842999986315, '{2,1,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,1,1,0,1,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (30, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_2_0.tasks.second_link', false, 0, 1, 0, 0, 0, 0, 0.014318581999759772, 0.6469653039998775, 0.014318581999759772, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,1,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (31, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'upgrade_app.tasks.snoozed', false, 0, 0, 0, 1, 0, 0, 0.011039805000109482, 0.4728657000000567, 0.011039805000109482, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (32, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_3_0.tasks.concurrent_waits', false, 0, 0, 0, 1, 0, 0, 0.3085504620003121, 6.639000682999722, 0.3085504620003121, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,1,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (33, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_5_0.tasks.backfill', false, 0, 1, 0, 0, 0, 0, 0.3683222780000506, 3.845098872000108, 0.3683222780000506, '{0,0,0,0,0,0,1,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,1,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (34, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_3_0.tasks.waits_forever', false, 0, 0, 0, 1, 0, 0, 0.06860460899997634, 0.22167831199976717, 0.06860460899997634, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,1,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (35, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_3_0.tasks.series', false, 0, 0, 0, 1, 0, 0, 0.018980401999669994, 0.030046388000300794, 0.018980401999669994, '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,1,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (36, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_6_0.tasks.charge', false, 1, 0, 0, 0, 0, 0, 0.009135062000041216, 0.015020789000118384, 0.009135062000041216, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (37, 'raw', '2027-01-02 20:03:21.380342+00', 'default', 'app_0_5_0.tasks.clean_up', false, 1, 0, 0, 0, 0, 0, 0.00854649699977017, 0.015706852999755938, 0.00854649699977017, '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (38, 'raw', '2027-01-02 20:03:26.324664+00', 'default', 'app_0_4_0.tasks.added', false, 0, 0, 0, 1, 0, 0, 0, 0, 0, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_schedule_versions VALUES ('4469a4791f1ca28374b369b410d9c481', '2027-01-02 20:03:19.230945+00', '2027-01-02 20:03:49.230945+00');
INSERT INTO public.pgbus_schedules VALUES (1, 'app_0_2_0.tasks.leap_day', 'app_0_2_0.tasks.leap_day', '{"args":[],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', '["4469a4791f1ca28374b369b410d9c481"]', NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-02 20:03:19.325196+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (2, 'due', 'upgrade_app.tasks.echo', '{"args":["scheduled"],"kwargs":{}}', NULL, NULL, NULL, NULL, '00:05:00', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2027-01-02 20:05:00+00', '2027-01-02 20:05:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-02 20:03:33.550843+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (3, 'paused', 'upgrade_app.tasks.echo', '{"args":["scheduled while paused"],"kwargs":{}}', NULL, NULL, NULL, '* * * * *', NULL, 'Europe/Berlin', 'latest', 100, 'allow', NULL, NULL, '2027-01-02 20:03:33.564091+00', '', '2027-01-02 20:04:00+00', '2027-01-02 20:04:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-02 20:03:33.559383+00', NULL, NULL);
INSERT INTO public.pgbus_schedules VALUES (4, 'by hand', 'upgrade_app.tasks.echo', '{"args":["manual run"],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', '2027-01-02 20:03:33.628473+00', 107, '2027-01-02 20:03:33.631648+00', NULL, '', NULL, '2027-01-02 20:03:33.622787+00', '{"runs": [[107, 1798920213628473, true]], "periods": [], "last_job_id": 107}', NULL);
INSERT INTO public.pgbus_schedules VALUES (5, 'yearly', 'upgrade_app.tasks.echo', '{"args":["yearly"],"kwargs":{}}', NULL, NULL, NULL, NULL, '365 days', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, '2027-01-02 20:03:33.847864+00', '', '2027-12-18 00:00:00+00', '2027-12-18 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2027-01-02 20:03:33.841576+00', NULL, 'north');
INSERT INTO public.pgbus_semaphore_slots VALUES (29, 'account', 1, 900, NULL, '2027-01-02 20:03:13.806255+00', true);
INSERT INTO public.pgbus_semaphore_slots VALUES (72, 'printer', 1, 900, '2027-01-02 20:18:33.000124+00', '2027-01-02 20:03:21.639296+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (116, 'released', 1, 900, NULL, '2027-01-02 20:03:33.75782+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (125, 'payments', 1, 900, NULL, '2027-01-02 20:03:33.875184+00', false);
INSERT INTO public.pgbus_semaphore_slots VALUES (128, 'feeds', 1, 900, NULL, '2027-01-02 20:03:33.926457+00', false);
INSERT INTO public.pgbus_semaphores VALUES ('account', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('printer', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('released', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('payments', '', 1);
INSERT INTO public.pgbus_semaphores VALUES ('feeds', '', 1);
INSERT INTO public.pgbus_steps VALUES (12, 'before receiving', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-02 20:03:20.227992+00', '2027-01-02 20:03:20.245103+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'before sleep', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2027-01-02 20:03:20.229369+00', '2027-01-02 20:03:20.247611+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'declined', 'step', 2, 'failed', '{"args":["no funds"],"attributes":{"reason":"no funds"},"classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"details":{"$":"error","classes":["django_pgbus.exceptions:GiveUp","builtins:Exception","builtins:BaseException"],"args":["no funds"],"attributes":{"reason":"no funds"},"str":"no funds"},"turn":[1798920200.247611,1]}', NULL, NULL, NULL, false, 1, '2027-01-02 20:03:20.266426+00', '2027-01-02 20:03:20.292121+00', 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (11, 'nap', 'sleep', 3, 'waiting', NULL, NULL, NULL, '2027-01-02 20:04:20.324556+00', false, 1, '2027-01-02 20:03:20.289183+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'paid', 'receive', 2, 'waiting', NULL, 'receiving', NULL, NULL, false, 1, '2027-01-02 20:03:20.261989+00', NULL, 'c9ef6ec13adc5aed', 'public');
INSERT INTO public.pgbus_steps VALUES (24, 'release', 'on_cancel', 1, 'done', '{"task":"upgrade_app.tasks.echo"}', NULL, NULL, NULL, false, 1, '2027-01-02 20:03:20.365017+00', '2027-01-02 20:03:20.380033+00', 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (13, 'children', 'gather', 1, 'waiting', '{"children": [61, 62]}', NULL, 60, NULL, false, 1, '2027-01-02 20:03:20.301409+00', NULL, 'c9ef6ec13adc5aed', NULL);
INSERT INTO public.pgbus_steps VALUES (24, 'paid', 'receive', 2, 'waiting', NULL, 'compensated', NULL, NULL, false, 1, '2027-01-02 20:03:20.403048+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (26, 'book (next attempt)', 'sleep', 2, 'waiting', '{"failures": 1}', NULL, NULL, '2027-01-02 20:04:20.706667+00', false, 1, '2027-01-02 20:03:20.486807+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_steps VALUES (25, 'nap', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-01-02 20:04:20.714818+00', false, 1, '2027-01-02 20:03:20.714775+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (41, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-02 20:03:20.655213+00', NULL, '6fffb537c7a1faa8', 'north');
INSERT INTO public.pgbus_steps VALUES (37, 'rows', 'step', 1, 'done', '{"last":["00000000-0000-0000-0000-000000000005"],"rows":5}', NULL, NULL, NULL, false, 1, '2027-01-02 20:03:20.672457+00', '2027-01-02 20:03:20.755506+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (42, 'approval', 'receive', 1, 'waiting', NULL, 'late', NULL, NULL, false, 1, '2027-01-02 20:03:20.666827+00', NULL, '6fffb537c7a1faa8', 'south');
INSERT INTO public.pgbus_steps VALUES (25, 'paid', 'receive', 2, 'waiting', NULL, 'concurrent waits', NULL, NULL, false, 1, '2027-01-02 20:03:20.735846+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (27, 'children', 'gather', 1, 'waiting', '{"children": [66]}', NULL, 65, '2027-01-02 20:04:20.802223+00', false, 1, '2027-01-02 20:03:20.488021+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (37, 'rows:1', 'step', 2, 'done', '{"last":["00000000-0000-0000-0000-000000000002"],"rows":2}', NULL, NULL, NULL, false, 1, '2027-01-02 20:03:20.788267+00', '2027-01-02 20:03:20.840195+00', '6fffb537c7a1faa8', NULL);
INSERT INTO public.pgbus_steps VALUES (54, 'approval', 'receive', 1, 'waiting', NULL, 'overdue', NULL, NULL, false, 1, '2027-01-02 20:03:20.853198+00', NULL, '6fffb537c7a1faa8', 'public');
INSERT INTO public.pgbus_steps VALUES (66, 'never', 'receive', 1, 'waiting', NULL, 'never', NULL, NULL, false, 1, '2027-01-02 20:03:20.877346+00', NULL, 'e8a040c34c7cf6c4', 'public');
INSERT INTO public.pgbus_steps VALUES (64, 'next month', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-02-01 20:03:20.950919+00', false, 1, '2027-01-02 20:03:20.950877+00', NULL, 'e8a040c34c7cf6c4', NULL);
INSERT INTO public.pgbus_steps VALUES (70, 'pause', 'sleep', 1, 'waiting', NULL, NULL, NULL, '2027-02-01 20:03:21.188845+00', false, 1, '2027-01-02 20:03:21.188806+00', NULL, 'afe3242c32c33a51', NULL);
INSERT INTO public.pgbus_stream_1_p0 VALUES (1, '2027-01-02 20:03:16.595863+00', '1');
INSERT INTO public.pgbus_stream_1_p0 VALUES (2, '2027-01-02 20:03:33.778367+00', '2');
INSERT INTO public.pgbus_stream_2_p0 VALUES (1, '2027-01-02 20:03:12.923762+00', '{"number":1}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (2, '2027-01-02 20:03:12.923762+00', '{"number":2}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (3, '2027-01-02 20:03:12.923762+00', '{"number":3}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (4, '2027-01-02 20:03:12.923762+00', '{"number":4}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (5, '2027-01-02 20:03:21.653081+00', '{"number":5}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (6, '2027-01-02 20:03:33.42181+00', '{"number":6}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (7, '2027-01-02 20:03:33.42181+00', '{"number":7}');
INSERT INTO public.pgbus_stream_3_p0 VALUES (1, '2027-01-02 20:03:16.684194+00', '"a1"');
INSERT INTO public.pgbus_stream_3_p0 VALUES (2, '2027-01-02 20:03:16.684194+00', '"b2"');
INSERT INTO public.pgbus_stream_3_p0 VALUES (3, '2027-01-02 20:03:16.684194+00', '"b3"');
INSERT INTO public.pgbus_stream_3_p0 VALUES (4, '2027-01-02 20:03:16.684194+00', '"c4"');
INSERT INTO public.pgbus_stream_3_p0 VALUES (5, '2027-01-02 20:03:16.684194+00', '"d5"');
INSERT INTO public.pgbus_stream_4_p0 VALUES (1, '2027-01-02 20:03:33.580466+00', '{"database":"east","shard":37,"job":{"task":"upgrade_app.tasks.echo"},"masked_context":{"language":"en-us","timezone":"America/Chicago"},"call":{"args":["remote"],"kwargs":{}}}');
INSERT INTO public.pgbus_stream_5_p0 VALUES (1, '2027-01-02 20:03:16.69328+00', '"a1"');
INSERT INTO public.pgbus_stream_5_p0 VALUES (2, '2027-01-02 20:03:16.69328+00', '"b2"');
INSERT INTO public.pgbus_stream_5_p0 VALUES (3, '2027-01-02 20:03:16.69328+00', '"a3"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (1, '2027-01-02 20:03:16.681757+00', '"a1"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (2, '2027-01-02 20:03:21.690313+00', '"b2"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (3, '2027-01-02 20:03:21.690313+00', '"a3"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (4, '2027-01-02 20:03:21.690313+00', '"c4"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (5, '2027-01-02 20:03:21.690313+00', '"d5"');
INSERT INTO public.pgbus_stream_6_p0 VALUES (6, '2027-01-02 20:03:21.690313+00', '"e6"');
INSERT INTO public.pgbus_stream_cursors VALUES (5, 3, 0, 0, 0, NULL, 1, '7726303370383774509/17174', 0, 3, '2027-01-02 20:03:19.605768+00', NULL, '2027-01-02 20:03:19.637665+00', 3, 'builtins.ValueError');
INSERT INTO public.pgbus_stream_cursors VALUES (1, 1, 1, 0, 0, NULL, 1, '7726303370383774509/17006', 0, 1, '2027-01-02 20:03:19.434839+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (4, 0, 0, 0, 0, NULL, 1, '7726303370383774509/17132', 0, 0, '2027-01-02 20:03:12.676294+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (6, 6, 0, 0, 0, NULL, 1, '7726303370383774509/17216', 0, 6, '2027-01-02 20:03:25.168368+00', '2027-01-02 20:03:27.021801+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (2, 5, 1, 0, 0, NULL, 1, '7726303370383774509/17048', 0, 5, '2027-01-02 20:03:25.116043+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (7, 6, 0, 0, 0, NULL, 1, '7726303370383774509/17216', 0, 6, '2027-01-02 20:03:25.153924+00', '2027-01-02 20:03:27.021801+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_cursors VALUES (3, 5, 0, 0, 0, NULL, 1, '7726303370383774509/17090', 0, 5, '2027-01-02 20:03:19.54742+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (1, 1, 'ready', 0, '2027-01-02 20:08:19.567846+00', 'a', NULL, NULL, '', '', NULL, '2027-01-02 20:03:19.567846+00', NULL, NULL, 7, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (2, 1, 'ready', 0, '2027-01-02 20:08:19.574828+00', 'a', NULL, NULL, '', '', NULL, '2027-01-02 20:03:19.574828+00', NULL, NULL, 6, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (8, 1, 'ready', 0, '2027-01-02 20:08:19.772471+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-02 20:03:19.772471+00', NULL, NULL, 5, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (9, 2, 'ready', 0, '2027-01-02 20:03:19.772471+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-02 20:03:19.772471+00', NULL, NULL, 5, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (10, 3, 'ready', 0, '2027-01-02 20:03:19.772471+00', 'sha256:0000000000000000000000000000000000000000000000000000000000000000', NULL, NULL, '', '', NULL, '2027-01-02 20:03:19.772471+00', NULL, NULL, 5, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (11, 2, 'ready', 1, '2027-01-02 20:04:19.867568+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-02 20:03:19.867568+00', '2027-01-02 20:03:19.867568+00', NULL, NULL, 2, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (12, 3, 'dead', 1, '2027-01-02 20:03:19.867568+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-02 20:03:19.867568+00', '2027-01-02 20:03:19.867568+00', '{"number":3}', '2027-01-02 20:03:12.923762+00', 2, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (5, 3, 'ready', 0, '2027-01-02 20:03:21.698159+00', 'b', NULL, NULL, '', '', NULL, '2027-01-02 19:03:19.688517+00', NULL, NULL, 3, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (13, 3, 'ready', 0, '2027-01-02 20:03:25.281263+00', 'a', NULL, NULL, '', '', NULL, '2027-01-02 20:03:25.281263+00', NULL, NULL, 6, false, NULL, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (6, 4, 'ready', 1, '2027-01-03 20:03:25.39635+00', 'c', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-02 19:03:19.688517+00', '2027-01-02 19:03:19.688517+00', NULL, NULL, 3, false, NULL, '2027-01-02 20:03:25.195373+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (7, 5, 'dead', 2, '2027-01-02 20:03:25.426978+00', 'd', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-02 20:03:25.426978+00', '2027-01-02 19:03:19.688517+00', '"d5"', '2027-01-02 20:03:16.684194+00', 3, false, NULL, '2027-01-02 20:03:25.195373+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (3, 1, 'ready', 6, '2027-01-03 20:03:25.917317+00', 'a', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-02 20:03:25.917317+00', '2027-01-02 20:03:25.338048+00', NULL, NULL, 3, false, NULL, '2027-01-02 20:03:25.881556+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (4, 2, 'ready', 6, '2027-01-03 20:03:25.869222+00', 'b', NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "app_0_8_0/streams.py", line 31, in pay
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2027-01-02 20:03:25.869222+00', '2027-01-02 19:03:19.688517+00', NULL, NULL, 3, false, NULL, '2027-01-02 20:03:25.830683+00');
INSERT INTO public.pgbus_stream_exceptions VALUES (14, 3, 'ready', 0, '2027-01-02 20:03:26.036496+00', 'a', NULL, NULL, '', '', NULL, '2027-01-02 20:03:26.036496+00', NULL, NULL, 7, false, NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (1, 'audit', 'app_0_4_0.handlers.on_change', false, false, NULL, '2027-01-02 20:03:12.630917+00', '2027-01-02 20:03:25.024734+00', 1, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (2, 'totals', 'upgrade_app.streams.on_entry', false, false, NULL, '2027-01-02 20:03:12.647462+00', '2027-01-02 20:03:25.024734+00', 2, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (3, 'bank', 'app_0_8_0.streams.pay', true, false, NULL, '2027-01-02 20:03:12.659688+00', '2027-01-02 20:03:25.024734+00', 3, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (4, 'relay', 'django_pgbus.brokers.remote.relay()', false, false, NULL, '2027-01-02 20:03:12.67165+00', '2027-01-02 20:03:25.024734+00', 4, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (5, 'cashier', 'app_0_9_0.streams.refund', true, false, NULL, '2027-01-02 20:03:12.682628+00', '2027-01-02 20:03:25.024734+00', 5, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (6, 'atomic', 'app_0_7_0.streams.atomic', true, false, NULL, '2027-01-02 20:03:12.695802+00', '2027-01-02 20:03:25.024734+00', 6, NULL, NULL, 0, '', NULL, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (7, 'plain', 'app_0_7_0.streams.plain', true, false, NULL, '2027-01-02 20:03:12.707039+00', '2027-01-02 20:03:25.024734+00', 6, NULL, NULL, 0, '', NULL, '2027-01-02 20:03:21.687133+00');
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
INSERT INTO public.pgbus_stream_leases VALUES (7, '18547ac9-fe43-4ee4-b3b1-e955f1b85450', 4, 5, 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', '2027-01-02 20:03:39.005904+00', 0, '2027-01-02 20:03:25.114468+00', 2, NULL);
INSERT INTO public.pgbus_stream_leases VALUES (8, '6c9ad333-1bc5-47b2-9378-10c25936eaa9', 4, 6, 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', '2027-01-02 20:03:39.005904+00', 0, '2027-01-02 20:03:25.153133+00', 7, '2027-01-02 20:03:27.021801+00');
INSERT INTO public.pgbus_stream_leases VALUES (9, 'bdab5a49-1e30-44ed-8f87-5aa23687ae48', 4, 6, 'a600e1b8-94d7-49ea-9451-84cfb566d2d6', '2027-01-02 20:03:39.005904+00', 0, '2027-01-02 20:03:25.16748+00', 6, '2027-01-02 20:03:27.021801+00');
INSERT INTO public.pgbus_streams VALUES (1, 'changes', 1000, NULL, false, '2027-01-02 20:03:12.284236+00');
INSERT INTO public.pgbus_streams VALUES (2, 'ledger', 1000, NULL, false, '2027-01-02 20:03:12.339626+00');
INSERT INTO public.pgbus_streams VALUES (3, 'payouts', 1000, NULL, false, '2027-01-02 20:03:12.394383+00');
INSERT INTO public.pgbus_streams VALUES (4, 'pgbus.remote', 10000000, '7 days', false, '2027-01-02 20:03:12.451867+00');
INSERT INTO public.pgbus_streams VALUES (5, 'refunds', 1000, NULL, false, '2027-01-02 20:03:12.513737+00');
INSERT INTO public.pgbus_streams VALUES (6, 'transfers', 1000, NULL, false, '2027-01-02 20:03:12.570708+00');
INSERT INTO public.pgbus_subscriptions VALUES (1, 'members.#', 'app_0_5_0.handlers.on_member', '@events', 0, true, 'members', '', '^\.members(?:\.[^.]+)*$', '2027-01-02 20:03:12.186991+00', '2027-01-02 20:03:25.055328+00');
INSERT INTO public.pgbus_subscriptions VALUES (2, 'notices.#', 'filer', '@events', 0, true, 'notices', '', '^\.notices(?:\.[^.]+)*$', '2027-01-02 20:03:12.186991+00', '2027-01-02 20:03:25.055328+00');
INSERT INTO public.pgbus_subscriptions VALUES (4, 'notices.#', 'mailer', '@events', 0, true, 'notices', '', '^\.notices(?:\.[^.]+)*$', '2027-01-02 20:03:12.186991+00', '2027-01-02 20:03:25.055328+00');
INSERT INTO public.pgbus_subscriptions VALUES (5, 'orders.#', 'upgrade_app.handlers.on_order', '@events', 0, true, 'orders', '', '^\.orders(?:\.[^.]+)*$', '2027-01-02 20:03:12.186991+00', '2027-01-02 20:03:25.055328+00');
INSERT INTO public.pgbus_unbindings VALUES ('invoicing', 'invoices.#');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('index-7', '', 43, NULL, 'until_finished', '', '2027-01-02 20:03:16.63236+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('refresh', '', 77, 1, 'while_executing', 'default', '2027-01-02 20:03:25.373867+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('unique', '', 86, NULL, 'until_executed', 'default', '2027-01-02 20:03:33.35151+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('hunter2-hunter2', '********', 95, NULL, 'until_executed', 'default', '2027-01-02 20:03:33.463791+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('pgbus-stopping:6c1aa50442a93e42c0eb2907cf4e017c', '', 75, NULL, 'until_executed', 'default', '2027-01-02 20:03:33.696217+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('replaced', '', 114, NULL, 'until_executed', 'default', '2027-01-02 20:03:33.698846+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('north:report', '', 123, NULL, 'until_executed', 'default', '2027-01-02 20:03:33.827953+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('printer', '', 52, NULL, 'while_executing', 'default', '2027-01-02 20:03:33.921346+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('quote', '', 135, NULL, 'until_executed', 'default', '2027-01-02 20:03:35.181195+00');
INSERT INTO public.pgbus_workers VALUES ('a600e1b8-94d7-49ea-9451-84cfb566d2d6', '95389d53-f8fa-431e-9992-d06cd355c97d', 'old', 'host', 25622, '0.9.0', '*,@*: 10', 20, 9, 0, 'running', true, '00:00:06', '2027-01-02 20:03:24.891866+00', '2027-01-02 20:03:33.008092+00', 'changes/audit, ledger/totals, payouts/bank, pgbus.remote/relay, refunds/cashier, transfers/atomic, transfers/plain', 'breaker,celery,celery-errbacks,event-rerun,on-failure,ordered,overrides,unbound-rules', '1c12218824e418ccaffa558919bfd189');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:public:unclaimed', 'first', '2027-01-09 20:03:33.583688+00');
INSERT INTO public.pgbus_workflow_message_ids VALUES ('pgbus:north:early', 'first', '2027-01-09 20:03:33.832306+00');
INSERT INTO public.pgbus_workflow_messages VALUES (1, 'sent early', '"stored message"', '2027-01-02 20:03:33.425992+00', '2027-01-09 20:03:33.425992+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (2, 'unclaimed', '1', '2027-01-02 20:03:33.583688+00', '2027-01-09 20:03:33.583688+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_messages VALUES (3, 'early', '"stored for north"', '2027-01-02 20:03:33.832306+00', '2027-01-09 20:03:33.832306+00', false, 'north', true);
INSERT INTO public.pgbus_workflow_messages VALUES (4, 'overdue', '"kept past its expiry"', '2027-01-02 20:03:33.950338+00', '2027-01-02 20:04:33.950338+00', false, NULL, true);
INSERT INTO public.pgbus_workflow_waits VALUES (11, 1, 'nap', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (26, 1, 'book (next attempt)', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (25, 1, 'nap', NULL, true, true);
INSERT INTO public.pgbus_workflow_waits VALUES (64, 1, 'next month', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (70, 1, 'pause', NULL, true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (12, 1, 'paid', 'receiving', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (13, 1, 'children', 'pgbus:batch:60', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (24, 1, 'paid', 'compensated', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (27, 1, 'children', 'pgbus:batch:65', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (41, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (42, 1, 'approval', 'late', true, false);
INSERT INTO public.pgbus_workflow_waits VALUES (66, 1, 'never', 'never', true, false);
SELECT pg_catalog.setval('public.app_calls_id_seq', 55, true);
SELECT pg_catalog.setval('public.django_migrations_id_seq', 52, true);
SELECT pg_catalog.setval('public.pgbus_batch_counts_id_seq', 14, true);
SELECT pg_catalog.setval('public.pgbus_event_counts_id_seq', 1, false);
SELECT pg_catalog.setval('public.pgbus_limit_overrides_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_position', 103, true);
SELECT pg_catalog.setval('public.pgbus_run_counts_id_seq', 38, true);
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
SELECT pg_catalog.setval('public.pgbus_task_id', 135, true);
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
