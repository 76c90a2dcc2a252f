"""Record where a long job is. The column is nullable, so no table is rewritten."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0050_key_failures"),
    ]

    operations = [
        migrations.AddField(model_name="message", name="stack", field=models.JSONField(null=True, editable=False)),
    ]
