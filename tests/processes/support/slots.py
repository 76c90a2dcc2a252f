"""A task that returns the schedule slot that its job was enqueued for."""

from django_pgbus import current_slot, task


@task
def report_slot(name):
    return [name, current_slot().timestamp()]
