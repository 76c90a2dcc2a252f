"""The read-only statement with which `pgbus_doctor` inspects dead rows and autovacuum."""

from django_pgbus.storage.postgres import Statement

# Read the row counts and vacuum state of the pgbus tables, including the partitions of streams. PostgreSQL's statistics
# may be a few seconds old.
#
#   autovacuum     the server's setting, which is the same in every row
#   since          the seconds since the last vacuum, or NULL if the statistics record none
#   fillfactor     the table's option, or PostgreSQL's default of 100
#   switched_off   whether autovacuum is disabled for the table, or for the TOAST table that holds its large values
TABLES = Statement(
    sql="""
    SELECT class.relname::text AS name,
           current_setting('autovacuum')::boolean AS autovacuum,
           stats.n_live_tup AS live,
           stats.n_dead_tup AS dead,
           extract(
               epoch FROM statement_timestamp() - greatest(stats.last_autovacuum, stats.last_vacuum)
           )::float8 AS since,
           coalesce(
               (
                   SELECT options.value::int
                   FROM pg_options_to_table(class.reloptions) AS options (name, value)
                   WHERE options.name = 'fillfactor'
               ),
               100
           ) AS fillfactor,
           EXISTS (
               SELECT 1
               FROM pg_options_to_table(class.reloptions || toast.reloptions) AS options (name, value)
               WHERE options.name = 'autovacuum_enabled'
                 AND NOT options.value::boolean
           ) AS switched_off
    FROM pg_class AS class
    JOIN pg_stat_user_tables AS stats ON stats.relid = class.oid
    LEFT JOIN pg_class AS toast ON toast.oid = class.reltoastrelid
    WHERE class.relname LIKE 'pgbus\\_%%'
      AND class.relkind = 'r'
      AND pg_table_is_visible(class.oid)
    ORDER BY stats.n_dead_tup DESC, class.relname
    LIMIT 2000
    """
)
