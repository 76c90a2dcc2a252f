"""Record the last failure of a consumer group's key function. The columns are nullable, so no table is rewritten."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0049_progress_of_groups"),
    ]

    operations = [
        migrations.AddField(model_name="cursor", name="key_failed_at", field=models.DateTimeField(null=True)),
        migrations.AddField(model_name="cursor", name="key_failed_position", field=models.BigIntegerField(null=True)),
        migrations.AddField(model_name="cursor", name="key_exception", field=models.TextField(null=True)),
    ]
