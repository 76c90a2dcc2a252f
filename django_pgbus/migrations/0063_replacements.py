"""Let a release stay live while a supervisor replaces one of its worker processes."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0062_keyless_retry_entries"),
    ]

    operations = [
        migrations.AddField(model_name="release", name="replacements", field=models.JSONField(null=True)),
    ]
