from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("shop", "0005_exports")]

    operations = [
        migrations.CreateModel(
            name="Parcel",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("order_number", models.BigIntegerField(verbose_name="order number")),
                ("quantity", models.IntegerField(verbose_name="quantity")),
            ],
            options={"verbose_name": "parcel", "verbose_name_plural": "parcels"},
        ),
    ]
