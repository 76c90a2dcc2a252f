"""Migrate the loaded dump, run a worker until it has no work left, and print the outcomes as JSON."""

import json

import django
from django.core.management import call_command
from django.db import connection, transaction


def query(statement):
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchall()


def main():
    from upgrade_app import tasks
    from upgrade_app.later import scenarios
    from upgrade_app.streams import ledger

    from django_pgbus import JobNotUnique, models
    from django_pgbus.tasks.lifecycle import redrive

    def unique_key_is_held():
        with transaction.atomic():
            try:
                tasks.unique.enqueue("unique")
            except JobNotUnique:
                return True
            transaction.set_rollback(True)
            return False

    def outcome(job_id):
        result = tasks.echo.get_backend().get_result(job_id)
        return {
            "status": result.status,
            "value": result.return_value if result.status == "SUCCESSFUL" else None,
            "errors": [error.exception_class_path for error in result.errors],
        }

    call_command("migrate", verbosity=0)
    [(jobs,)] = query("SELECT jobs::text FROM app_dump")
    jobs = json.loads(jobs)
    held_before = unique_key_is_held()
    redrive([int(jobs["redriven"])])
    tasks.echo.enqueue("enqueued after the upgrade")
    ledger.append({"number": 8})
    seen = {}
    for scenario in scenarios():
        seen |= scenario.after_upgrade(jobs)

    exit_code = 0
    try:
        call_command("runworker", "--burst")
    except SystemExit as error:
        exit_code = error.code

    for scenario in scenarios():
        seen |= scenario.after_drain(jobs)
    outcomes = {
        "exit_code": exit_code,
        "scenarios": seen,
        "jobs": {name: outcome(job_id) for name, job_id in jobs.items()},
        "calls": [name for (name,) in query("SELECT name FROM app_calls WHERE NOT before_upgrade ORDER BY id")],
        "unique_key_held": {"before": held_before, "after": unique_key_is_held()},
        "rows": {name: getattr(models, name).objects.count() for name in models.__all__},
        "open_batches": models.Batch.objects.filter(finished_at=None).count(),
        "event_outcomes": sorted(models.Archived.objects.exclude(event_id=None).values_list("topic", "outcome")),
        "completed_claims": models.ProcessedEvent.objects.exclude(completed_at=None).count(),
        "entries": [entry.payload["number"] for entry in ledger.read(0, 100)],
        "failed_entries": list(models.EntryException.objects.values_list("position", "status")),
        "lag": ledger.lag("totals").entries,
    }
    print(json.dumps(outcomes))


if __name__ == "__main__":
    django.setup()
    main()
