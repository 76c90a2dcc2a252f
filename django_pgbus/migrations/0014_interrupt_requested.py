from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0013_verbose_names"),
    ]

    operations = [
        # The default is a constant, so PostgreSQL does not rewrite the table.
        migrations.AddField(
            model_name="message",
            name="interrupt_requested",
            field=models.BooleanField(db_default=False, verbose_name="interrupt requested"),
        ),
    ]
