"""
Convert the stream tables that 0.3.0 or older created, and fill the history of schedules that 0.2.0 fired last.

Release 0.10.1 writes neither form, so its workers can go on. Every step commits separately and can be repeated.

`pg_restore --clean` drops each partition's primary key separately, which PostgreSQL refuses for an inherited one. A stream
therefore gets a unique index instead. Its entries are not rewritten. Appends wait while `convert_table()` builds the index,
so the partitions of a large stream are first indexed concurrently, until little enough is left.
"""

import json
import sys
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial

from django.db import DatabaseError, migrations
from psycopg.errors import UndefinedTable

from django_pgbus.migrations._base import OnlineMigration
from django_pgbus.storage.postgres.schema_changes import run_with_retries

# The most bytes of a stream's entries that are indexed while appends wait.
MAX_LOCKED_BYTES = 2 * 1024 * 1024
SCHEDULES_PER_TRANSACTION = 200
MAX_RUNS = 10
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)

# The streams that have a primary key, or a partition whose column default depends on the sequence. The last column says
# whether a view or foreign key of the project depends on the key. The type 'n' leaves out the key's own parts.
OLD_STREAMS = """
    SELECT log.name, parent.relname, pg_has_role(parent.relowner, 'USAGE'),
           EXISTS (
               SELECT FROM pg_depend AS dependency
               WHERE dependency.deptype = 'n'
                 AND (dependency.refclassid, dependency.refobjid)
                     IN (('pg_constraint'::regclass, key.oid), ('pg_class'::regclass, key.conindid))
           )
    FROM pgbus_streams AS log
    JOIN pg_class AS parent ON parent.oid = to_regclass('pgbus_stream_' || log.id)
    LEFT JOIN pg_constraint AS key ON key.conrelid = parent.oid AND key.conname = parent.relname || '_pkey'
    WHERE key.oid IS NOT NULL OR EXISTS (
        SELECT FROM pg_inherits AS inherited
        JOIN pg_attrdef AS column_default ON column_default.adrelid = inherited.inhrelid
        JOIN pg_depend AS dependency
            ON dependency.classid = 'pg_attrdef'::regclass AND dependency.objid = column_default.oid
        WHERE inherited.inhparent = parent.oid
          AND dependency.refobjid = to_regclass(parent.relname || '_position')
    )
    ORDER BY log.id
"""
PRIMARY_KEY = """
    SELECT 1 FROM pg_constraint WHERE conrelid = to_regclass(%(table)s::text) AND conname = %(table)s::text || '_pkey'
"""
# Each partition's name, its size, whether it has a valid unique index apart from any primary key, and whether nobody has
# chosen its replica identity. The size is NULL if the partition has just been dropped.
PARTITIONS = """
    SELECT child.relname, coalesce(pg_relation_size(child.oid), 0),
           EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass(child.relname || '_position_idx') AND indisvalid),
           child.relreplident = 'd'
    FROM pg_inherits AS inherited
    JOIN pg_class AS child ON child.oid = inherited.inhrelid
    WHERE inherited.inhparent = to_regclass(%(table)s::text)
      AND child.relname ~ ('^' || %(table)s::text || '_p[0-9]+$')
    ORDER BY child.oid
"""

# Later releases write the last job's id both to its column and to the history. Times are in microseconds since 1970.
LOCK_OLD_SCHEDULES = """
    SELECT id, last_job_id, history::text, skips::text,
           (extract(epoch FROM created_at) * 1000000)::bigint,
           (extract(epoch FROM last_slot) * 1000000)::bigint,
           (extract(epoch FROM next_slot) * 1000000)::bigint
    FROM pgbus_schedules
    WHERE id > %(after)s::bigint AND last_slot IS NOT NULL AND last_job_id IS NOT NULL
      AND (history @> jsonb_build_object('last_job_id', last_job_id)
           AND history -> 'runs' -> 0 -> 0 = to_jsonb(last_job_id)) IS NOT TRUE
    ORDER BY id
    LIMIT %(limit)s::int
    FOR UPDATE
"""
SET_HISTORIES = """
    UPDATE pgbus_schedules AS schedule
    SET history = filled.history::jsonb
    FROM unnest(%(ids)s::bigint[], %(histories)s::text[]) AS filled (id, history)
    WHERE schedule.id = ANY (%(ids)s::bigint[]) AND schedule.id = filled.id
"""


def execute(connection, sql, **params):
    with connection.cursor() as cursor:
        cursor.execute(sql, params or None)
        return cursor.fetchall() if cursor.description else []


def convert_streams(apps, schema_editor):
    connection = schema_editor.connection
    streams = run_with_retries(connection, "Listing the streams", partial(execute, connection, OLD_STREAMS))
    for name, table, is_owner, is_referenced in streams:
        if is_referenced or not is_owner:
            reason = "a foreign key or view depends on its primary key" if is_referenced else "another role owns it"
            sys.stderr.write(
                f"\n  The table {table} of the stream {name!r} was not converted, because {reason}. The stream keeps "
                "working, but `pg_restore --clean` may fail to drop it. Restore backups into an empty database.\n"
            )
            continue
        run_step = partial(run_with_retries, connection, f"Converting the table {table}")
        while not run_step(partial(convert_table, connection, table)):
            run_step(partial(index_one_partition, connection, table), concurrently=True)


