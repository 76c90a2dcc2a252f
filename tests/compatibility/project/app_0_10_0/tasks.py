from upgrade_app.calls import record

from django_pgbus import task


@task
def print_label(name):
    record(name)
