"""A Celery task that has been converted to `@task`."""

from __future__ import annotations

from django_pgbus import task


@task(max_attempts=1)
def invert(x):
    return 1 / x
