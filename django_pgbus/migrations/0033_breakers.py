"""Add the table of circuit breakers."""

from django.db import migrations, models

import django_pgbus.storage.queues.models
from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0032_index_of_turns"),
    ]

    operations = [
        migrations.CreateModel(
            name="Breaker",
            fields=[
                ("key", models.TextField(primary_key=True, serialize=False, verbose_name="key")),
                ("name", models.TextField(db_default="", verbose_name="original key")),
                ("failures", models.IntegerField(db_default=0)),
                ("opened_at", models.DateTimeField(null=True)),
                ("wait", models.FloatField(db_default=0)),
                ("next_at", models.DateTimeField(db_default=django_pgbus.storage.queues.models.ClockTimestamp())),
                ("is_offered", models.BooleanField(db_default=False)),
                ("timer_id", models.BigIntegerField(null=True)),
                ("probe_id", models.BigIntegerField(null=True)),
                ("probe_delivery", models.IntegerField(null=True)),
                ("failed_id", models.BigIntegerField(null=True)),
            ],
            options={
                "db_table": "pgbus_breakers",
                "default_permissions": (),
                "indexes": [models.Index(fields=["next_at"], name="pgbus_breakers_idle")],
            },
        ),
    ]
