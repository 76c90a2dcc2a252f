-- Written by django-pgbus 0.2.0 (commit b34ccae0) through write_dump.py. Do not edit.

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
CREATE FUNCTION public.pgbus_attach_partition(stream bigint, number bigint) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
    
    DECLARE
        caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
        parent text := format('%I.%I', 'public'::text, 'pgbus_stream_' || stream);
        child text := format('%I.%I', 'public'::text, 'pgbus_stream_' || stream || '_p' || number);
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
        EXECUTE format('SELECT partition_size FROM %I.pgbus_streams WHERE id = $1', 'public'::text)
            INTO STRICT size USING stream;
        -- No IF NOT EXISTS: it would accept a table that another role created after the check above.
        IF NOT EXISTS (
            SELECT FROM pg_class WHERE oid = to_regclass(child) AND pg_get_userbyid(relowner) = current_user
        ) THEN
            EXECUTE format('CREATE TABLE %s (LIKE %s INCLUDING ALL)', child, parent);
        END IF;
        
        EXECUTE format(
            'CREATE OR REPLACE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON %s FOR EACH STATEMENT '
            'EXECUTE FUNCTION %I.pgbus_take_transaction_id()', child, 'public'::text
        );
        EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER pgbus_take_transaction_id', child);
        EXECUTE format(
            'ALTER TABLE %s ATTACH PARTITION %s FOR VALUES FROM (%s) TO (%s)',
            parent, child, number * size, (number + 1) * size
        );
    END
