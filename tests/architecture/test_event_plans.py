"""
Publishing and event claims use indexes, however many subscriptions and claims there are.

Publishing and transactional handlers run on the caller's connection, with default planner settings. The other
statements run on a worker's dedicated connections, which restrict the planner.
"""

from __future__ import annotations

import uuid

import pytest

from django_pgbus.events import sql as claims_sql
from django_pgbus.events import sql as events_sql
from django_pgbus.events import stats_sql
from django_pgbus.events.publishing import MAX_EVENTS_PER_STATEMENT
from django_pgbus.events.topics import compiled, lookups
from django_pgbus.storage.postgres.own_connection import PIN_PLANS
from django_pgbus.storage.postgres.values import texts
from tests.support.plans import explained, explained_prepared
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute, sessions

pytestmark = [pytest.mark.usefixtures("long_server_uptime"), COMMITTED]

TABLES = (
    "pgbus_subscriptions",
    "pgbus_processed_events",
    "pgbus_event_counts",
    "pgbus_messages",
    "pgbus_delayed",
    "pgbus_blocked_executions",
    "pgbus_dead_letters",
    "pgbus_archive",
)
SUBSCRIPTIONS = 10_000
CLAIMS = 20_000
FILL_CLAIMS = """
    INSERT INTO pgbus_processed_events (event_id, handler, message_id, delivery, leased_until, completed_at)
    SELECT md5(n::text)::uuid, 'app.handler', n, 1,
           CASE WHEN n %% 10 = 0 THEN now() + interval '30 s' END,
           CASE WHEN n %% 10 > 0 THEN now() - make_interval(days => 30, secs => n) END
    FROM generate_series(1, %s) AS n
"""
FILL_COPIES = """
    INSERT INTO {table} (queue, task, payload, event_id, topic{more})
    SELECT '@events', 'app.handler', '{{}}', md5((n * 1000)::text)::uuid, 'orders'{values}
    FROM generate_series(1, %s) AS n
"""
MORE = {
    "pgbus_messages": ("", ""),
    "pgbus_delayed": (", due_at", ", now()"),
    "pgbus_blocked_executions": (", waits_for, key", ", 'feature', 'newer'"),
    "pgbus_dead_letters": (", reason, died_at", ", 'exhausted', now()"),
}
PATTERNS = {
    "exact topics": lambda n: f"orders.shop{n}.created",
    "wildcards at the end": lambda n: f"orders.shop{n}.#",
    "wildcards at the beginning": lambda n: f"#.shop{n}.created",
    "wildcards in the middle": lambda n: f"orders.*.shop{n}",
}


def fill_subscriptions(pattern_of):
    found = [compiled(pattern_of(n)) for n in range(SUBSCRIPTIONS)]
    execute(
        "INSERT INTO pgbus_subscriptions (pattern, handler, queue, prefix, suffix, regex) "
        "SELECT pattern, 'app.' || row_number() OVER (), '@events', prefix, suffix, regex "
        "FROM unnest(%s::text[], %s::text[], %s::text[], %s::text[]) AS one (pattern, prefix, suffix, regex)",
        [texts(getattr(one, name) for one in found) for name in ("text", "prefix", "suffix", "regex")],
    )


def never_analyzed(fill):
    fill()


def analyzed_empty_then_filled(fill):
    execute(f"ANALYZE {', '.join(TABLES)}")
    fill()


def analyzed_full(fill):
    fill()
    execute(f"ANALYZE {', '.join(TABLES)}")


STATES = [never_analyzed, analyzed_empty_then_filled, analyzed_full]


