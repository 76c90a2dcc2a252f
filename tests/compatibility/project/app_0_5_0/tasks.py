from app_0_2_0.middleware import tenant
from app_0_3_0.celery_app import app
from upgrade_app.calls import fail_before_upgrade, hang_before_upgrade, one_minute, record

from django_pgbus import Unique, failed_job, task, workflows

from .models import Row


@task
def clean_up(name):
    failed = failed_job()
    record(f"{name}: {failed.reason} in {tenant.get()} with {failed.error.exception_class.__name__}")


@task(max_attempts=1, on_failure=clean_up)
def followed(name):
    raise ValueError(name)


@task(backoff=one_minute)
def backfill(name):
    def fill(rows):
        record(f"rows {' '.join(map(str, rows))}")
        if rows[0].id.int > 1:
            fail_before_upgrade()

    return workflows.each("rows", Row.objects.all(), fill, size=2)


@task
def receiving(name, key):
    return workflows.receive("approval", key=key)


@task(unique=Unique(key="report"))
def report(name):
    return tenant.get()


@app.task(acks_late=True)
def failing(name):
    raise ValueError(name)


@app.task
def errback(request, error, traceback):
    record(f"errback {error!r}")
    hang_before_upgrade()  # The kill leaves a `call_errback` job.
