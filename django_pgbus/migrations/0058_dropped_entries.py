"""Record the unhandled entries that retention has removed. The defaults are constant, so no table is rewritten."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0057_newest_call_wins"),
    ]

    operations = [
        migrations.AddField(
            model_name="consumergroup",
            name="dropped_entries",
            field=models.BigIntegerField(db_default=0, editable=False),
        ),
        migrations.AddField(
            model_name="consumergroup", name="dropped_at", field=models.DateTimeField(null=True, editable=False)
        ),
        migrations.AddField(
            model_name="consumergroup", name="dropped_below", field=models.BigIntegerField(db_default=0, editable=False)
        ),
    ]
