"""
The read-only statements with which `pgbus_doctor` inspects privileges.

In `pg_class`, `relkind` is 'r' for a table, 'S' for a sequence, and 'p' for a partitioned table, which a stream's table is.
"""

from django_pgbus.storage.postgres import Statement

# Return the current role, and whether it may see what the sessions of other roles do.
ROLE = Statement(
    sql="""
    SELECT current_user::text AS role,
           pg_has_role(current_user, 'pg_read_all_stats', 'USAGE') AS sees_all
    """
)

# Return a row for each pgbus table, stream table and sequence, and for django_migrations, which workers read at startup.
#
#   lacking        the privileges that a worker needs on it and this role lacks. Workers also SELECT from the sequence
#                  pgbus_position, when they claim jobs.
#   hides_rows     whether row-level security applies to this role
#   is_unmanaged   whether it is a stream's table whose partitions this role cannot create and drop. The role can if it owns
#                  the table, or if the table has the same owner as pgbus's SECURITY DEFINER functions (`definer`), which
#                  then do it. Either owner also needs CREATE on the schema.
#   manager        the role that should own such a table
#
# The WHERE clause skips partitions, which are accessed through their parent table, and the sequences of identity columns
# (`deptype` 'i'), which need no privilege.
MISSING_PRIVILEGES = Statement(
    sql="""
    SELECT ours.relname::text AS name,
           ARRAY(
               SELECT wanted.privilege
               FROM unnest(
                   CASE
                       WHEN ours.relname = 'django_migrations' THEN ARRAY['SELECT']
                       WHEN ours.relname = 'pgbus_position' THEN ARRAY['USAGE', 'SELECT']
                       WHEN ours.relkind = 'S' THEN ARRAY['USAGE']
                       WHEN ours.relkind = 'p' THEN ARRAY['SELECT', 'INSERT', 'DELETE']
                       ELSE ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']
                   END
               ) WITH ORDINALITY AS wanted (privilege, place)
               WHERE NOT CASE
                   WHEN ours.relkind = 'S' THEN has_sequence_privilege(ours.oid, wanted.privilege)
                   ELSE has_table_privilege(ours.oid, wanted.privilege)
               END
               ORDER BY wanted.place
           ) AS lacking,
           ours.relkind <> 'S' AND row_security_active(ours.oid) AS hides_rows,
           ours.relkind = 'p' AND NOT CASE
               WHEN pg_has_role(ours.relowner, 'USAGE') THEN has_schema_privilege(ours.relnamespace, 'CREATE')
               ELSE coalesce(ours.relowner = definer.proowner, false)
                   AND has_schema_privilege(ours.relowner, ours.relnamespace, 'CREATE')
           END AS is_unmanaged,
           quote_ident(pg_get_userbyid(coalesce(definer.proowner, ours.relowner))) AS manager,
           ours.relnamespace::regnamespace::text AS schema
    FROM pg_class AS ours
    LEFT JOIN pg_proc AS definer ON definer.oid = to_regproc('pgbus_attach_partition')
    WHERE (ours.relname LIKE 'pgbus\\_%%' OR ours.relname = 'django_migrations')
      AND ours.relkind IN ('r', 'p', 'S')
      AND ours.relname !~ '^pgbus_stream_[0-9]+_p[0-9]+$'
      AND NOT EXISTS (
          SELECT FROM pg_depend AS depend
          WHERE depend.classid = 'pg_class'::regclass AND depend.objid = ours.oid AND depend.deptype = 'i'
            AND ours.relkind = 'S'
      )
      AND pg_table_is_visible(ours.oid)
    ORDER BY ours.relname
    LIMIT 2000
    """
)

# Find the pgbus tables, including partitions, that these roles can read or change without row-level security.
EXPOSED_TABLES = Statement(
    sql="""
    SELECT ours.oid::regclass::text AS name, array_agg(visitor.rolname::text) AS roles,
           ours.relnamespace::regnamespace::text AS schema, ours.relowner::regrole::text AS owner
    FROM pg_class AS ours
    JOIN pg_roles AS visitor ON visitor.rolname = ANY (%(roles)s::name[]) AND visitor.rolname <> current_user
    WHERE ours.relname LIKE 'pgbus\\_%%'
      AND ours.relkind IN ('r', 'p')
      AND NOT ours.relrowsecurity
      AND pg_table_is_visible(ours.oid)
      AND has_schema_privilege(visitor.oid, ours.relnamespace, 'USAGE')
      AND has_table_privilege(visitor.oid, ours.oid, 'SELECT, INSERT, UPDATE, DELETE')
    GROUP BY ours.oid, ours.relnamespace, ours.relowner
    ORDER BY name
    LIMIT 2000
    """
)

# Find schemas with pgbus tables that this role may not use. This explains why no pgbus table is visible, because
# PostgreSQL leaves a schema out of the search path if the role lacks USAGE on it.
CLOSED_SCHEMAS = Statement(
    sql="""
    SELECT ours.relnamespace::regnamespace::text AS name
    FROM pg_class AS ours
    WHERE ours.relname = 'pgbus_messages'
      AND NOT has_schema_privilege(ours.relnamespace, 'USAGE')
    ORDER BY name
    LIMIT 20
    """
)

# List those of the named functions that this role may not execute. Trigger functions need not be among the names, because
# PostgreSQL checks that privilege only when a trigger is created.
FORBIDDEN_FUNCTIONS = Statement(
    sql="""
    SELECT routine.oid::regprocedure::text AS name
    FROM pg_proc AS routine
    WHERE routine.proname = ANY (%(names)s::name[])
      AND pg_function_is_visible(routine.oid)
      AND NOT has_function_privilege(routine.oid, 'EXECUTE')
    ORDER BY name
    LIMIT 100
    """
)

FORBIDDEN_VIEWS = Statement(
    sql="""
    SELECT wanted.name
    FROM unnest(%(names)s::text[]) AS wanted (name)
    WHERE NOT has_table_privilege(wanted.name, 'SELECT')
    ORDER BY wanted.name
    """
)
