"""A task that gains `on_failure` with the upgrade."""

import django_pgbus
from django_pgbus import GiveUp, task
from upgrade_app.constrained import run

UPGRADED = hasattr(django_pgbus, "failed_job")


def note_failure(context):
    job = django_pgbus.failed_job()
    run(f"{job.id} {job.reason}", context)


if UPGRADED:
    note_failure = task(takes_context=True, queue_name="new")(note_failure)


@task(**{"on_failure": note_failure} if UPGRADED else {})
def doomed():
    raise GiveUp("As planned.")
