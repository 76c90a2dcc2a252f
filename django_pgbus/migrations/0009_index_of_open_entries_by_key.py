from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0008_vacuum_after_purges"),
    ]

    operations = [
        migrations.RemoveIndex(
            model_name="entryexception",
            name="pgbus_stream_exceptions_key",
        ),
        migrations.AddIndex(
            model_name="entryexception",
            index=models.Index(
                condition=models.Q(("key__isnull", False), models.Q(("status", "dead"), _negated=True)),
                fields=["group", "key", "position"],
                name="pgbus_stream_exceptions_key",
            ),
        ),
    ]
