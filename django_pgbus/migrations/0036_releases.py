"""Record what each release of the project's code declares, and which release each worker runs."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration
from django_pgbus.queues.models import ClockTimestamp


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0035_movable_streams"),
    ]

    operations = [
        migrations.CreateModel(
            name="Release",
            fields=[
                ("fingerprint", models.CharField(max_length=32, primary_key=True, serialize=False)),
                ("core", models.CharField(max_length=32)),
                ("apps", models.JSONField()),
                ("declarations", models.JSONField()),
                ("first_seen_at", models.DateTimeField(db_default=ClockTimestamp())),
                ("deployed_at", models.DateTimeField(db_default=ClockTimestamp())),
                ("migrated_at", models.DateTimeField(null=True)),
                ("worked_at", models.DateTimeField(null=True)),
            ],
            options={"db_table": "pgbus_releases", "default_permissions": ()},
        ),
        migrations.AddField(
            model_name="worker", name="release", field=models.CharField(editable=False, max_length=32, null=True)
        ),
    ]
