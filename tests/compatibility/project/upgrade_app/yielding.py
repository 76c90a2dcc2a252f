"""Tasks that gain `keep_last` or `on_retry="release"` with the upgrade. Workers up to 0.5.0 have them without."""

import inspect

from django.db import connection

from django_pgbus import ensures_uniqueness, limits_concurrency, task
from upgrade_app.constrained import run

UPGRADED = "on_retry" in inspect.signature(limits_concurrency).parameters
KEEP_LAST = {"on_conflict": "keep_last"} if UPGRADED else {}
RELEASE = {"on_retry": "release"} if UPGRADED else {}


def soon(exception, result):
    return 0.1


@ensures_uniqueness(key=lambda: "index", strategy="while_executing", **KEEP_LAST)
@task(takes_context=True)
def keeps_last(context):
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock_shared(1)")  # The test takes this lock to keep the job running.
    run("keeps_last", context)


@limits_concurrency(to=2, key=lambda: "scanner", **RELEASE)
@task(takes_context=True, max_attempts=2, backoff=soon)
def releases(context):
    run("releases", context)
    if context.attempt == 1:
        raise ConnectionError("As planned.")
