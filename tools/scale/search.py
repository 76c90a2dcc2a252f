"""
Measure the job search with the same number of rows in each of the five job tables.

    python tools/scale/search.py [--rows 1000000] [--keep] [--again]

The tool starts PostgreSQL on disk, or uses DATABASE_URL, which must name a superuser. For each search it prints the time
of the first call (the median of three) and, once, the time to continue to the first full page or to the end. The exit
status is 1 if a call takes more than two seconds.
"""

from __future__ import annotations

import argparse
import sys
import time
from pathlib import Path
from statistics import median
from typing import Any, Final

import psycopg

sys.path.insert(0, str(Path(__file__).parents[2]))

from tools.scale.run import prepare, server

MAX_SECONDS: Final = 2.0
PAGE: Final = 50
PLAIN: Final = "tests.admin.tasks.import_order"
SENSITIVE: Final = "tests.admin.tasks.charge"

# Ids take turns between the tables, and times spread evenly over a week. One job in 50 has a sensitive argument, and
# one in 50 cannot be imported.
AT: Final = "statement_timestamp() - interval '7 days' * (1 - n::float8 / %(rows)s)"
COMMON: Final = f"""
    n * 5 + %(offset)s, 'q' || n %% 100,
    CASE n %% 50 WHEN 0 THEN 'shop.tasks.gone' WHEN 1 THEN '{SENSITIVE}' ELSE '{PLAIN}' END,
    ('{{"args":["order-' || n || '"],"kwargs":{{"token":"' || md5(n::text) || '"}}}}')::json, {AT}
"""
ERRORS: Final = (
    "jsonb_build_array(jsonb_build_object('exception', 'shop.rows.BrokenRow', 'traceback', %(traceback)s::text))"
)
TABLES: Final = {
    "pgbus_messages": ("ready_at", AT),
    "pgbus_delayed": ("due_at", "statement_timestamp() + interval '1 day'"),
    "pgbus_blocked_executions": ("parked_at, waits_for, key", f"{AT}, 'semaphore', 'tenant-' || n / 100"),
    "pgbus_archive": ("finished_at, outcome", f"{AT}, 'succeeded'"),
    "pgbus_dead_letters": ("died_at, reason, errors", f"{AT}, 'exhausted', {ERRORS}"),
}
SEARCHES: Final[dict[str, dict[str, Any]]] = {
    "no filter": {},
    "queue": {"queue": "q7"},
    "task without a match": {"task": "no.such.task"},
    "dead, exception without a match": {"states": ["dead"], "exception": "KeyError"},
    "running": {"states": ["running"]},
    "worker without a match": {"worker": "0" * 32},
    "dead, last hour, task without a match": {"states": ["dead"], "since": "1h", "task": "no.such.task"},
    "dead, one hour six days ago": {"states": ["dead"], "since": "145h", "until": "144h"},
    "finished, last hour, text without a match": {"states": ["succeeded"], "since": "1h", "text": "nowhere"},
    "finished, last day, text without a match": {"states": ["succeeded"], "since": "1d", "text": "nowhere"},
    "text 42": {"text": "42"},
    "finished, text without a match": {"states": ["succeeded"], "text": "nowhere"},
    "dead, text without a match": {"states": ["dead"], "text": "nowhere"},
    "sensitive task, finished, text without a match": {"states": ["succeeded"], "task": SENSITIVE, "text": "nowhere"},
    "text without a match": {"text": "Zürich"},
}


def main() -> int:
    """Return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=int, default=1_000_000, help="number of jobs in each table")
    parser.add_argument("--keep", action="store_true", help="keep the database")
    parser.add_argument("--again", action="store_true", help="reuse the database that --keep left at DATABASE_URL")
    options = parser.parse_args()
    name = f"pgbus_search_{options.rows}"
    with server(keep=options.keep) as url, psycopg.connect(url, autocommit=True) as admin:
        prepare(url)
        from django.db import connection

        connection.close()
        connection.settings_dict["NAME"] = name
        try:
            if not options.again:
                admin.execute(f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")
                admin.execute(f"CREATE DATABASE {name}")
                seed(options.rows)
            print(f"{'search':<48} first ms  covered  complete  calls  total s", flush=True)
            return max(measure(label, conditions) for label, conditions in SEARCHES.items()) > MAX_SECONDS
        finally:
            connection.close()
            if not options.keep:
                admin.execute(f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")


def seed(rows: int) -> None:
    """Create the job tables and fill them."""
    from django.core.management import call_command
    from django.db import connection

    from tests.support.rows import TRACEBACK

    call_command("migrate", verbosity=0)
    with connection.cursor() as cursor:
        for offset, (table, (columns, values)) in enumerate(TABLES.items()):
            cursor.execute(
                f"INSERT INTO {table} (id, queue, task, payload, enqueued_at, {columns}) "
                f"SELECT {COMMON}, {values} FROM generate_series(1, %(rows)s::bigint) AS n",
                {"rows": rows, "offset": offset, "traceback": TRACEBACK},
            )
            cursor.execute(f"VACUUM ANALYZE {table}")


def measure(label: str, conditions: dict[str, Any]) -> float:
    """Print the figures of one search, and return the seconds that its slowest call took."""
    from django_pgbus.operations.reporting.search import JobFilter, find, parse_time

    times = {name: parse_time(conditions[name]) for name in ("since", "until") if name in conditions}
    wanted, took = JobFilter(**{**conditions, **times}), []

    def timed(cursor: str) -> Any:
        began = time.perf_counter()
        found = find(wanted, cursor=cursor, limit=PAGE)
        took.append(time.perf_counter() - began)
        return found

    first = found = [timed("") for _ in range(3)][-1]
    while found.cursor and len(found.jobs) < PAGE:
        found = timed(found.cursor)
    state = "full page" if len(first.jobs) == PAGE else "no" if first.cursor else "yes"
    of_first = f"{median(took[:3]) * 1000:>8.0f} {first.scanned:>8} {state:>9}"
    print(f"{label:<48} {of_first} {len(took) - 2:>6} {sum(took[2:]):>8.1f}", flush=True)
    return max(took)


if __name__ == "__main__":
    raise SystemExit(main())
