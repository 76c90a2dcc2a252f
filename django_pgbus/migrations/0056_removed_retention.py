"""Record when a stream's `retention=` has left the code. The column is nullable, so no table is rewritten."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0055_halted_entry_keys"),
    ]

    operations = [
        migrations.AddField(
            model_name="streamlog", name="retention_removed_at", field=models.DateTimeField(null=True, editable=False)
        ),
    ]
