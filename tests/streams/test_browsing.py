"""Finding entries by time, without reading the whole stream."""

import pytest
from django.db import connection

from django_pgbus.streams import browsing, browsing_sql
from tests.support.stream_rows import a_timed_stream, minute, on_log

pytestmark = pytest.mark.django_db


@pytest.mark.parametrize("kept", [[], [10], [45], [11, 12, 17, 38, 39, 44], list(range(10, 46))])
def test_a_time_is_found_across_gaps_and_dropped_partitions(kept):
    stream = a_timed_stream(45, partition_size=10)
    on_log(stream, "DROP TABLE {log}_p0")
    on_log(stream, "DELETE FROM {log} WHERE position <> ALL (%s::bigint[])", kept)
    for at in range(48):
        assert browsing.position_at(stream.pk, minute(at)) == max((one for one in kept if one <= at), default=0)


def rows_read(node):
    rows = (node["Actual Rows"] + node.get("Rows Removed by Filter", 0)) * node["Actual Loops"]
    return (rows if "Relation Name" in node else 0) + sum(map(rows_read, node.get("Plans", ())))


@pytest.mark.parametrize("is_analyzed", [False, True])
def test_each_statement_reads_few_rows(is_analyzed):
    stream = a_timed_stream(20_000, partition_size=5_000)
    if is_analyzed:
        on_log(stream, "ANALYZE {log}")
    params = {"position": 12_345, "at": minute(12_345), "limit": 50, "max_bytes": 100}
    for statement in (browsing_sql.ENTRIES_UP_TO, browsing_sql.POSITIONS_AFTER, browsing_sql.POSITION_AT):
        with connection.cursor() as cursor:
            cursor.execute(f"EXPLAIN (ANALYZE, FORMAT JSON) {statement.of(stream.pk).sql}", params)
            assert 0 < rows_read(cursor.fetchone()[0][0]["Plan"]) <= 100