$_$;
CREATE FUNCTION public.pgbus_create_log(stream bigint) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
    
    DECLARE
        caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
        parent text := format('%I.%I', 'public'::text, 'pgbus_stream_' || stream);
        positions text := format('%I.%I', 'public'::text, 'pgbus_stream_' || stream || '_position');
        description text;
    BEGIN
        IF NOT has_table_privilege(caller, format('%I.pgbus_streams', 'public'::text), 'INSERT') THEN
            RAISE insufficient_privilege USING MESSAGE = format(
                'permission denied to create a stream: role %s needs INSERT on pgbus_streams', caller
            );
        END IF;
        EXECUTE format(
            'SELECT ''Stream '' || name || '', partitions of '' || partition_size FROM %I.pgbus_streams WHERE id = $1',
            'public'::text
        ) INTO STRICT description USING stream;
        EXECUTE format('CREATE SEQUENCE %s AS bigint CACHE 1', positions);
        EXECUTE format(
            $table$
            CREATE TABLE %s (
                position bigint NOT NULL DEFAULT nextval(%L),
                appended_at timestamptz NOT NULL DEFAULT statement_timestamp(),
                payload json NOT NULL,
                PRIMARY KEY (position),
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
            'EXECUTE FUNCTION %I.pgbus_take_transaction_id()', parent, 'public'::text
        );
        EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER pgbus_take_transaction_id', parent);
        EXECUTE format('COMMENT ON TABLE %s IS %L', parent, description);
        EXECUTE format('GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %I', parent, caller);
        EXECUTE format('GRANT USAGE, SELECT ON SEQUENCE %s TO %I', positions, caller);
    END
$_$;
CREATE FUNCTION public.pgbus_detach_partition(stream bigint, number bigint) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    
    DECLARE
        caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
        parent text := format('%I.%I', 'public'::text, 'pgbus_stream_' || stream);
        child text := format('%I.%I', 'public'::text, 'pgbus_stream_' || stream || '_p' || number);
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
CREATE FUNCTION public.pgbus_drop_partition(stream bigint, number bigint) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    
    DECLARE
        caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
        parent text := format('%I.%I', 'public'::text, 'pgbus_stream_' || stream);
        child text := format('%I.%I', 'public'::text, 'pgbus_stream_' || stream || '_p' || number);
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
CREATE FUNCTION public.pgbus_take_transaction_id() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
        BEGIN
            PERFORM pg_current_xact_id();
            RETURN NULL;
        END
        $$;
SET default_tablespace = '';
SET default_table_access_method = heap;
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
CREATE TABLE public.app_dump (
    written_at timestamp with time zone NOT NULL,
    jobs json NOT NULL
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
    deadline double precision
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
    debounce_key text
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
CREATE TABLE public.pgbus_levels (
    queue character varying(200) NOT NULL,
    priority smallint NOT NULL,
    suspect boolean NOT NULL,
    seen_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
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
    finished_at timestamp with time zone
);
CREATE TABLE public.pgbus_stream_1 (
    "position" bigint NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
)
PARTITION BY RANGE ("position");
COMMENT ON TABLE public.pgbus_stream_1 IS 'Stream ledger, partitions of 1000';
CREATE SEQUENCE public.pgbus_stream_1_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.pgbus_stream_1_position OWNED BY public.pgbus_stream_1."position";
CREATE TABLE public.pgbus_stream_1_p0 (
    "position" bigint DEFAULT nextval('public.pgbus_stream_1_position'::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_1_p1 (
    "position" bigint DEFAULT nextval('public.pgbus_stream_1_position'::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_1_p2 (
    "position" bigint DEFAULT nextval('public.pgbus_stream_1_position'::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_2 (
    "position" bigint NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
)
PARTITION BY RANGE ("position");
COMMENT ON TABLE public.pgbus_stream_2 IS 'Stream pgbus.remote, partitions of 10000000';
CREATE SEQUENCE public.pgbus_stream_2_position
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
ALTER SEQUENCE public.pgbus_stream_2_position OWNED BY public.pgbus_stream_2."position";
CREATE TABLE public.pgbus_stream_2_p0 (
    "position" bigint DEFAULT nextval('public.pgbus_stream_2_position'::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_2_p1 (
    "position" bigint DEFAULT nextval('public.pgbus_stream_2_position'::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_2_p2 (
    "position" bigint DEFAULT nextval('public.pgbus_stream_2_position'::regclass) NOT NULL,
    appended_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    payload json NOT NULL,
    CONSTRAINT pgbus_appended_at_is_a_datetime CHECK ((isfinite(appended_at) AND (appended_at >= '0001-01-02 00:00:00+00'::timestamp with time zone) AND (appended_at < '9999-12-31 00:00:00+00'::timestamp with time zone)))
);
CREATE TABLE public.pgbus_stream_cursors (
    group_id bigint NOT NULL,
    claimed bigint DEFAULT 0 NOT NULL,
    committed bigint DEFAULT 0 NOT NULL,
    settled_head bigint DEFAULT 0 NOT NULL,
    pending_head bigint DEFAULT 0 NOT NULL,
    pending_xid xid8,
    fence smallint NOT NULL,
    epoch text NOT NULL,
    rewinds integer DEFAULT 0 NOT NULL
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
    backoff_reason text DEFAULT ''::text NOT NULL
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
CREATE TABLE public.pgbus_streams (
    id bigint NOT NULL,
    name character varying(100) NOT NULL,
    partition_size bigint NOT NULL,
    retention interval,
    drops_unhandled boolean DEFAULT false NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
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
    streams text DEFAULT ''::text NOT NULL
);
CREATE TABLE public.pgbus_workflow_messages (
    id bigint NOT NULL,
    key text NOT NULL,
    value text NOT NULL,
    sent_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    checked boolean DEFAULT false NOT NULL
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
    checked boolean DEFAULT false NOT NULL
);
ALTER TABLE ONLY public.pgbus_stream_1 ATTACH PARTITION public.pgbus_stream_1_p0 FOR VALUES FROM ('0') TO ('1000');
ALTER TABLE ONLY public.pgbus_stream_1 ATTACH PARTITION public.pgbus_stream_1_p1 FOR VALUES FROM ('1000') TO ('2000');
ALTER TABLE ONLY public.pgbus_stream_1 ATTACH PARTITION public.pgbus_stream_1_p2 FOR VALUES FROM ('2000') TO ('3000');
ALTER TABLE ONLY public.pgbus_stream_2 ATTACH PARTITION public.pgbus_stream_2_p0 FOR VALUES FROM ('0') TO ('10000000');
ALTER TABLE ONLY public.pgbus_stream_2 ATTACH PARTITION public.pgbus_stream_2_p1 FOR VALUES FROM ('10000000') TO ('20000000');
ALTER TABLE ONLY public.pgbus_stream_2 ATTACH PARTITION public.pgbus_stream_2_p2 FOR VALUES FROM ('20000000') TO ('30000000');
ALTER TABLE ONLY public.app_calls ALTER COLUMN id SET DEFAULT nextval('public.app_calls_id_seq'::regclass);
ALTER TABLE ONLY public.pgbus_stream_1 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_1_position'::regclass);
ALTER TABLE ONLY public.pgbus_stream_2 ALTER COLUMN "position" SET DEFAULT nextval('public.pgbus_stream_2_position'::regclass);
INSERT INTO public.app_calls VALUES (1, 'entry 1', true);
INSERT INTO public.app_calls VALUES (2, 'entry 2', true);
INSERT INTO public.app_calls VALUES (3, 'entry 3', true);
INSERT INTO public.app_calls VALUES (4, 'entry 4', true);
INSERT INTO public.app_calls VALUES (5, 'retrying', true);
INSERT INTO public.app_calls VALUES (6, 'member dead', true);
INSERT INTO public.app_calls VALUES (7, 'dead', true);
INSERT INTO public.app_calls VALUES (8, 'redriven', true);
INSERT INTO public.app_calls VALUES (9, 'before receiving', true);
INSERT INTO public.app_calls VALUES (10, 'member succeeded', true);
INSERT INTO public.app_calls VALUES (11, 'archived', true);
INSERT INTO public.app_calls VALUES (12, 'before sleep', true);
INSERT INTO public.app_calls VALUES (13, 'snoozed', true);
INSERT INTO public.app_calls VALUES (14, 'declined', true);
INSERT INTO public.app_calls VALUES (15, 'event orders.handled {''order'': 1} web', true);
INSERT INTO public.app_calls VALUES (16, 'first link', true);
INSERT INTO public.app_calls VALUES (17, 'typed result', true);
INSERT INTO public.app_calls VALUES (18, 'member retrying', true);
INSERT INTO public.app_calls VALUES (19, 'rate 1', true);
INSERT INTO public.app_calls VALUES (20, 'message handled', true);
INSERT INTO public.app_calls VALUES (21, 'child finished', true);
INSERT INTO public.app_calls VALUES (22, 'child snoozed', true);
INSERT INTO public.app_calls VALUES (23, 'second link', true);
INSERT INTO public.app_calls VALUES (24, 'entry 5', true);
INSERT INTO public.app_calls VALUES (25, 'slot holder', true);
INSERT INTO public.app_calls VALUES (26, 'running', true);
INSERT INTO public.app_calls VALUES (27, 'event orders.interrupted {''order'': 2} web', true);
INSERT INTO public.app_dump VALUES ('2026-12-26 19:05:27.621921+00', '{"archived": "1", "dead": "2", "redriven": "3", "retrying": "4", "snoozed": "5", "member succeeded": "7", "member dead": "8", "member delayed": "9", "sleeping": "11", "receiving": "12", "gathering": "13", "chain": "14", "rate 1": "17", "rate 2": "18", "rate 3": "19", "typed result": "20", "member retrying": "22", "running": "27", "slot holder": "28", "ready": "30", "ready with priority": "31", "delayed": "32", "not due": "33", "unique": "34", "parked 1": "35", "parked 2": "36", "sent early": "39", "debounced": "40", "debounced again": "42", "secret": "43", "one attempt": "44", "expired": "45", "typed": "46", "in context": "47", "placeholder": "49", "refused": "51"}');
INSERT INTO public.django_migrations VALUES (1, 'pgbus', '0001_initial', '2026-12-26 19:05:13.819903+00');
INSERT INTO public.django_migrations VALUES (2, 'pgbus', '0002_batches', '2026-12-26 19:05:13.877449+00');
INSERT INTO public.django_migrations VALUES (3, 'pgbus', '0003_events', '2026-12-26 19:05:13.961027+00');
INSERT INTO public.django_migrations VALUES (4, 'pgbus', '0004_streams', '2026-12-26 19:05:14.065137+00');
INSERT INTO public.django_migrations VALUES (5, 'pgbus', '0005_insights', '2026-12-26 19:05:14.077619+00');
INSERT INTO public.django_migrations VALUES (6, 'pgbus', '0006_run_now_permission', '2026-12-26 19:05:14.081283+00');
INSERT INTO public.django_migrations VALUES (7, 'pgbus', '0007_index_of_the_parked', '2026-12-26 19:05:14.091399+00');
INSERT INTO public.django_migrations VALUES (8, 'pgbus', '0008_vacuum_after_purges', '2026-12-26 19:05:14.096037+00');
INSERT INTO public.django_migrations VALUES (9, 'pgbus', '0009_index_of_open_entries_by_key', '2026-12-26 19:05:14.123438+00');
INSERT INTO public.django_migrations VALUES (10, 'pgbus', '0010_backlogs_of_keys', '2026-12-26 19:05:14.138471+00');
INSERT INTO public.django_migrations VALUES (11, 'pgbus', '0011_functions_for_runtime_roles', '2026-12-26 19:05:14.147063+00');
INSERT INTO public.django_migrations VALUES (12, 'pgbus', '0012_schedules', '2026-12-26 19:05:14.171587+00');
INSERT INTO public.django_migrations VALUES (13, 'pgbus', '0013_verbose_names', '2026-12-26 19:05:14.238512+00');
INSERT INTO public.django_migrations VALUES (14, 'pgbus', '0014_interrupt_requested', '2026-12-26 19:05:14.243011+00');
INSERT INTO public.django_migrations VALUES (15, 'pgbus', '0015_progress_and_timed_pauses', '2026-12-26 19:05:14.255685+00');
INSERT INTO public.django_migrations VALUES (16, 'pgbus', '0016_result_types', '2026-12-26 19:05:14.25922+00');
INSERT INTO public.django_migrations VALUES (17, 'pgbus', '0017_debounce', '2026-12-26 19:05:14.270451+00');
INSERT INTO public.django_migrations VALUES (18, 'pgbus', '0018_rate_limits', '2026-12-26 19:05:14.283881+00');
INSERT INTO public.django_migrations VALUES (19, 'pgbus', '0019_parked_deadline', '2026-12-26 19:05:14.293199+00');
INSERT INTO public.django_migrations VALUES (20, 'pgbus', '0020_workflows', '2026-12-26 19:05:14.321304+00');
INSERT INTO public.django_migrations VALUES (21, 'pgbus', '0021_index_of_awaited_keys', '2026-12-26 19:05:14.328361+00');
INSERT INTO public.django_migrations VALUES (22, 'pgbus', '0022_group_backoff', '2026-12-26 19:05:14.353401+00');
INSERT INTO public.django_migrations VALUES (23, 'pgbus', '0023_inboxes', '2026-12-26 19:05:14.369534+00');
INSERT INTO public.pgbus_archive VALUES (1, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["archived"],"kwargs":{"value":{"total":12.5}},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-26 19:05:14.450087+00', 'succeeded', '{"total":12.5}', '', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.672472+00', '2026-12-26 19:05:15.737618+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (7, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member succeeded"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-26 19:05:14.458712+00', 'succeeded', 'null', '', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.681194+00', '2026-12-26 19:05:15.733489+00', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (10, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2026-12-26 19:05:14.465943+00', 'succeeded', 'null', '', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.777502+00', '2026-12-26 19:05:15.779495+00', NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', NULL);
INSERT INTO public.pgbus_archive VALUES (14, 'default', 0, 'app_0_2_0.tasks.first_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.second_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[],\"kwargs\":{}}","takes_result":true,"limited":false},{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-26 19:05:14.530491+00', 'succeeded', '2', '', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.778837+00', '2026-12-26 19:05:15.783809+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (20, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["typed result"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-26 19:05:14.550732+00', 'succeeded', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}', '', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.779735+00', '2026-12-26 19:05:15.784788+00', NULL, NULL, NULL, '[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]');
INSERT INTO public.pgbus_archive VALUES (23, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message handled"],"kwargs":{}}', 1, 1, NULL, NULL, '2026-12-26 19:05:14.557601+00', 'succeeded', 'null', '', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.783143+00', '2026-12-26 19:05:15.784354+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (17, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2026-12-26 19:05:14.534397+00', 'succeeded', 'null', '', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.782446+00', '2026-12-26 19:05:15.785611+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_archive VALUES (25, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["child finished",1],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-26 19:05:15.755073+00', 'succeeded', '1', '', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.785691+00', '2026-12-26 19:05:15.790041+00', 24, NULL, NULL, NULL);
INSERT INTO public.pgbus_batch_counts VALUES (1, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (2, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (3, 6, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (4, 21, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (5, 24, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (6, 24, 1, 0, 0);
INSERT INTO public.pgbus_batch_counts VALUES (7, 6, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (8, 6, 0, 0, 1);
INSERT INTO public.pgbus_batch_counts VALUES (9, 24, 0, 1, 0);
INSERT INTO public.pgbus_batch_counts VALUES (10, 48, 1, 0, 0);
INSERT INTO public.pgbus_batches VALUES (6, 'import', '{"file":7}', '{"on_finish": {"task": "upgrade_app.tasks.batch_finished", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2026-12-26 19:05:14.457961+00', NULL);
INSERT INTO public.pgbus_batches VALUES (21, 'export', '{"file":8}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2026-12-26 19:05:14.553327+00', NULL);
INSERT INTO public.pgbus_batches VALUES (24, 'Children of job 13', '{}', '{}', '', 0, 0, 0, '2026-12-26 19:05:15.752975+00', NULL);
INSERT INTO public.pgbus_batches VALUES (48, 'hooks', '{"file":9}', '{"on_success": {"task": "app_0_2_0.tasks.on_success", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}, "on_failure": {"task": "app_0_2_0.tasks.on_failure", "queue": "default", "priority": 0, "backend": "default", "due_in": 0.0, "context": "{\"language\":\"en-us\",\"timezone\":\"America/Chicago\"}"}}', '', 0, 0, 0, '2026-12-26 19:05:27.589807+00', NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (18, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2026-12-26 19:05:14.541986+00', 'rate', 'carrier', NULL, NULL, false, '2026-12-26 19:05:14.541986+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (19, 'default', 0, 'app_0_2_0.tasks.rate_limited', 'default', '{"args":["rate 3"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"rate": {"key": "carrier", "name": "", "to": 1, "per": 300.0, "burst": 1}}', '2026-12-26 19:05:14.546635+00', 'rate', 'carrier', NULL, NULL, false, '2026-12-26 19:05:14.546635+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (35, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 1"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-26 19:05:27.552622+00', 'semaphore', 'printer', 'printer', NULL, false, '2026-12-26 19:05:27.552622+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_blocked_executions VALUES (36, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["parked 2"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-26 19:05:27.557952+00', 'semaphore', 'printer', 'printer', NULL, false, '2026-12-26 19:05:27.557952+00', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (2, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-26T19:05:15.703717+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-26T19:05:15.669601+00:00"}]', NULL, '2026-12-26 19:05:14.453098+00', 'exhausted', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.669601+00', '2026-12-26 19:05:15.748572+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (3, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["redriven"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-26T19:05:15.720555+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-26T19:05:15.670104+00:00"}]', NULL, '2026-12-26 19:05:14.454259+00', 'exhausted', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.670104+00', '2026-12-26 19:05:15.774537+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (8, 'default', 0, 'upgrade_app.tasks.tried_once', 'default', '{"args":["member dead"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-26T19:05:15.713241+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 21, in tried_once\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-26T19:05:15.694644+00:00"}]', NULL, '2026-12-26 19:05:14.460576+00', 'exhausted', '9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2', '2026-12-26 19:05:15.694644+00', '2026-12-26 19:05:15.774537+00', 6, NULL, NULL);
INSERT INTO public.pgbus_dead_letters VALUES (51, 'default', 0, 'django_pgbus.brokers.inbox.redrive.receive_again', 'default', '{"args":[],"kwargs":{"inbox":"default","message_id":"message-refused","subject":"pgbus.shop.>","masked_body":"{\"task\": \"upgrade_app.tasks.tried_once\", \"args\": [\"message refused\"]}","headers":{}}}', 0, 1, '[{"attempt": 1, "exception": "django_pgbus.exceptions.MessageRefused", "failed_at": "2026-12-26T19:05:27.613532+00:00", "traceback": "django_pgbus.exceptions.MessageRefused: The task upgrade_app.tasks.tried_once is not listed in PGBUS[''INBOXES''][''default''][''TASKS'']. To accept the message, add the task there and redrive the dead letter.", "started_at": "2026-12-26T19:05:27.613532+00:00"}]', NULL, '2026-12-26 19:05:27.613532+00', 'gave_up', NULL, NULL, '2026-12-26 19:05:27.613532+00', NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (9, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["member delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:14.461804+00', '2026-12-26 19:10:14.461371+00', 'scheduled', 6, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (4, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-26T19:05:15.698199+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-26T19:05:15.684669+00:00"}]', NULL, '2026-12-26 19:05:14.455524+00', '2026-12-26 19:06:15.702058+00', 'retry', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (5, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-26 19:05:14.456679+00', '2026-12-26 19:06:15.768599+00', 'snoozed', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (11, 'default', 0, 'app_0_2_0.tasks.sleeping', 'default', '{"args":["sleeping"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-26 19:05:14.525718+00', '2026-12-26 19:06:15.768586+00', 'snoozed', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (12, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["receiving"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-26 19:05:14.52741+00', '2058-09-03 20:51:55.800698+00', 'snoozed', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (13, 'default', 0, 'app_0_2_0.tasks.gathering', 'default', '{"args":["gathering"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-26 19:05:14.528563+00', '2026-12-26 20:05:15.800698+00', 'snoozed', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (15, 'default', 0, 'app_0_2_0.tasks.second_link', 'default', '{"chain":{"ids":[14,15,16],"next":[{"task":"app_0_2_0.tasks.last_link","queue":"default","priority":0,"backend":"default","payload":"{\"args\":[\"kg\"],\"kwargs\":{}}","takes_result":true,"limited":false}]},"args":[2],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-26T19:05:15.805494+00:00", "traceback": "Traceback (most recent call last):\n  File \"app_0_2_0/tasks.py\", line 65, in second_link\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-26T19:05:15.803096+00:00"}]', NULL, '2026-12-26 19:05:15.795131+00', '2026-12-26 19:06:15.814164+00', 'retry', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (22, 'default', 0, 'upgrade_app.tasks.retried', 'default', '{"args":["member retrying"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, '[{"worker": "9d3ce328-cd2b-4d2d-ab33-dd3fddb609c2", "attempt": 1, "exception": "builtins.ValueError", "failed_at": "2026-12-26T19:05:15.78202+00:00", "traceback": "Traceback (most recent call last):\n  File \"upgrade_app/tasks.py\", line 15, in retried\n    fail_before_upgrade()\n    ~~~~~~~~~~~~~~~~~~~^^\n  File \"upgrade_app/calls.py\", line 17, in fail_before_upgrade\n    raise ValueError(\"failed before the upgrade\")\nValueError: failed before the upgrade\n", "started_at": "2026-12-26T19:05:15.780919+00:00"}]', NULL, '2026-12-26 19:05:14.55385+00', '2026-12-26 19:06:15.814164+00', 'retry', 21, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (26, 'default', 0, 'upgrade_app.tasks.snoozed', 'default', '{"args":["child snoozed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 0, NULL, NULL, '2026-12-26 19:05:15.757723+00', '2026-12-26 19:06:15.814164+00', 'snoozed', 24, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (32, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["delayed"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.524703+00', '2026-12-26 19:10:27.524152+00', 'scheduled', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (33, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["not due"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.531023+00', '2027-01-25 19:05:27.52648+00', 'scheduled', NULL, NULL, NULL, NULL);
INSERT INTO public.pgbus_delayed VALUES (40, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced"],"kwargs":{"revision":2},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.571266+00', '2026-12-26 19:06:27.573216+00', 'debounced', NULL, NULL, NULL, '38b4a64fe8c39ce4796afedfcc53fa6670caf199f0b4d12e5d7b68251f024bfd');
INSERT INTO public.pgbus_delayed VALUES (42, 'default', 0, 'app_0_2_0.tasks.debounced', 'default', '{"args":["debounced again"],"kwargs":{"revision":1},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.574596+00', '2026-12-26 19:06:27.574596+00', 'debounced', NULL, NULL, NULL, '0672860c3a8042eeba12c1c0056076896ca2b7423ff6c4cbd3af3100b79c4133');
INSERT INTO public.pgbus_election VALUES ('dispatcher', 'dc6df9be-7dc6-43f5-8cbd-19503c60579c', '2026-12-26 19:05:47.464067+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-handled', '2026-12-26 19:05:14.556758+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-ready', '2026-12-26 19:05:27.610059+00');
INSERT INTO public.pgbus_inbox_messages VALUES ('default', 'message-refused', '2026-12-26 19:05:27.611974+00');
INSERT INTO public.pgbus_inboxes VALUES ('default', 'd4be9adb-6881-4d85-a7b1-d1ff2d002980', '2026-12-26 19:05:17.975803+00', '2026-12-26 19:05:17.975675+00', NULL, '', NULL, 0, 0, 0, 0, 0, NULL, '{"bytes": 0, "max_age": 604800.0, "pending": 0, "messages": 0, "replicas": 3, "max_bytes": null, "max_payload": 1048576, "discards_old": true, "max_messages": null, "last_sequence": 0, "dropped_unread": 0, "first_sequence": 0, "unacknowledged": 0, "first_stored_at": null, "duplicate_window": 120.0, "acknowledged_floor": 0, "needs_subscription": false}');
INSERT INTO public.pgbus_levels VALUES ('default', 0, false, '2026-12-26 19:05:14.451236+00');
INSERT INTO public.pgbus_levels VALUES ('@events', 0, false, '2026-12-26 19:05:14.467868+00');
INSERT INTO public.pgbus_levels VALUES ('mail', 10, false, '2026-12-26 19:05:27.486964+00');
INSERT INTO public.pgbus_messages VALUES (27, 'default', 0, 'upgrade_app.tasks.interrupted', 'default', '{"args":["running"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, NULL, '2026-12-26 19:05:16.294261+00', 20, false, true, false, '2026-12-26 19:05:57.460392+00', '2026-12-26 19:05:16.294261+00', '2026-12-26 19:05:17.527791+00', 'dc6df9be-7dc6-43f5-8cbd-19503c60579c', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (28, 'default', 0, 'upgrade_app.tasks.limited', 'default', '{"args":["slot holder"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"limit": {"key": "printer", "name": "", "to": 1, "duration": 900.0, "on_conflict": "block"}}', '2026-12-26 19:05:16.296076+00', 21, false, true, false, '2026-12-26 19:05:57.460392+00', '2026-12-26 19:05:16.300721+00', '2026-12-26 19:05:17.527791+00', 'dc6df9be-7dc6-43f5-8cbd-19503c60579c', NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (29, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":2},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 1, 1, NULL, '{"idempotent": true}', '2026-12-26 19:05:16.303219+00', 22, false, true, false, '2026-12-26 19:05:57.460392+00', '2026-12-26 19:05:16.303219+00', '2026-12-26 19:05:17.527791+00', 'dc6df9be-7dc6-43f5-8cbd-19503c60579c', NULL, '00000000-0000-0000-0000-000000000002', 'orders.interrupted', false);
INSERT INTO public.pgbus_messages VALUES (30, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["ready"],"kwargs":{"value":["Zoë",1,null]},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.478723+00', 23, false, false, false, NULL, '2026-12-26 19:05:27.478723+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (31, 'mail', 10, 'upgrade_app.tasks.echo', 'default', '{"args":["ready with priority"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.48466+00', 24, false, false, false, NULL, '2026-12-26 19:05:27.48466+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (34, 'default', 0, 'upgrade_app.tasks.unique', 'default', '{"args":["unique"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "unique", "name": "", "strategy": "until_executed", "on_conflict": "reject"}}', '2026-12-26 19:05:27.540084+00', 25, false, false, false, NULL, '2026-12-26 19:05:27.540084+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (37, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":1},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2026-12-26 19:05:27.561664+00', 26, false, false, false, NULL, '2026-12-26 19:05:27.561664+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000001', 'orders.handled', false);
INSERT INTO public.pgbus_messages VALUES (38, '@events', 0, 'upgrade_app.handlers.on_order', 'default', '{"payload":{"order":3},"headers":{"origin":"web"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"idempotent": true}', '2026-12-26 19:05:27.56405+00', 27, false, false, false, NULL, '2026-12-26 19:05:27.56405+00', NULL, NULL, NULL, '00000000-0000-0000-0000-000000000003', 'orders.ready', false);
INSERT INTO public.pgbus_messages VALUES (39, 'default', 0, 'app_0_2_0.tasks.receiving', 'default', '{"args":["sent early"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.569779+00', 28, false, false, false, NULL, '2026-12-26 19:05:27.569779+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (43, 'default', 0, 'app_0_2_0.tasks.secret', 'default', '{"args":["secret"],"kwargs":{"token":"hunter2-hunter2"},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, '{"unique": {"key": "hunter2-hunter2", "name": "********", "strategy": "until_executed", "on_conflict": "reject"}}', '2026-12-26 19:05:27.576645+00', 29, false, false, false, NULL, '2026-12-26 19:05:27.576645+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (44, 'default', 0, 'app_0_2_0.tasks.always_fails', 'default', '{"options":{"max_attempts":1,"timeout":30.0},"args":["one attempt"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.579125+00', 30, false, false, false, NULL, '2026-12-26 19:05:27.579125+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (45, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"options":{"expires":1.0},"args":["expired"],"kwargs":{},"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.580433+00', 31, false, false, false, NULL, '2026-12-26 19:05:27.580433+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (46, 'default', 0, 'app_0_2_0.tasks.typed', 'default', '{"args":["typed"],"kwargs":{"value":{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}},"types":[[["kwargs","value","id"],"uuid"],[["kwargs","value","price"],"decimal"],[["kwargs","value","day"],"date"],[["kwargs","value","at"],"datetime"],[["kwargs","value","wait"],"timedelta"],[["kwargs","value","by_number"],"keys","int"]],"context":{"language":"en-us","timezone":"America/Chicago"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.581725+00', 32, false, false, false, NULL, '2026-12-26 19:05:27.581725+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (47, 'default', 0, 'app_0_2_0.tasks.in_context', 'default', '{"args":["in context"],"kwargs":{},"context":{"language":"de","timezone":"Asia/Tokyo","app_0_2_0.middleware.TenantMiddleware":"acme"}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.587329+00', 33, false, false, false, NULL, '2026-12-26 19:05:27.587329+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (49, 'default', 0, 'django_pgbus.tasks.batching.hooks.hooks_not_completed', 'default', '{"args":[48],"kwargs":{}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.590371+00', 34, false, false, false, NULL, '2026-12-26 19:05:27.592747+00', NULL, NULL, 48, NULL, NULL, false);
INSERT INTO public.pgbus_messages VALUES (50, 'default', 0, 'upgrade_app.tasks.echo', 'default', '{"args":["message ready"],"kwargs":{}}', 0, 0, NULL, NULL, '2026-12-26 19:05:27.610443+00', 35, false, false, false, NULL, '2026-12-26 19:05:27.610443+00', NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000001', 'upgrade_app.handlers.on_order', 10, 1, '2026-12-26 19:05:15.767574+00', '2026-12-26 19:05:15.797719+00', NULL, '2026-12-26 19:05:15.797719+00');
INSERT INTO public.pgbus_processed_events VALUES ('00000000-0000-0000-0000-000000000002', 'upgrade_app.handlers.on_order', 29, 1, '2026-12-26 19:05:17.537123+00', '2026-12-26 19:05:27.465064+00', '2026-12-26 19:05:57.465064+00', NULL);
INSERT INTO public.pgbus_progress VALUES (14, 1, 1, 2, 'half', '2026-12-26 19:05:15.789104+00', '2027-01-02 20:05:15.789104+00');
INSERT INTO public.pgbus_rate_limits VALUES ('carrier', '', 1, 300, 1, '2026-12-26 19:10:16.778677+00', '2026-12-26 19:10:16.578677+00', '[]');
INSERT INTO public.pgbus_run_counts VALUES (1, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'upgrade_app.tasks.retried', false, 0, 2, 0, 0, 0, 0, 0.014632454999969013, 2.446181182000032, 0.013530862000038724, '{1,0,1,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,2,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (2, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'upgrade_app.tasks.tried_once', false, 0, 0, 3, 0, 0, 0, 0.10316403700005594, 3.664230145000147, 0.05045100699999239, '{0,0,1,1,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,3,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (3, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'upgrade_app.tasks.echo', false, 5, 0, 0, 0, 0, 0, 0.12805552999986958, 4.923406372000159, 0.06514609599992127, '{2,1,0,0,2,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,1,0,0,0,0,4,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (4, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'upgrade_app.tasks.snoozed', false, 0, 0, 0, 2, 0, 0, 0.05534558199997264, 1.251451032000091, 0.053417134000028454, '{1,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,1,0,0,0,0,1,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (5, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'app_0_2_0.tasks.sleeping', false, 0, 0, 0, 1, 0, 0, 0.06058209499997247, 1.1687520360001145, 0.06058209499997247, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (6, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'app_0_2_0.tasks.gathering', false, 0, 0, 0, 1, 0, 0, 0.05830292699999973, 1.1863932940000268, 0.05830292699999973, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (7, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'app_0_2_0.tasks.receiving', false, 0, 0, 0, 1, 0, 0, 0.07478658700006235, 1.1726682639999808, 0.07478658700006235, '{0,0,0,0,1,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (8, 'raw', '2026-12-26 19:05:15.923137+00', '@events', 'upgrade_app.handlers.on_order', true, 1, 0, 0, 0, 0, 0, 0.001992914999959794, 1.3127161569999544, 0.001992914999959794, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (9, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'app_0_2_0.tasks.first_link', false, 1, 0, 0, 0, 0, 0, 0.004971981000039705, 1.2495062510000707, 0.004971981000039705, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (10, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'app_0_2_0.tasks.rate_limited', false, 1, 0, 0, 0, 0, 0, 0.0031653229999619725, 1.2449566589999677, 0.0031653229999619725, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,0,0,0,0,0,0,0,1,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_run_counts VALUES (11, 'raw', '2026-12-26 19:05:15.923137+00', 'default', 'app_0_2_0.tasks.second_link', false, 0, 1, 0, 0, 0, 0, 0.0023972830000502654, 0.00693707400000676, 0.0023972830000502654, '{1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0}', '{0,1,0,0,0,0,0,0,0,0,0,0,0,0,0,0}');
INSERT INTO public.pgbus_schedule_versions VALUES ('4469a4791f1ca28374b369b410d9c481', '2026-12-26 19:05:15.611369+00', '2026-12-26 19:05:47.465372+00');
INSERT INTO public.pgbus_schedules VALUES (1, 'app_0_2_0.tasks.leap_day', 'app_0_2_0.tasks.leap_day', '{"args":[],"kwargs":{}}', NULL, NULL, NULL, '0 0 29 2 *', NULL, 'UTC', 'latest', 100, 'allow', '["4469a4791f1ca28374b369b410d9c481"]', NULL, NULL, '', '2028-02-29 00:00:00+00', '2028-02-29 00:00:00+00', NULL, NULL, NULL, NULL, '', NULL, '2026-12-26 19:05:15.635476+00');
INSERT INTO public.pgbus_schedules VALUES (2, 'due', 'upgrade_app.tasks.echo', '{"args":["scheduled"],"kwargs":{}}', NULL, NULL, NULL, NULL, '00:05:00', 'America/Chicago', 'latest', 100, 'allow', NULL, NULL, NULL, '', '2026-12-26 19:10:00+00', '2026-12-26 19:10:00+00', NULL, NULL, NULL, NULL, '', NULL, '2026-12-26 19:05:27.598086+00');
INSERT INTO public.pgbus_schedules VALUES (3, 'paused', 'upgrade_app.tasks.echo', '{"args":["scheduled while paused"],"kwargs":{}}', NULL, NULL, NULL, '* * * * *', NULL, 'Europe/Berlin', 'latest', 100, 'allow', NULL, NULL, '2026-12-26 19:05:27.607963+00', '', '2026-12-26 19:06:00+00', '2026-12-26 19:06:00+00', NULL, NULL, NULL, NULL, '', NULL, '2026-12-26 19:05:27.604013+00');
INSERT INTO public.pgbus_semaphore_slots VALUES (28, 'printer', 1, 900, '2026-12-26 19:20:27.462785+00', '2026-12-26 19:05:16.300721+00');
INSERT INTO public.pgbus_semaphores VALUES ('printer', '', 1);
INSERT INTO public.pgbus_steps VALUES (11, 'before sleep', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2026-12-26 19:05:15.722416+00', '2026-12-26 19:05:15.728318+00');
INSERT INTO public.pgbus_steps VALUES (11, 'declined', 'step', 2, 'failed', '{"classes":["django_pgbus.exceptions:GiveUp","builtins:Exception"],"args":["no funds"],"attributes":{"reason":"no funds"}}', NULL, NULL, NULL, false, 1, '2026-12-26 19:05:15.734286+00', '2026-12-26 19:05:15.735643+00');
INSERT INTO public.pgbus_steps VALUES (12, 'before receiving', 'step', 1, 'done', '{"id":"00000000-0000-0000-0000-000000000007","price":"1.10","day":"2026-02-28","at":"2026-02-28T12:30:00+00:00","wait":"P0DT00H01M30S","by_number":{"404":"not found"}}
[[["result","id"],"uuid"],[["result","price"],"decimal"],[["result","day"],"date"],[["result","at"],"datetime"],[["result","wait"],"timedelta"],[["result","by_number"],"keys","int"]]', NULL, NULL, NULL, false, 1, '2026-12-26 19:05:15.725219+00', '2026-12-26 19:05:15.746972+00');
INSERT INTO public.pgbus_steps VALUES (11, 'nap', 'sleep', 3, 'waiting', NULL, NULL, NULL, '2026-12-26 19:06:15.747354+00', false, 1, '2026-12-26 19:05:15.735004+00', NULL);
INSERT INTO public.pgbus_steps VALUES (13, 'children', 'gather', 1, 'waiting', '{"children": [25, 26]}', NULL, 24, NULL, false, 1, '2026-12-26 19:05:15.738916+00', NULL);
INSERT INTO public.pgbus_steps VALUES (12, 'paid', 'receive', 2, 'waiting', NULL, 'receiving', NULL, NULL, false, 1, '2026-12-26 19:05:15.749765+00', NULL);
INSERT INTO public.pgbus_stream_1_p0 VALUES (1, '2026-12-26 19:05:14.469045+00', '{"number":1}');
INSERT INTO public.pgbus_stream_1_p0 VALUES (2, '2026-12-26 19:05:14.469045+00', '{"number":2}');
INSERT INTO public.pgbus_stream_1_p0 VALUES (3, '2026-12-26 19:05:14.469045+00', '{"number":3}');
INSERT INTO public.pgbus_stream_1_p0 VALUES (4, '2026-12-26 19:05:14.469045+00', '{"number":4}');
INSERT INTO public.pgbus_stream_1_p0 VALUES (5, '2026-12-26 19:05:16.304764+00', '{"number":5}');
INSERT INTO public.pgbus_stream_1_p0 VALUES (6, '2026-12-26 19:05:27.566376+00', '{"number":6}');
INSERT INTO public.pgbus_stream_1_p0 VALUES (7, '2026-12-26 19:05:27.566376+00', '{"number":7}');
INSERT INTO public.pgbus_stream_2_p0 VALUES (1, '2026-12-26 19:05:27.617158+00', '{"database":"east","shard":46,"job":{"task":"upgrade_app.tasks.echo"},"masked_context":{"language":"en-us","timezone":"America/Chicago"},"call":{"args":["remote"],"kwargs":{}}}');
INSERT INTO public.pgbus_stream_cursors VALUES (1, 0, 0, 0, 0, NULL, 1, '7723690851692859755/16913', 0);
INSERT INTO public.pgbus_stream_cursors VALUES (2, 5, 1, 0, 0, NULL, 1, '7723690851692859755/16870', 0);
INSERT INTO public.pgbus_stream_exceptions VALUES (1, 2, 'ready', 1, '2026-12-26 19:06:15.699225+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2026-12-26 19:05:15.699225+00', '2026-12-26 19:05:15.699225+00', NULL, NULL, 2, false, NULL);
INSERT INTO public.pgbus_stream_exceptions VALUES (2, 3, 'dead', 1, '2026-12-26 19:05:15.699225+00', NULL, NULL, NULL, 'builtins.ValueError', 'Traceback (most recent call last):
  File "upgrade_app/streams.py", line 17, in on_entry
    fail_before_upgrade()
    ~~~~~~~~~~~~~~~~~~~^^
  File "upgrade_app/calls.py", line 17, in fail_before_upgrade
    raise ValueError("failed before the upgrade")
ValueError: failed before the upgrade
', '2026-12-26 19:05:15.699225+00', '2026-12-26 19:05:15.699225+00', '{"number":3}', '2026-12-26 19:05:14.469045+00', 2, false, NULL);
INSERT INTO public.pgbus_stream_groups VALUES (1, 'relay', 'django_pgbus.brokers.remote.relay()', false, false, NULL, '2026-12-26 19:05:15.606313+00', '2026-12-26 19:05:17.467352+00', 2, NULL, NULL, 0, '');
INSERT INTO public.pgbus_stream_groups VALUES (2, 'totals', 'upgrade_app.streams.on_entry', false, false, NULL, '2026-12-26 19:05:15.616264+00', '2026-12-26 19:05:17.471949+00', 1, NULL, NULL, 0, '');
INSERT INTO public.pgbus_stream_leases VALUES (2, 'fecfa98f-ea2b-4e34-95f5-a46da8d9511b', 4, 5, 'dc6df9be-7dc6-43f5-8cbd-19503c60579c', '2026-12-26 19:05:57.467777+00', 0, '2026-12-26 19:05:17.496407+00', 2);
INSERT INTO public.pgbus_streams VALUES (1, 'ledger', 1000, NULL, false, '2026-12-26 19:05:14.405666+00');
INSERT INTO public.pgbus_streams VALUES (2, 'pgbus.remote', 10000000, '7 days', false, '2026-12-26 19:05:14.424031+00');
INSERT INTO public.pgbus_subscriptions VALUES (1, 'orders.#', 'upgrade_app.handlers.on_order', '@events', 0, true, 'orders', '', '^\.orders(?:\.[^.]+)*$', '2026-12-26 19:05:14.403628+00', '2026-12-26 19:05:17.500656+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('unique', '', 34, NULL, 'until_executed', 'default', '2026-12-26 19:05:27.540084+00');
INSERT INTO public.pgbus_uniqueness_keys VALUES ('hunter2-hunter2', '********', 43, NULL, 'until_executed', 'default', '2026-12-26 19:05:27.576645+00');
INSERT INTO public.pgbus_workers VALUES ('dc6df9be-7dc6-43f5-8cbd-19503c60579c', '5e668839-93c2-44d9-84b7-8bd3165c51d0', 'old', 'host', 16826, '0.1.0', '*,@*: 10', 10, 0, 0, 'running', true, '00:00:30', '2026-12-26 19:05:17.460706+00', '2026-12-26 19:05:17.460706+00', 'ledger/totals, pgbus.remote/relay');
INSERT INTO public.pgbus_workflow_messages VALUES (1, 'sent early', '"stored message"', '2026-12-26 19:05:27.567464+00', '2027-01-02 19:05:27.567464+00', false);
INSERT INTO public.pgbus_workflow_waits VALUES (11, 1, 'nap', NULL, true);
INSERT INTO public.pgbus_workflow_waits VALUES (12, 1, 'paid', 'receiving', true);
INSERT INTO public.pgbus_workflow_waits VALUES (13, 1, 'children', 'pgbus:batch:24', true);
SELECT pg_catalog.setval('public.app_calls_id_seq', 27, true);
SELECT pg_catalog.setval('public.django_migrations_id_seq', 23, true);
SELECT pg_catalog.setval('public.pgbus_batch_counts_id_seq', 10, true);
SELECT pg_catalog.setval('public.pgbus_event_counts_id_seq', 1, false);
SELECT pg_catalog.setval('public.pgbus_position', 35, true);
SELECT pg_catalog.setval('public.pgbus_run_counts_id_seq', 11, true);
SELECT pg_catalog.setval('public.pgbus_schedules_id_seq', 3, true);
SELECT pg_catalog.setval('public.pgbus_stream_1_position', 7, true);
SELECT pg_catalog.setval('public.pgbus_stream_2_position', 1, true);
SELECT pg_catalog.setval('public.pgbus_stream_exceptions_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_stream_groups_id_seq', 4, true);
SELECT pg_catalog.setval('public.pgbus_stream_keys_id_seq', 1, false);
SELECT pg_catalog.setval('public.pgbus_stream_leases_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_streams_id_seq', 2, true);
SELECT pg_catalog.setval('public.pgbus_subscriptions_id_seq', 3, true);
SELECT pg_catalog.setval('public.pgbus_task_id', 51, true);
SELECT pg_catalog.setval('public.pgbus_workflow_messages_id_seq', 1, true);
ALTER TABLE ONLY public.app_calls
    ADD CONSTRAINT app_calls_pkey PRIMARY KEY (id);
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
ALTER TABLE ONLY public.pgbus_levels
    ADD CONSTRAINT pgbus_levels_pkey PRIMARY KEY (queue, priority, suspect);
ALTER TABLE ONLY public.pgbus_messages
    ADD CONSTRAINT pgbus_messages_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.pgbus_processed_events
    ADD CONSTRAINT pgbus_processed_events_pkey PRIMARY KEY (event_id, handler);
ALTER TABLE ONLY public.pgbus_progress
    ADD CONSTRAINT pgbus_progress_pkey PRIMARY KEY (job_id);
ALTER TABLE ONLY public.pgbus_queue_states
    ADD CONSTRAINT pgbus_queue_states_pkey PRIMARY KEY (queue);
ALTER TABLE ONLY public.pgbus_rate_limits
    ADD CONSTRAINT pgbus_rate_limits_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.pgbus_run_counts
    ADD CONSTRAINT pgbus_run_counts_pkey PRIMARY KEY (id);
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
ALTER TABLE ONLY public.pgbus_stream_1
    ADD CONSTRAINT pgbus_stream_1_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY public.pgbus_stream_1_p0
    ADD CONSTRAINT pgbus_stream_1_p0_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY public.pgbus_stream_1_p1
    ADD CONSTRAINT pgbus_stream_1_p1_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY public.pgbus_stream_1_p2
    ADD CONSTRAINT pgbus_stream_1_p2_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY public.pgbus_stream_2
    ADD CONSTRAINT pgbus_stream_2_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY public.pgbus_stream_2_p0
    ADD CONSTRAINT pgbus_stream_2_p0_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY public.pgbus_stream_2_p1
    ADD CONSTRAINT pgbus_stream_2_p1_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY public.pgbus_stream_2_p2
    ADD CONSTRAINT pgbus_stream_2_p2_pkey PRIMARY KEY ("position");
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
ALTER TABLE ONLY public.pgbus_uniqueness_keys
    ADD CONSTRAINT pgbus_uniqueness_keys_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.pgbus_workers
    ADD CONSTRAINT pgbus_workers_pkey PRIMARY KEY (id);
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
CREATE INDEX pgbus_blocked_line ON public.pgbus_blocked_executions USING btree (waits_for, key, due_at, priority DESC, id) WHERE (waits_for IS NOT NULL);
CREATE INDEX pgbus_blocked_parked ON public.pgbus_blocked_executions USING btree (parked_at);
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
CREATE INDEX pgbus_mailbox_expiry ON public.pgbus_workflow_messages USING btree (expires_at);
CREATE INDEX pgbus_mailbox_key ON public.pgbus_workflow_messages USING btree (key, id);
CREATE INDEX pgbus_mailbox_unchecked ON public.pgbus_workflow_messages USING btree (id) WHERE (NOT checked);
CREATE INDEX pgbus_messages_batch ON public.pgbus_messages USING btree (batch_id, id) WHERE (batch_id IS NOT NULL);
CREATE INDEX pgbus_messages_event ON public.pgbus_messages USING btree (event_id, id) WHERE (event_id IS NOT NULL);
CREATE INDEX pgbus_messages_line ON public.pgbus_messages USING btree (queue, priority, suspect, "position");
CREATE INDEX pgbus_processed_events_done ON public.pgbus_processed_events USING btree (completed_at) WHERE (completed_at IS NOT NULL);
CREATE INDEX pgbus_processed_events_pending ON public.pgbus_processed_events USING btree (message_id) WHERE (completed_at IS NULL);
CREATE INDEX pgbus_progress_check ON public.pgbus_progress USING btree (check_at);
CREATE INDEX pgbus_queue_states_queue_26eb69d0_like ON public.pgbus_queue_states USING btree (queue varchar_pattern_ops);
CREATE INDEX pgbus_rate_limits_key_ccea2fa7_like ON public.pgbus_rate_limits USING btree (key text_pattern_ops);
CREATE INDEX pgbus_rates_idle ON public.pgbus_rate_limits USING btree (next_at) WHERE (wake_at IS NULL);
CREATE INDEX pgbus_rates_wake ON public.pgbus_rate_limits USING btree (wake_at) WHERE (wake_at IS NOT NULL);
CREATE INDEX pgbus_run_counts_span ON public.pgbus_run_counts USING btree (resolution, bucket);
CREATE INDEX pgbus_schedule_versions_fingerprint_7290617c_like ON public.pgbus_schedule_versions USING btree (fingerprint varchar_pattern_ops);
CREATE INDEX pgbus_schedules_due ON public.pgbus_schedules USING btree (due_at) WHERE ((paused_at IS NULL) AND (removed_at IS NULL));
CREATE INDEX pgbus_schedules_in_code ON public.pgbus_schedules USING btree (id) WHERE (declared_by IS NOT NULL);
CREATE INDEX pgbus_semaphores_key_443e9bb9_like ON public.pgbus_semaphores USING btree (key text_pattern_ops);
CREATE INDEX pgbus_slots_leased ON public.pgbus_semaphore_slots USING btree (leased_until) WHERE (leased_until IS NOT NULL);
CREATE INDEX pgbus_steps_batch ON public.pgbus_steps USING btree (batch_id) WHERE (batch_id IS NOT NULL);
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
ALTER INDEX public.pgbus_stream_1_pkey ATTACH PARTITION public.pgbus_stream_1_p0_pkey;
ALTER INDEX public.pgbus_stream_1_pkey ATTACH PARTITION public.pgbus_stream_1_p1_pkey;
ALTER INDEX public.pgbus_stream_1_pkey ATTACH PARTITION public.pgbus_stream_1_p2_pkey;
ALTER INDEX public.pgbus_stream_2_pkey ATTACH PARTITION public.pgbus_stream_2_p0_pkey;
ALTER INDEX public.pgbus_stream_2_pkey ATTACH PARTITION public.pgbus_stream_2_p1_pkey;
ALTER INDEX public.pgbus_stream_2_pkey ATTACH PARTITION public.pgbus_stream_2_p2_pkey;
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
