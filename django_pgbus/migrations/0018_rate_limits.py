"""Add the table of rate limits. The new choice of `waits_for` changes nothing in the database."""

from django.db import migrations, models

import django_pgbus.storage.queues.models
from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0017_debounce"),
    ]

    operations = [
        migrations.AlterField(
            model_name="blockedexecution",
            name="waits_for",
            field=models.CharField(
                choices=[("semaphore", "a slot"), ("key", "a uniqueness key"), ("rate", "a rate limit")],
                max_length=20,
                verbose_name="waits for",
            ),
        ),
        migrations.CreateModel(
            name="RateLimit",
            fields=[
                ("key", models.TextField(primary_key=True, serialize=False, verbose_name="key")),
                ("name", models.TextField(db_default="", verbose_name="original key")),
                ("starts", models.IntegerField(null=True)),
                ("period", models.FloatField(null=True)),
                ("burst", models.IntegerField(null=True)),
                ("next_at", models.DateTimeField(db_default=django_pgbus.storage.queues.models.ClockTimestamp())),
                ("wake_at", models.DateTimeField(null=True)),
                ("released", models.JSONField(null=True)),
            ],
            options={
                "db_table": "pgbus_rate_limits",
                "default_permissions": (),
                "indexes": [
                    models.Index(
                        condition=models.Q(("wake_at__isnull", False)), fields=["wake_at"], name="pgbus_rates_wake"
                    ),
                    models.Index(
                        condition=models.Q(("wake_at__isnull", True)), fields=["next_at"], name="pgbus_rates_idle"
                    ),
                ],
            },
        ),
    ]