@pytest.fixture
def planner(django_db_setup, django_db_blocker):
    """A session that sees copies of the tables, empty and never analyzed."""
    with django_db_blocker.unblock(), sessions() as planner:
        planner.sql("DROP SCHEMA IF EXISTS pgbus_event_plans CASCADE")
        planner.sql("CREATE SCHEMA pgbus_event_plans")
        planner.sql("SET search_path = pgbus_event_plans, public")
        for table in TABLES:
            planner.sql(f"CREATE TABLE {table} (LIKE public.{table} INCLUDING ALL)")
            planner.sql(f"ALTER TABLE {table} SET (autovacuum_enabled = false)")
        try:
            yield planner
        finally:
            planner.sql("DROP SCHEMA pgbus_event_plans CASCADE")
            planner.sql("RESET ALL")


def explained_pinned(text, arguments):
    """Return the nodes of the plan that a worker's own connection gets."""
    PIN_PLANS.tuples()
    try:
        return explained_prepared(text, arguments)
    finally:
        execute("RESET ALL")
        execute("SET search_path = pgbus_event_plans, public")


def scans(found, table):
    """Return (kind, columns of the index) of the nodes that read a table."""
    columns = dict(
        execute(
            "SELECT indexname, substring(indexdef FROM '\\((.*?)\\)') FROM pg_indexes WHERE schemaname = 'pgbus_event_plans'"
        )
    )
    reading = [node for node in found if node.get("Relation Name") == table and node["Node Type"] != "ModifyTable"]
    indexed = [
        (node["Node Type"], columns[node["Index Name"]])
        for node in found
        if node.get("Index Name", "").startswith(f"{table}_")
    ]
    return indexed + [
        (node["Node Type"], None)
        for node in reading
        if node["Node Type"] not in {"Bitmap Heap Scan"} and "Index Name" not in node
    ]


# --- publishing ---------------------------------------------------------------------------------------


def published(topics):
    found = [lookups(topic) for topic in topics]
    return {
        "ids": [uuid.uuid4() for _ in topics],
        "topics": topics,
        "payloads": texts(['{"payload":null,"headers":{}}'] * len(topics)),
        "prefixes": [prefixes for prefixes, _ in found],
        "suffixes": [suffixes for _, suffixes in found],
        "digests": [None] * len(topics),
        "priority": None,
        "delay": None,
    }


@pytest.mark.parametrize("number", [1, MAX_EVENTS_PER_STATEMENT])
@pytest.mark.parametrize("fill", PATTERNS)
@pytest.mark.parametrize("state", STATES)
def test_publishing_finds_subscriptions_by_the_first_and_last_topic_words(planner, state, fill, number):
    topics = [f"orders.shop{n}.created" for n in range(number)]
    planner.do(state, lambda: fill_subscriptions(PATTERNS[fill]))
    found = planner.do(explained, events_sql.PUBLISH.sql, published(topics))
    if number == 1:
        prefixes, suffixes = lookups(topics[0])
        one = {"id": uuid.uuid4(), "topic": topics[0], "payload": "{}", "prefixes": prefixes, "suffixes": suffixes}
        found += planner.do(explained, events_sql.PUBLISH_ONE.sql, one | {"priority": None, "digest": None})
    assert {columns for _, columns in planner.do(scans, found, "pgbus_subscriptions")} == {"prefix, suffix"}


@pytest.mark.parametrize("state", STATES)
def test_of_ten_thousand_subscriptions_only_candidates_are_read(planner, state):
    """Counted in the run itself: rows that the index gave and the regular expression judged."""
    planner.do(state, lambda: fill_subscriptions(lambda n: f"orders.shop{n}.#" if n else "#"))
    found = planner.do(
        explained,
        events_sql.PUBLISH.sql,
        published(["orders.shop7.created", "else"]),
        analyze=True,
    )
    looked_at = sum(
        node["Actual Loops"] * (node["Actual Rows"] + node.get("Rows Removed by Filter", 0))
        for node in found
        if node.get("Relation Name") == "pgbus_subscriptions"
    )
    # "#" twice, and the one shop; before PostgreSQL 18 the rows of each of the two loops are rounded.
    assert 3 <= looked_at <= 4


# --- claims -------------------------------------------------------------------------------------------

