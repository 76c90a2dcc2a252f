"""A task that returns the slot of its job."""

from django_pgbus import current_slot, task


@task
def report_slot(name):
    return [name, current_slot().timestamp()]
