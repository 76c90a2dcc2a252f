import asyncio

from asgiref.sync import sync_to_async
from django.db import connection

from django_pgbus import task


def query(sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return list(cursor.fetchone()) if cursor.description else None


@task
def session():
    return query("SELECT current_setting('application_name'), current_setting('enable_seqscan')")


@task(max_attempts=1)
async def after_a_changed_session():
    """Return what another job sees while this one holds the connection of asgiref's thread."""
    await sync_to_async(query)("SET work_mem = '5MB'")
    result = await async_query.aenqueue()
    while not result.is_finished:
        await asyncio.sleep(0.05)
        await result.arefresh()
    return result.return_value


@task(max_attempts=1)
async def async_query():
    return await sync_to_async(query)("SELECT 1")
