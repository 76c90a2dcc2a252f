"""
Store the ids of tenants beside their names, and let a schedule run in its tenant.

The previous release would fire such a schedule in the public schema. The trigger gives it a backend that this release does
not know, so that its workers leave the slot for a newer one. It is a trigger because that release rewrites the column.
"""

from typing import Any

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField

MODELS = ("batch", "processedevent", "schedule", "storedstep", "workflowmessage", "workflowmessageid")

MARK_FUNCTION = """
CREATE OR REPLACE FUNCTION pgbus_mark_tenant_schedule() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NOT starts_with(coalesce(NEW.backend, ''), 'runs in a tenant:') THEN
        NEW.backend := 'runs in a tenant:' || coalesce(NEW.backend, '');
    END IF;
    RETURN NEW;
END
$$
"""

MARK_TRIGGER = """
CREATE OR REPLACE TRIGGER pgbus_mark_tenant_schedule
BEFORE UPDATE ON pgbus_schedules
FOR EACH ROW WHEN (NEW.runs_in_tenant AND NEW.declared_by IS NULL)
EXECUTE FUNCTION pgbus_mark_tenant_schedule()
"""


def schedules_of_tenants(cursor: Any) -> str | None:
    """Return the objection to a rollback, or None if no schedule runs in a tenant."""
    cursor.execute("SELECT count(*) FROM pgbus_schedules WHERE starts_with(backend, 'runs in a tenant:')")
    if not (number := cursor.fetchone()[0]):
        return None
    return (
        f"Cannot migrate pgbus below 0069: expected no schedule that runs in a tenant, found {number}. They would run in the "
        "public schema. Call unschedule() for each name in django_pgbus.models.Schedule.objects.filter(runs_in_tenant=True)."
    )


class Migration(OnlineMigration):
    atomic = False
    rollback_guard = staticmethod(schedules_of_tenants)

    dependencies = [
        ("pgbus", "0068_lines_with_shares"),
    ]

    operations = [
        *(
            RepeatableAddField(model_name=model, name="tenant_id", field=models.TextField(editable=False, null=True))
            for model in MODELS
        ),
        RepeatableAddField(
            model_name="schedule", name="runs_in_tenant", field=models.BooleanField(db_default=False, editable=False)
        ),
        migrations.RunSQL(
            sql=[MARK_FUNCTION, MARK_TRIGGER],
            reverse_sql=["DROP FUNCTION IF EXISTS pgbus_mark_tenant_schedule() CASCADE"],
        ),
    ]
