import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("shop", "0006_parcels")]

    operations = [
        migrations.CreateModel(
            name="Cancellation",
            fields=[
                (
                    "order",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.PROTECT,
                        primary_key=True,
                        serialize=False,
                        to="shop.order",
                        verbose_name="order",
                    ),
                ),
                ("restocked", models.IntegerField(verbose_name="returned to stock")),
                ("refunded", models.DecimalField(decimal_places=2, max_digits=10, verbose_name="refunded")),
                ("cancelled_at", models.DateTimeField(auto_now_add=True, verbose_name="cancelled at")),
            ],
            options={"verbose_name": "cancellation", "verbose_name_plural": "cancellations"},
        ),
    ]
