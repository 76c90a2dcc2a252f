"""PgQueuer's producer and worker. It runs only coroutines, so each job passes its ORM call to a pool of threads."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from functools import cache
from typing import Any, Final

import asyncpg
import psycopg
import uvloop
from django.conf import settings
from pgqueuer.db import AsyncpgDriver, SyncPsycopgDriver
from pgqueuer.qm import QueueManager
from pgqueuer.queries import Queries, SyncQueries

from tools.benchmarks.everyday.project.rows import EMPTY, RULES, insert_row, note_start

DSN: Final = "postgresql://{USER}@/{NAME}?host={HOST}&port={PORT}".format(**settings.DATABASES["default"])
THREADS: Final = 10
BATCH: Final = 100


async def install() -> None:
    connection = await asyncpg.connect(DSN)
    await Queries(AsyncpgDriver(connection)).install()
    await connection.close()


@cache
def _connection() -> psycopg.Connection[Any]:
    return psycopg.connect(DSN, autocommit=True)


@cache
def _queries() -> Any:
    return SyncQueries(SyncPsycopgDriver(_connection()))


def atomic() -> AbstractContextManager[object]:
    """Return a transaction on the producer's connection, which is not Django's."""
    return _connection().transaction()


def send(sent: float) -> None:
    options = {"dedupe_key": str(sent), "on_conflict": "skip"} if RULES.unique else {}
    _queries().enqueue("insert_row", str(sent).encode(), **options)


def work() -> None:
    async def run() -> None:
        manager = QueueManager(Queries(AsyncpgDriver(await asyncpg.connect(DSN))))
        threads = ThreadPoolExecutor(THREADS)

        @manager.entrypoint("insert_row", concurrency_limit=RULES.limit)
        async def job(job: Any) -> None:
            if EMPTY:
                note_start(float(job.payload))
            else:
                await asyncio.get_running_loop().run_in_executor(threads, insert_row, float(job.payload))

        await manager.run(batch_size=BATCH)

    uvloop.run(run())
