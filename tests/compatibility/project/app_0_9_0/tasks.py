import time
from datetime import timedelta

from upgrade_app.calls import record

from django_pgbus import Unique, task


@task
def endless(name):
    record(name)
    while True:
        time.sleep(0.1)


@task(unique=Unique(key="quote"), expires=timedelta(minutes=5))
def quote(name):
    record(name)
