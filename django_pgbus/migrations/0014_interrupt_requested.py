from django.db import migrations, models


class Migration(migrations.Migration):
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
