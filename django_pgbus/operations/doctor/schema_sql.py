"""
The read-only statements with which `pgbus_doctor` reads from PostgreSQL's catalog what the migrations have created.

In `pg_class`, `relkind` is 'r' for a table and 'p' for a partitioned table. Only objects in the search path count.
"""

from django_pgbus.storage.postgres import Statement

# List the columns of these tables, without system columns (`attnum` < 0) and dropped ones. An identity column counts as
# having a default.
COLUMNS = Statement(
    sql="""
    SELECT ours.relname::text AS table_name,
           attribute.attname::text AS name,
           attribute.atthasdef OR attribute.attidentity <> '' AS has_default
    FROM pg_class AS ours
    JOIN pg_attribute AS attribute ON attribute.attrelid = ours.oid
    WHERE ours.relname = ANY (%(tables)s::text[])
      AND ours.relkind IN ('r', 'p')
      AND pg_table_is_visible(ours.oid)
      AND attribute.attnum > 0
      AND NOT attribute.attisdropped
    ORDER BY ours.relname, attribute.attnum
    LIMIT 5000
    """
)

# List the indexes of the pgbus tables. `is_usable` is false after a concurrent CREATE INDEX or REINDEX has failed.
# `columns` lists the key columns in their order, without those of an INCLUDE clause. An expression appears as ''.
INDEXES = Statement(
    sql="""
    SELECT ours.relname::text AS table_name,
           index.relname::text AS name,
           found.indisunique AS is_unique,
           found.indisprimary AS is_primary,
           found.indisvalid AND found.indisready AND found.indislive AS is_usable,
           found.indpred IS NOT NULL AS is_partial,
           ARRAY(
               SELECT coalesce(attribute.attname::text, '')
               FROM unnest(found.indkey::int2[]) WITH ORDINALITY AS key (number, place)
               LEFT JOIN pg_attribute AS attribute
                   ON attribute.attrelid = found.indrelid AND attribute.attnum = key.number
               WHERE key.place <= found.indnkeyatts
               ORDER BY key.place
           ) AS columns
    FROM pg_index AS found
    JOIN pg_class AS index ON index.oid = found.indexrelid
    JOIN pg_class AS ours ON ours.oid = found.indrelid
    WHERE ours.relname LIKE 'pgbus\\_%%'
      AND ours.relkind IN ('r', 'p')
      AND pg_table_is_visible(ours.oid)
    ORDER BY ours.relname, index.relname
    LIMIT 10000
    """
)

# List the constraints of these tables, each with its columns in their order. `kind` is 'c' for a check, 'f' for a foreign
# key, 'p' for a primary key and 'u' for a unique constraint. `is_valid` is false for one that was added as NOT VALID.
CONSTRAINTS = Statement(
    sql="""
    SELECT ours.relname::text AS table_name,
           found.conname::text AS name,
           found.contype::text AS kind,
           found.convalidated AS is_valid,
           ARRAY(
               SELECT attribute.attname::text
               FROM unnest(found.conkey) WITH ORDINALITY AS key (number, place)
               JOIN pg_attribute AS attribute ON attribute.attrelid = found.conrelid AND attribute.attnum = key.number
               ORDER BY key.place
           ) AS columns
    FROM pg_constraint AS found
    JOIN pg_class AS ours ON ours.oid = found.conrelid
    WHERE ours.relname = ANY (%(tables)s::text[])
      AND found.contype IN ('c', 'f', 'p', 'u')
      AND pg_table_is_visible(ours.oid)
    ORDER BY ours.relname, found.conname
    LIMIT 5000
    """
)

# List the triggers of a table that fire in an ordinary session: 'O' is the default, and 'A' means always.
ENABLED_TRIGGERS = Statement(
    sql="""
    SELECT tgname FROM pg_trigger WHERE tgrelid = to_regclass(%(table)s::text) AND tgenabled IN ('O', 'A')
    """
)

FUNCTION_EXISTS = Statement(
    sql="""
    SELECT EXISTS (SELECT FROM pg_proc WHERE proname = %(name)s::name AND pg_function_is_visible(oid)) AS is_there
    """
)

APPLIED = Statement(
    sql="""
    SELECT applied.name
    FROM django_migrations AS applied
    WHERE applied.app = 'pgbus'
    ORDER BY applied.name
    LIMIT 1000
    """
)

# Read the settings and the last value of the pgbus sequences.
# `last` is 0 for a sequence that was never used, and NULL for one that the role may not read. The privilege is tested
# first because reading without it raises an error before PostgreSQL 18.
SEQUENCES = Statement(
    sql="""
    SELECT ours.relname::text AS name,
           found.seqcache AS cache,
           found.seqincrement AS increment,
           found.seqcycle AS cycles,
           CASE WHEN has_sequence_privilege(ours.oid, 'USAGE, SELECT')
                THEN coalesce(pg_sequence_last_value(ours.oid), 0) END AS last
    FROM pg_sequence AS found
    JOIN pg_class AS ours ON ours.oid = found.seqrelid
    WHERE ours.relname = ANY (%(names)s::text[])
      AND pg_table_is_visible(ours.oid)
    ORDER BY ours.relname
    LIMIT 1000
    """
)
