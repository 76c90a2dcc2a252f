"""An installed app with a schedule in its code."""

from django_pgbus import current_slot, recurring, task


@recurring(every=1, missed="all", name="code")
@task
def every_second():
    return ["code", current_slot().timestamp()]
