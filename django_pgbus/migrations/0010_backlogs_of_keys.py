from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0009_index_of_open_entries_by_key"),
    ]

    operations = [
        migrations.AddField(
            model_name="entryexception",
            name="suspect",
            field=models.BooleanField(db_default=False),
        ),
        migrations.AddField(
            model_name="entryexception",
            name="redriven_behind",
            field=models.BigIntegerField(null=True),
        ),
    ]
