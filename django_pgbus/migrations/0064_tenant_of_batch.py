"""Record the tenant that created a batch."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0063_replacements"),
    ]

    operations = [
        migrations.AddField(model_name="batch", name="tenant", field=models.TextField(editable=False, null=True)),
    ]
