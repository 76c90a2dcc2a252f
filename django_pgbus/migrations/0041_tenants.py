"""Record the tenant that sent a workflow message, waits for one, or created a schedule."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField

# The trigger of 0027 ignores tenants, so it would keep a message unchecked while another tenant waits for its key.
TRIGGER = """
CREATE OR REPLACE TRIGGER pgbus_redirect_wait
BEFORE UPDATE OF checked ON pgbus_workflow_messages
FOR EACH ROW WHEN (NEW.checked AND NEW.expires_at > statement_timestamp(){})
EXECUTE FUNCTION pgbus_redirect_wait()
"""


class Migration(OnlineMigration):
    atomic = False  # Lock one table at a time.

    dependencies = [
        ("pgbus", "0040_job_logs"),
    ]

    operations = [
        RepeatableAddField(model_name="schedule", name="tenant", field=models.TextField(editable=False, null=True)),
        RepeatableAddField(model_name="workflowmessage", name="tenant", field=models.TextField(null=True)),
        RepeatableAddField(model_name="storedstep", name="tenant", field=models.TextField(null=True)),
        migrations.RunSQL([TRIGGER.format(" AND NEW.tenant IS NULL")], [TRIGGER.format("")]),
    ]
