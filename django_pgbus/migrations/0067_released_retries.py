"""Let a job whose slot an operator has released go on waiting for its retry as a delayed job."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0066_enqueue_in_share"),
    ]

    operations = [
        migrations.AddField(
            model_name="delayed", name="released_key", field=models.TextField(editable=False, null=True)
        ),
        migrations.AddField(
            model_name="delayed", name="released_at", field=models.DateTimeField(editable=False, null=True)
        ),
    ]
