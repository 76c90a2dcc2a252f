"""Rename the progress model. Its table keeps its name, so the schema does not change."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [
        ("pgbus", "0018_rate_limits"),
    ]

    operations = [
        migrations.RenameModel(old_name="Progress", new_name="StoredProgress"),
    ]
