from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("shop", "0007_cancellations")]

    operations = [
        migrations.AddField(
            model_name="export",
            name="failure",
            field=models.CharField(blank=True, db_default="", default="", max_length=20, verbose_name="failure"),
        ),
    ]
