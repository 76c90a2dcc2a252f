"""Store the histograms from which percentiles are read. The columns are nullable, so no table is rewritten."""

from django.db import migrations

from django_pgbus.insights.models import LongNumberField
from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0058_dropped_entries"),
    ]

    operations = [
        migrations.AddField(model_name="runcount", name="fine_run", field=LongNumberField(null=True, editable=False)),
        migrations.AddField(model_name="runcount", name="fine_wait", field=LongNumberField(null=True, editable=False)),
    ]
