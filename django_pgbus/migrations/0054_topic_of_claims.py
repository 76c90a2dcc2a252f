"""Record the topic of a completed event claim. The column is nullable, so no table is rewritten."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0053_old_streams_and_schedules"),
    ]

    operations = [
        migrations.AddField(
            model_name="processedevent", name="topic", field=models.TextField(null=True, verbose_name="topic")
        ),
    ]