def partition_to_index_first(connection, table):
    """Return the largest partition without an index, or None if the rest can be indexed while appends wait."""
    if not execute(connection, PRIMARY_KEY, table=table):
        return None
    partitions = execute(connection, PARTITIONS, table=table)
    sizes = {name: size for name, size, is_indexed, _ in partitions if not is_indexed}
    return max(sizes, key=sizes.get) if sum(sizes.values()) > MAX_LOCKED_BYTES else None


def index_one_partition(connection, table):
    if (name := partition_to_index_first(connection, table)) is None:
        return
    try:
        # An interrupted build leaves an invalid index.
        execute(connection, f"DROP INDEX CONCURRENTLY IF EXISTS {name}_position_idx")
        execute(connection, f"CREATE UNIQUE INDEX CONCURRENTLY {name}_position_idx ON {name} (position)")
    except DatabaseError as error:
        if not isinstance(error.__cause__, UndefinedTable):  # Retention may have dropped the partition.
            raise


def convert_table(connection, table):
    """Convert a stream's tables. Return False, and change nothing, if a partition must be indexed first."""
    if partition_to_index_first(connection, table):
        return False
    execute(connection, f"LOCK TABLE ONLY {table} IN ACCESS EXCLUSIVE MODE")
    if partition_to_index_first(connection, table):  # The stream may have grown during the wait for the lock.
        return False

    # Lock each partition by name, so that a retry can tell on which one an autovacuum is in the way.
    partitions = execute(connection, PARTITIONS, table=table)
    for name, *_ in partitions:
        execute(connection, f"LOCK TABLE {name} IN ACCESS EXCLUSIVE MODE")

    # The key is gone already if an earlier release has converted the stream, and an old worker then added a partition.
    if execute(connection, PRIMARY_KEY, table=table):
        for name, _, is_indexed, _ in partitions:
            if not is_indexed:  # An invalid index may have the name that the new one needs.
                execute(connection, f"DROP INDEX IF EXISTS {name}_position_idx")
        execute(connection, f"ALTER TABLE {table} DROP CONSTRAINT {table}_pkey")
        # The parent's index adopts the valid indexes of the partitions, and builds the missing ones.
        execute(connection, f"CREATE UNIQUE INDEX {table}_pkey ON {table} (position)")
        execute(connection, f"ALTER TABLE {table} REPLICA IDENTITY USING INDEX {table}_pkey")

    for name, _, is_indexed, lacks_identity in execute(connection, PARTITIONS, table=table):
        # A sequence that is named as text gets no dependency, which would keep `pg_restore --clean` from dropping it.
        execute(connection, f"ALTER TABLE {name} ALTER position SET DEFAULT nextval('{table}_position'::text)")
        if is_indexed and lacks_identity:
            execute(connection, f"ALTER TABLE {name} REPLICA IDENTITY USING INDEX {name}_position_idx")
    return True


def fill_histories(apps, schema_editor):
    connection = schema_editor.connection
    after = 0
    while ids := run_with_retries(connection, "Converting schedules", partial(fill_next_histories, connection, after)):
        after = ids[-1]


def fill_next_histories(connection, after):
    rows = execute(connection, LOCK_OLD_SCHEDULES, after=after, limit=SCHEDULES_PER_TRANSACTION)
    ids = [row[0] for row in rows]
    if ids:
        execute(connection, SET_HISTORIES, ids=ids, histories=[filled_history(*row[1:]) for row in rows])
    return ids


def filled_history(last_job_id, history, skips, created_at, last_slot, next_slot):
    """Assume that 0.2.0 has fired every slot up to `last_slot`, except those that it recorded as missed."""
    history = json.loads(history or "{}") or {}
    periods = history.get("periods", [])
    runs = history.get("runs", [])
    if history.get("last_job_id") != last_job_id:
        # The next slot is unfired, even if `last_slot` is the later time of a manual run.
        last = min(last_slot, next_slot - 1)
        # It continued from the end of the latest known period, or else from the schedule's creation.
        possible_starts = [created_at, *(end for _, end in periods)]
        first = max((start for start in possible_starts if start <= last), default=last)
        for missed_first, missed_last in missed_periods(skips):
            if first <= missed_first and missed_last < last:
                periods.append([first, max(first, missed_first - 1)])
                first = missed_last + 1
        periods.append([first, last])  # Readers merge periods that overlap.
    if last_job_id not in [job_id for job_id, *_ in runs]:
        runs.insert(0, [last_job_id, last_slot, False])
    return json.dumps({"periods": sorted(periods), "last_job_id": last_job_id, "runs": runs[:MAX_RUNS]})


def missed_periods(skips):
    """Yield the first and last slot of each readable record of missed slots, oldest first."""
    records = json.loads(skips or "[]")
    for record in reversed(records if isinstance(records, list) else []):
        with suppress(KeyError, TypeError, ValueError):
            if record["reason"] == "missed":
                yield microseconds(record["first"]), microseconds(record["last"])


def microseconds(text):
    return (datetime.fromisoformat(text) - EPOCH) // timedelta(microseconds=1)


class Migration(OnlineMigration):
    atomic = False

    dependencies = [
        ("pgbus", "0052_drop_guards_against_old_workers"),
    ]

    operations = [
        migrations.RunPython(convert_streams, migrations.RunPython.noop),
        migrations.RunPython(fill_histories, migrations.RunPython.noop),
    ]

    def apply(self, project_state, schema_editor, collect_sql=False):  # noqa: FBT002
        """Leave out the base class's transaction around each operation, because these commit and retry in steps."""
        if schema_editor.connection.vendor != "postgresql":
            return project_state
        return migrations.Migration.apply(self, project_state, schema_editor, collect_sql)
