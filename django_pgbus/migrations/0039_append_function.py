"""
Add pgbus_append(stream, payload), with which triggers and other programs append to a stream by its name.

The functions have only their caller's privileges. As in 0035, a BEGIN ATOMIC body finds the schema, so that they work
under any search_path and in a renamed schema.
"""

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration

# An EXCEPTION block would cost a subtransaction for each row of a bulk write. The function therefore takes the position
# itself, and looks for its partition before it inserts.
APPEND = """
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
"""
INNER = "pgbus_append_in(home name, stream text, stream_id bigint, size bigint, payload json)"

CREATE = f"""
    DO $do$
    DECLARE
        home name;
        table_owner name;
        payload_type text;
    BEGIN
        SELECT nspname, pg_get_userbyid(relowner) INTO STRICT home, table_owner
        FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
        WHERE pg_class.oid = 'pgbus_streams'::regclass;
        EXECUTE format('CREATE OR REPLACE FUNCTION %I.{INNER} RETURNS bigint LANGUAGE plpgsql AS %L', home, $body${APPEND}$body$);
        EXECUTE format('ALTER FUNCTION %I.{INNER} OWNER TO %I', home, table_owner);
        -- Without `text`, a literal would be ambiguous.
        FOREACH payload_type IN ARRAY ARRAY['json', 'jsonb', 'text'] LOOP
            EXECUTE format(
                $outer$
                CREATE OR REPLACE FUNCTION %1$I.pgbus_append(stream text, payload %2$s) RETURNS bigint LANGUAGE sql
                BEGIN ATOMIC
                    SELECT %1$I.pgbus_append_in(
                        (pg_identify_object_as_address('pg_class'::regclass, 'pgbus_streams'::regclass, 0)).object_names[1],
                        stream, min(log.id), min(log.partition_size), payload::json
                    )
                    FROM pgbus_streams AS log
                    WHERE log.name = stream;
                END
                $outer$, home, payload_type
            );
            EXECUTE format('ALTER FUNCTION %I.pgbus_append(text, %s) OWNER TO %I', home, payload_type, table_owner);
        END LOOP;
    END
    $do$
"""  # noqa: S608
DROP = f"DROP FUNCTION pgbus_append(text, json), pgbus_append(text, jsonb), pgbus_append(text, text), {INNER}"


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0038_dead_entries"),
    ]

    operations = [
        migrations.RunSQL(sql=[CREATE], reverse_sql=[DROP]),
    ]
