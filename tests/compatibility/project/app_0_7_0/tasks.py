from datetime import timedelta

from upgrade_app.calls import record

from django_pgbus import Limit, Unique, task, workflows


@task(unique=Unique(key="printer", strategy="while_executing"))
def print_label(name):
    record(name)


@task(unique=Unique(key="feed", strategy="while_executing", on_conflict="keep_last"), limit=Limit(to=1, key="feeds"))
def build_feed(name):
    record(name)


@task
def poll(name, restarts):
    if restarts:
        workflows.restart(name, restarts - 1)
    workflows.sleep("pause", timedelta(days=30))
