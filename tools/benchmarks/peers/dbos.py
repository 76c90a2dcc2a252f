"""
DBOS Transact, for the `workflows` benchmark only. It has the functions of `project/workflows.py`, not those of a queue.

Workflows are called directly on a thread pool. That spares DBOS its queue and the queue's polling.
"""

from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor
from importlib.metadata import version
from typing import Final

# DBOS connects to its cloud only if these variables or a `conductor_key` say so. It reads some of them at import.
for _name in [name for name in os.environ if name.startswith("DBOS")]:
    del os.environ[_name]

from dbos import DBOS, SQLAlchemyDatasource  # noqa: E402
from sqlalchemy import text  # noqa: E402

from tools.benchmarks import turns  # noqa: E402
from tools.benchmarks.peers import CONCURRENCY, DSN  # noqa: E402

INSERT: Final = text("INSERT INTO bench_effects (number) VALUES (:number)")

DBOS(
    config={
        "name": "benchmark",
        "system_database_url": DSN,
        "enable_otlp": False,
        "run_admin_server": False,  # Only older versions have one.
        "log_level": "WARNING",
    }
)
datasource = SQLAlchemyDatasource.create(DSN, engine_kwargs={"pool_size": CONCURRENCY})  # so that no thread reconnects


@DBOS.step()
def identity(number: int) -> int:
    return number


@datasource.transaction(isolation_level="READ COMMITTED")  # as in Django; the default is SERIALIZABLE
def insert(number: int) -> int:
    datasource.sql_session().execute(INSERT, {"number": number})
    return number


@DBOS.workflow()
def count_up(steps: int, atomic: bool) -> int:
    step = insert if atomic else identity
    return sum(step(number) for number in range(steps))


def install() -> str:
    """Create the tables, and return the version."""
    DBOS.launch()
    DBOS.destroy()
    return version("dbos")


def serve() -> None:
    pool = ThreadPoolExecutor(CONCURRENCY)

    def turn(count: int, steps: int, atomic: bool) -> tuple[float, list[int]]:
        """Run workflows, and return the seconds until the last has ended, and their results."""
        began = time.perf_counter()
        results = list(pool.map(count_up, [steps] * count, [atomic] * count))
        return time.perf_counter() - began, results

    DBOS.launch()
    turns.serve(turn)
