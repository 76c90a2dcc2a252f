import uuid

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        migrations.swappable_dependency(settings.AUTH_USER_MODEL),
    ]

    operations = [
        migrations.CreateModel(
            name="AuditEntry",
            fields=[
                ("event_id", models.UUIDField(primary_key=True, serialize=False, verbose_name="event")),
                ("topic", models.CharField(max_length=255, verbose_name="topic")),
                ("payload", models.JSONField(verbose_name="payload")),
                ("published_at", models.DateTimeField(verbose_name="published at")),
                ("noted_at", models.DateTimeField(auto_now_add=True, verbose_name="noted at")),
            ],
            options={
                "verbose_name": "audit entry",
                "verbose_name_plural": "audit",
            },
        ),
        migrations.CreateModel(
            name="Order",
            fields=[
                ("order_id", models.BigIntegerField(primary_key=True, serialize=False, verbose_name="order number")),
                ("placed_on", models.DateField(verbose_name="placed on")),
                ("quantity", models.IntegerField(verbose_name="quantity")),
                ("amount", models.DecimalField(decimal_places=2, max_digits=10, verbose_name="amount")),
                ("unit_price", models.DecimalField(decimal_places=2, max_digits=10, verbose_name="unit price")),
                ("written_at", models.DateTimeField(auto_now_add=True, verbose_name="written at")),
            ],
            options={
                "verbose_name": "order",
                "verbose_name_plural": "orders",
            },
        ),
        migrations.CreateModel(
            name="Customer",
            fields=[
                (
                    "customer_id",
                    models.BigIntegerField(primary_key=True, serialize=False, verbose_name="customer number"),
                ),
                ("orders_placed", models.IntegerField(default=0, verbose_name="orders")),
                ("spent", models.DecimalField(decimal_places=2, default=0, max_digits=12, verbose_name="spent")),
                ("charged", models.DecimalField(decimal_places=2, default=0, max_digits=12, verbose_name="charged")),
            ],
            options={
                "verbose_name": "customer",
                "verbose_name_plural": "customers",
            },
        ),
        migrations.CreateModel(
            name="Parcel",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("order_number", models.BigIntegerField(verbose_name="order number")),
                ("quantity", models.IntegerField(verbose_name="quantity")),
            ],
            options={
                "verbose_name": "parcel",
                "verbose_name_plural": "parcels",
            },
        ),
        migrations.CreateModel(
            name="SalesDay",
            fields=[
                ("day", models.DateField(primary_key=True, serialize=False, verbose_name="day")),
                ("orders", models.IntegerField(default=0, verbose_name="orders")),
                ("quantity", models.IntegerField(default=0, verbose_name="quantity")),
                ("amount", models.DecimalField(decimal_places=2, default=0, max_digits=12, verbose_name="amount")),
            ],
            options={
                "verbose_name": "sales of a day",
                "verbose_name_plural": "sales by day",
            },
        ),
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
            options={
                "verbose_name": "cancellation",
                "verbose_name_plural": "cancellations",
            },
        ),
        migrations.CreateModel(
            name="Payment",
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
                ("amount", models.DecimalField(decimal_places=2, max_digits=10, verbose_name="amount")),
                ("reference", models.CharField(max_length=100, verbose_name="reference")),
                ("paid_at", models.DateTimeField(auto_now_add=True, verbose_name="paid at")),
            ],
            options={
                "verbose_name": "payment",
                "verbose_name_plural": "payments",
            },
        ),
        migrations.CreateModel(
            name="Receipt",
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
                ("sent_to", models.EmailField(max_length=254, verbose_name="sent to")),
                ("sent_at", models.DateTimeField(auto_now_add=True, verbose_name="sent at")),
            ],
            options={
                "verbose_name": "receipt",
                "verbose_name_plural": "receipts",
            },
        ),
        migrations.CreateModel(
            name="StockMovement",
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
                ("quantity", models.IntegerField(verbose_name="quantity")),
                ("taken_at", models.DateTimeField(auto_now_add=True, verbose_name="taken at")),
            ],
            options={
                "verbose_name": "stock movement",
                "verbose_name_plural": "stock movements",
            },
        ),
        migrations.CreateModel(
            name="Welcome",
            fields=[
                (
                    "customer",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.PROTECT,
                        primary_key=True,
                        serialize=False,
                        to="shop.customer",
                        verbose_name="customer",
                    ),
                ),
                ("sent_to", models.EmailField(max_length=254, verbose_name="sent to")),
                ("sent_at", models.DateTimeField(auto_now_add=True, verbose_name="sent at")),
            ],
            options={
                "verbose_name": "welcome",
                "verbose_name_plural": "welcomes",
            },
        ),
        migrations.AddField(
            model_name="order",
            name="customer",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.PROTECT,
                related_name="orders",
                to="shop.customer",
                verbose_name="customer",
            ),
        ),
        migrations.CreateModel(
            name="DayTotal",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("kept_by", models.CharField(max_length=20, verbose_name="kept by")),
                ("day", models.DateField(verbose_name="day")),
                ("orders", models.IntegerField(default=0, verbose_name="orders")),
                ("amount", models.DecimalField(decimal_places=2, default=0, max_digits=12, verbose_name="amount")),
            ],
            options={
                "verbose_name": "total of a day",
                "verbose_name_plural": "totals by day",
                "constraints": [models.UniqueConstraint(fields=("kept_by", "day"), name="shop_daytotal_once")],
            },
        ),
        migrations.CreateModel(
            name="Export",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, primary_key=True, serialize=False)),
                ("job_id", models.CharField(max_length=64, verbose_name="job")),
                ("content", models.TextField(blank=True, verbose_name="content")),
                ("orders", models.IntegerField(default=0, verbose_name="orders")),
                ("created_at", models.DateTimeField(auto_now_add=True, verbose_name="created at")),
                ("finished_at", models.DateTimeField(blank=True, null=True, verbose_name="finished at")),
                (
                    "failure",
                    models.CharField(blank=True, db_default="", default="", max_length=20, verbose_name="failure"),
                ),
                (
                    "owner",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, to=settings.AUTH_USER_MODEL, verbose_name="owner"
                    ),
                ),
            ],
            options={
                "verbose_name": "export",
                "verbose_name_plural": "exports",
            },
        ),
        migrations.CreateModel(
            name="Run",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("task", models.CharField(max_length=100, verbose_name="task")),
                ("key", models.CharField(max_length=100, verbose_name="limited by")),
                ("began", models.DateTimeField(verbose_name="began")),
                ("ended", models.DateTimeField(verbose_name="ended")),
            ],
            options={
                "verbose_name": "run",
                "verbose_name_plural": "runs",
                "constraints": [
                    models.CheckConstraint(
                        condition=models.Q(("ended__gte", models.F("began"))), name="shop_run_ends_after_it_began"
                    )
                ],
            },
        ),
        migrations.AddConstraint(
            model_name="order",
            constraint=models.CheckConstraint(condition=models.Q(("quantity__gt", 0)), name="shop_order_quantity"),
        ),
        migrations.AddConstraint(
            model_name="order",
            constraint=models.CheckConstraint(condition=models.Q(("amount__gte", 0)), name="shop_order_amount"),
        ),
    ]
