from django.db import migrations, models


class Migration(migrations.Migration):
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
