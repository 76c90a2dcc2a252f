"""Add the tables of durable workflows. No existing table is changed."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [("pgbus", "0019_parked_deadline")]

    operations = [
        migrations.CreateModel(
            name="StoredStep",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "job_id", "name", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("job_id", models.BigIntegerField()),
                ("name", models.CharField(max_length=255)),
                ("kind", models.TextField()),
                ("number", models.IntegerField()),
                ("state", models.TextField()),
                ("value", models.TextField(null=True)),
                ("key", models.TextField(null=True)),
                ("batch_id", models.BigIntegerField(null=True)),
                ("due_at", models.DateTimeField(null=True)),
                ("atomic", models.BooleanField()),
                ("delivery", models.IntegerField()),
                ("started_at", models.DateTimeField()),
                ("finished_at", models.DateTimeField(null=True)),
            ],
            options={
                "db_table": "pgbus_steps",
                "default_permissions": (),
                "indexes": [
                    models.Index(
                        condition=models.Q(("batch_id__isnull", False)), fields=["batch_id"], name="pgbus_steps_batch"
                    )
                ],
            },
        ),
        migrations.CreateModel(
            name="WorkflowWait",
            fields=[
                ("job_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("delivery", models.IntegerField()),
                ("step", models.CharField(max_length=255)),
                ("key", models.TextField(null=True)),
                ("checked", models.BooleanField(db_default=False)),
            ],
            options={
                "db_table": "pgbus_workflow_waits",
                "default_permissions": (),
                "indexes": [
                    models.Index(fields=["key", "job_id"], name="pgbus_waits_key"),
                    models.Index(fields=["job_id"], name="pgbus_waits_unchecked", condition=models.Q(checked=False)),
                ],
            },
        ),
        migrations.CreateModel(
            name="WorkflowMessage",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("key", models.TextField()),
                ("value", models.TextField()),
                ("sent_at", models.DateTimeField()),
                ("expires_at", models.DateTimeField()),
                ("checked", models.BooleanField(db_default=False)),
            ],
            options={
                "db_table": "pgbus_workflow_messages",
                "default_permissions": (),
                "indexes": [
                    models.Index(fields=["key", "id"], name="pgbus_mailbox_key"),
                    models.Index(fields=["expires_at"], name="pgbus_mailbox_expiry"),
                    models.Index(fields=["id"], name="pgbus_mailbox_unchecked", condition=models.Q(checked=False)),
                ],
            },
        ),
    ]
