"""Tasks that gain an order or a circuit breaker with the upgrade. A worker of 0.2.0 has them without those options."""

from django.db import connection

import django_pgbus
from django_pgbus import GiveUp, Snooze, limits_concurrency, task
from upgrade_app.constrained import run

UPGRADED = hasattr(django_pgbus, "circuit_breaker")
ORDER = {"ordered": True, "on_dead_letter": "halt"} if UPGRADED else {}


@limits_concurrency(to=1, key=lambda key, first_run: key, **ORDER)
@task(takes_context=True)
def in_order(context, key, first_run):
    run(key, context)
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM app_runs WHERE id = %s", [context.task_result.id])
        if cursor.fetchone() == (1,) and first_run != "succeeds":
            raise Snooze(0.1) if first_run == "snoozes" else GiveUp("As planned.")


@task(takes_context=True)
def guarded(context):
    run("guarded", context)


if UPGRADED:
    guarded = django_pgbus.circuit_breaker(key=lambda: "service", on=ConnectionError)(guarded)


@task(takes_context=True)
def plain(context, gives_up=False):
    run("plain", context)
    if gives_up:
        raise GiveUp("As planned.")
