"""
Let streams survive a restore, `pg_upgrade` and a renamed schema.

Cursors get an anchor, and the functions for runtime roles create tables that `pg_restore --clean` can drop. The tables of
existing streams are converted by 0053.
"""

from importlib import import_module

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration

PREVIOUS = import_module("django_pgbus.migrations.0011_functions_for_runtime_roles")

ADD_INDEX = """
        EXECUTE format('CREATE UNIQUE INDEX %I ON %s (position)', 'pgbus_stream_' || stream || '_pkey', parent);
        EXECUTE format('ALTER TABLE %s REPLICA IDENTITY USING INDEX %I', parent, 'pgbus_stream_' || stream || '_pkey');
"""
PREPARE_PARTITION = """
        EXECUTE format(
            'ALTER TABLE %s ALTER position SET DEFAULT nextval(%L::text)', child, 'pgbus_stream_' || stream || '_position'
        );
        IF to_regclass(child || '_position_idx') IS NOT NULL THEN
            EXECUTE format(
                'ALTER TABLE %s REPLICA IDENTITY USING INDEX %I',
                child, 'pgbus_stream_' || stream || '_p' || number || '_position_idx'
            );
        END IF;
"""


def after_trigger(body: str, table: str, statements: str) -> str:
    """Return a function's body with `statements` after the creation of the table's trigger."""
    trigger = PREVIOUS.ADD_TRIGGER.format(table=table)
    return body.replace(trigger, trigger + statements)


def function(name: str, parameters: list[str], old_body: str, body: str) -> migrations.RunSQL:
    """
    Return the operation that makes a function look up its schema when it is called.

    PostgreSQL stores a BEGIN ATOMIC body with object ids, so it follows a renamed schema. It passes the schema's name to
    a second function, which has only its caller's privileges.
    """
    declared = ", ".join(f"{parameter} bigint" for parameter in parameters)
    inner = f"{name}_in(home name, {declared})"
    (restore,) = PREVIOUS.function(f"{name}({declared})", old_body).sql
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
                    'CREATE OR REPLACE FUNCTION %I.{inner} RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS %L',
                    home, $body${body.replace("<schema>", "home")}$body$
                );
                EXECUTE format('ALTER FUNCTION %I.{inner} OWNER TO %I', home, table_owner);
                EXECUTE format(
                    $outer$
                    CREATE OR REPLACE FUNCTION %1$I.{name}({declared}) RETURNS void LANGUAGE sql
                    SECURITY DEFINER SET search_path = pg_catalog, pg_temp
                    BEGIN ATOMIC
                        SELECT %1$I.{name}_in(nspname, {", ".join(parameters)})
                        FROM pg_catalog.pg_class JOIN pg_catalog.pg_namespace ON pg_namespace.oid = relnamespace
                        WHERE pg_class.oid = 'pgbus_streams'::regclass;
                    END
                    $outer$, home
                );
            END
            $do$
            """  # noqa: S608
        ],
        reverse_sql=[restore, f"DROP FUNCTION {inner}"],
    )


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0034_on_call_permissions"),
    ]

    operations = [
        function(
            "pgbus_create_log",
            ["stream"],
            PREVIOUS.CREATE_LOG,
            after_trigger(PREVIOUS.CREATE_LOG.replace("PRIMARY KEY (position),", ""), "parent", ADD_INDEX),
        ),
        function(
            "pgbus_attach_partition",
            ["stream", "number"],
            PREVIOUS.ATTACH_PARTITION,
            after_trigger(PREVIOUS.ATTACH_PARTITION, "child", PREPARE_PARTITION),
        ),
        function("pgbus_detach_partition", ["stream", "number"], PREVIOUS.DETACH_PARTITION, PREVIOUS.DETACH_PARTITION),
        function("pgbus_drop_partition", ["stream", "number"], PREVIOUS.DROP_PARTITION, PREVIOUS.DROP_PARTITION),
        migrations.AddField(model_name="cursor", name="anchor", field=models.BigIntegerField(null=True)),
        migrations.AddField(model_name="cursor", name="anchored_at", field=models.DateTimeField(null=True)),
    ]