EVENTS = f"ARRAY['{uuid.UUID(int=1)}', '{uuid.UUID(int=2)}']::uuid[], ARRAY['app.a', 'app.b']"
TOPICS_OF_EVENTS = "ARRAY['orders.paid', 'orders.paid']"
PAIRS = "ARRAY[1, 2]::bigint[], ARRAY[1, 1]"
TENANT_IDS = "ARRAY['1', NULL]"
PINNED = {
    "FIND": f"'30 s', {EVENTS}",
    "TAKE": f"'30 s', {EVENTS}, {TOPICS_OF_EVENTS}, {PAIRS}, {TENANT_IDS}",
    "TAKE_NEW": f"'1ms', {PAIRS}, '{{1,2}}', '30 s', {EVENTS}, {TOPICS_OF_EVENTS}, {TENANT_IDS}",
    "RENEW_LEASES": f"{PAIRS}, '{{1,2}}', '30 s'",
    "COMPLETE": f"{EVENTS}, {TOPICS_OF_EVENTS}, {PAIRS}, {TENANT_IDS}",
    "RELEASE": PAIRS,
}
GIVEN = {
    "lease": "30 s",
    "lock_timeout": "1ms",
    "events": [uuid.UUID(int=1), uuid.UUID(int=2)],
    "handlers": ["app.a", "app.b"],
    "topics": ["orders.paid", "orders.paid"],
    "ids": [1, 2],
    "deliveries": [1, 1],
    "claimed_at": [1, 2],
    "tenant_ids": ["1", None],
}
FOUND_BY = {
    "FIND": {"event_id, handler"},
    "TAKE": {"event_id, handler"},
    "TAKE_NEW": {"event_id, handler"},
    "RENEW_LEASES": {"message_id", "event_id, handler"},
    "COMPLETE": {"event_id, handler"},
    "RELEASE": {"message_id", "event_id, handler"},
}


def fill_claims():
    execute(FILL_CLAIMS, [CLAIMS])
    for table, (more, values) in MORE.items():
        execute(FILL_COPIES.format(table=table, more=more, values=values), [CLAIMS])
    execute(FILL_COPIES.format(table="pgbus_archive", more=", outcome", values=", 'succeeded'"), [CLAIMS])


def wrong_ways(found):
    return [
        f"{node['Node Type']} on {node['Relation Name']}"
        for node in found
        if node.get("Relation Name", "").startswith("pgbus_")
        and node["Node Type"] in {"Seq Scan", "Index Scan", "Index Only Scan"}
        and "Index Cond" not in node
    ]


@pytest.mark.parametrize("state", STATES)
def test_claims_use_an_index_on_a_worker_connection(planner, state):
    planner.do(state, fill_claims)
    for name, arguments in PINNED.items():
        found = planner.do(explained_pinned, getattr(claims_sql, name).sql, arguments)
        assert wrong_ways(found) == [], name
        assert {columns for _, columns in planner.do(scans, found, "pgbus_processed_events")} == FOUND_BY[name], name


def test_claims_use_an_index_without_planner_settings(planner):
    planner.do(analyzed_full, fill_claims)
    for name in PINNED:
        text = getattr(claims_sql, name).sql
        found = planner.do(explained, text, {key: value for key, value in GIVEN.items() if f"%({key})s" in text})
        assert wrong_ways(found) == [], name


@pytest.mark.parametrize("state", STATES)
def test_one_claim_is_completed_by_index_on_a_worker_connection(planner, state):
    planner.do(state, fill_claims)
    arguments = f"'orders.paid', '{uuid.UUID(int=1)}', 'app.a', 1, 1"
    assert wrong_ways(planner.do(explained_pinned, claims_sql.COMPLETE_HELD.sql, arguments)) == []


