"""
Let a role that does not own the tables create logs, and create and drop their partitions.

The functions run as the owner of pgbus_streams. They take only numbers, pin search_path, touch only tables of that
owner, and require the table privilege that the operation corresponds to.
"""

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration

# Inside SECURITY DEFINER current_user is the owner, but the setting `role` still names the caller's SET ROLE.
DECLARE = """
    DECLARE
        caller name := coalesce(nullif(current_setting('role'), 'none'), session_user);
        parent text := format('%I.%I', <schema>, 'pgbus_stream_' || stream);
"""
CHILD = "child text := format('%I.%I', <schema>, 'pgbus_stream_' || stream || '_p' || number);"
# A table of another role could carry expressions that would run with the owner's privileges.
REQUIRE = """
        IF NOT has_table_privilege(caller, parent, '{privilege}') OR EXISTS (
            SELECT FROM pg_class
            WHERE oid IN (to_regclass(parent), to_regclass(child)) AND pg_get_userbyid(relowner) <> current_user
        ) THEN
            RAISE insufficient_privilege USING MESSAGE = format(
                'permission denied for %s: role %s needs {privilege} on it, and role %s must own it and its partitions',
                parent, caller, current_user
            );
        END IF;
"""
ADD_TRIGGER = """
        EXECUTE format(
            'CREATE OR REPLACE TRIGGER pgbus_take_transaction_id BEFORE INSERT ON %s FOR EACH STATEMENT '
            'EXECUTE FUNCTION %I.pgbus_take_transaction_id()', {table}, <schema>
        );
        EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER pgbus_take_transaction_id', {table});
"""

CREATE_LOG = f"""
    {DECLARE}
        positions text := format('%I.%I', <schema>, 'pgbus_stream_' || stream || '_position');
        description text;
    BEGIN
        IF NOT has_table_privilege(caller, format('%I.pgbus_streams', <schema>), 'INSERT') THEN
            RAISE insufficient_privilege USING MESSAGE = format(
                'permission denied to create a stream: role %s needs INSERT on pgbus_streams', caller
            );
        END IF;
        EXECUTE format(
            'SELECT ''Stream '' || name || '', partitions of '' || partition_size FROM %I.pgbus_streams WHERE id = $1',
            <schema>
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
        {ADD_TRIGGER.format(table="parent")}
        EXECUTE format('COMMENT ON TABLE %s IS %L', parent, description);
        EXECUTE format('GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %I', parent, caller);
        EXECUTE format('GRANT USAGE, SELECT ON SEQUENCE %s TO %I', positions, caller);
    END
"""  # noqa: S608
ATTACH_PARTITION = f"""
    {DECLARE}
        {CHILD}
        size bigint;
    BEGIN
        {REQUIRE.format(privilege="INSERT")}
        EXECUTE format('SELECT partition_size FROM %I.pgbus_streams WHERE id = $1', <schema>)
            INTO STRICT size USING stream;
        -- No IF NOT EXISTS: it would accept a table that another role created after the check above.
        IF NOT EXISTS (
            SELECT FROM pg_class WHERE oid = to_regclass(child) AND pg_get_userbyid(relowner) = current_user
        ) THEN
            EXECUTE format('CREATE TABLE %s (LIKE %s INCLUDING ALL)', child, parent);
        END IF;
        {ADD_TRIGGER.format(table="child")}
        EXECUTE format(
            'ALTER TABLE %s ATTACH PARTITION %s FOR VALUES FROM (%s) TO (%s)',
            parent, child, number * size, (number + 1) * size
        );
    END
"""  # noqa: S608
DETACH_PARTITION = f"""
    {DECLARE}
        {CHILD}
    BEGIN
        {REQUIRE.format(privilege="DELETE")}
        EXECUTE format(
            'ALTER TABLE %s DETACH PARTITION %s %s', parent, child,
            (SELECT 'FINALIZE' FROM pg_inherits WHERE inhrelid = to_regclass(child) AND inhdetachpending)
        );
    END
"""  # noqa: S608
DROP_PARTITION = f"""
    {DECLARE}
        {CHILD}
    BEGIN
        {REQUIRE.format(privilege="DELETE")}
        EXECUTE format('DROP TABLE IF EXISTS %s', child);
    END
"""


def function(signature: str, body: str) -> migrations.RunSQL:
    """Return the operation that creates a function in the schema of pgbus_streams, owned by that table's owner."""
    return migrations.RunSQL(
        sql=[
            f"""
            DO $do$
            DECLARE
                home name;
                table_owner name;
            BEGIN
                SELECT nspname, pg_get_userbyid(relowner) INTO STRICT home, table_owner
                FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
                WHERE pg_class.oid = 'pgbus_streams'::regclass;
                EXECUTE format(
                    'CREATE OR REPLACE FUNCTION %I.{signature} RETURNS void LANGUAGE plpgsql '
                    'SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS %L',
                    home, replace($body${body}$body$, '<schema>', quote_literal(home) || '::text')
                );
                EXECUTE format('ALTER FUNCTION %I.{signature} OWNER TO %I', home, table_owner);
            END
            $do$
            """  # noqa: S608
        ],
        reverse_sql=[f"DROP FUNCTION {signature}"],
    )


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0010_backlogs_of_keys"),
    ]

    operations = [
        function("pgbus_create_log(stream bigint)", CREATE_LOG),
        function("pgbus_attach_partition(stream bigint, number bigint)", ATTACH_PARTITION),
        function("pgbus_detach_partition(stream bigint, number bigint)", DETACH_PARTITION),
        function("pgbus_drop_partition(stream bigint, number bigint)", DROP_PARTITION),
    ]