def test_the_arguments_are_in_the_order_of_their_names():
    """What is explained is what the code sends: PREPARE numbers the names as they come."""
    order = {
        "FIND": "lease events handlers",
        "TAKE": "lease events handlers topics ids deliveries tenant_ids",
        "TAKE_NEW": "lock_timeout ids deliveries claimed_at lease events handlers topics tenant_ids",
        "RENEW_LEASES": "ids deliveries claimed_at lease",
        "COMPLETE": "events handlers topics ids deliveries tenant_ids",
        "RELEASE": "ids deliveries",
    }
    for name, given in order.items():
        text = getattr(claims_sql, name).sql
        names = given.split()
        assert sorted(names, key=lambda one: text.index(f"%({one})s")) == names, name


# --- sweeps -------------------------------------------------------------------------------------------


def rows_read(found, *tables):
    return sum(
        node["Actual Loops"] * (node["Actual Rows"] + node.get("Rows Removed by Filter", 0))
        for node in found
        if node.get("Relation Name") in tables and "Scan" in node["Node Type"]
    )


@pytest.mark.parametrize("state", [analyzed_full, analyzed_empty_then_filled])
def test_purging_claims_reads_only_its_batch_and_not_the_messages_table(planner, state):
    """A thousandth of them has a copy that may still come."""
    planner.do(state, fill_claims)
    limit = 500
    found = planner.do(
        explained,
        claims_sql.PURGE_CLAIMS.sql,
        {"age": "7 days", "after": 0, "renamed": ["shop.audit"], "limit": limit},
        analyze=True,
    )
    by_age = [node for node in found if node.get("Index Name", "").startswith("pgbus_processed_events_completed_at")]
    assert rows_read(by_age, "pgbus_processed_events") == limit  # What deletes them may read as it likes.
    assert "Sort" not in [node["Node Type"] for node in found]
    assert rows_read(found, "pgbus_messages", "pgbus_delayed", "pgbus_dead_letters") <= 3 * limit
    assert rows_read(found, "pgbus_blocked_executions") <= limit
    assert planner.sql("SELECT count(*) FROM pgbus_processed_events") == [(CLAIMS - limit,)]


@pytest.mark.parametrize("state", STATES)
def test_listing_copies_does_not_read_all_parked_jobs(planner, state):
    planner.do(state, fill_claims)
    given = {"events": [uuid.UUID(int=1)], "text": "", "named": [], "reach": 100, "most": 50}
    for statement in (stats_sql.PENDING, stats_sql.COPIES):
        found = planner.do(explained, statement.sql, given, analyze=True)
        assert rows_read(found, "pgbus_blocked_executions") <= given["reach"]


@pytest.mark.parametrize("state", STATES)
def test_the_lists_of_events_read_a_bounded_number_of_jobs(planner, state):
    planner.do(state, fill_claims)
    limits = {"reach": 100, "most": 20}
    searches = (stats_sql.PENDING, stats_sql.DEAD, stats_sql.PROCESSED)
    for statement, given in (
        *((search, {"text": text, "named": ["mailer"]}) for search in searches for text in ("", "no match")),
        (stats_sql.RECENT, {"places": ["line", "delayed", "parked", "dead", "done"], "events": 10}),
        (stats_sql.COPIES, {"events": [uuid.UUID(int=number) for number in range(40)]}),
    ):
        found = planner.do(explained, statement.sql, limits | given, analyze=True)
        for table in (*MORE, "pgbus_archive"):
            assert rows_read(found, table) <= 2 * limits["reach"] + limits["most"], (table, given)


def test_a_plan_cached_on_an_empty_table_still_finds_claims_by_key(planner):
    """A generic plan is kept for long: with the first ten thousand claims each look would read all of them."""
    planner.sql(f"ANALYZE {', '.join(TABLES)}")
    found = planner.do(explained_pinned, claims_sql.FIND.sql, PINNED["FIND"])
    assert [way for way in wrong_ways(found) if "processed_events" in way] == []
    assert planner.do(scans, found, "pgbus_archive") == [("Index Scan", "id")]
