"""
The shop's models.

Tasks write customers, orders, payments, receipts, cancellations and run times. Event handlers write stock movements, daily
sales, welcome emails and the audit log. The ledger's consumer groups write daily totals. Users start exports.
"""

from __future__ import annotations

import uuid

from django.conf import settings
from django.db import models
from django.db.models import F, Q
from django.utils.translation import gettext_lazy as _


class Customer(models.Model):
    """
    A customer who has placed at least one order.

    `orders_placed` and `spent` are updated in the transaction that saves an order. `charged` is updated by
    `charge_customer`, which runs one job at a time per customer.
    """

    customer_id = models.BigIntegerField(_("customer number"), primary_key=True)
    orders_placed = models.IntegerField(_("orders"), default=0)
    spent = models.DecimalField(_("spent"), max_digits=12, decimal_places=2, default=0)
    charged = models.DecimalField(_("charged"), max_digits=12, decimal_places=2, default=0)

    class Meta:
        verbose_name = _("customer")
        verbose_name_plural = _("customers")

    def __str__(self) -> str:
        return f"Customer {self.customer_id}"

    @property
    def email(self) -> str:
        """Return the customer's email address."""
        return f"customer-{self.customer_id}@example.com"


class Order(models.Model):
    """An imported order, with its calculated unit price."""

    order_id = models.BigIntegerField(_("order number"), primary_key=True)
    customer = models.ForeignKey(Customer, verbose_name=_("customer"), on_delete=models.PROTECT, related_name="orders")
    placed_on = models.DateField(_("placed on"))
    quantity = models.IntegerField(_("quantity"))
    amount = models.DecimalField(_("amount"), max_digits=10, decimal_places=2)
    unit_price = models.DecimalField(_("unit price"), max_digits=10, decimal_places=2)
    written_at = models.DateTimeField(_("written at"), auto_now_add=True)

    class Meta:
        verbose_name = _("order")
        verbose_name_plural = _("orders")
        constraints = [
            models.CheckConstraint(condition=Q(quantity__gt=0), name="shop_order_quantity"),
            models.CheckConstraint(condition=Q(amount__gte=0), name="shop_order_amount"),
        ]

    def __str__(self) -> str:
        return f"Order {self.order_id}"


class Payment(models.Model):
    """A payment that the gateway confirmed. An order has at most one."""

    order = models.OneToOneField(Order, verbose_name=_("order"), on_delete=models.PROTECT, primary_key=True)
    amount = models.DecimalField(_("amount"), max_digits=10, decimal_places=2)
    reference = models.CharField(_("reference"), max_length=100)
    paid_at = models.DateTimeField(_("paid at"), auto_now_add=True)

    class Meta:
        verbose_name = _("payment")
        verbose_name_plural = _("payments")

    def __str__(self) -> str:
        return f"Payment {self.reference}"


class Receipt(models.Model):
    """A receipt that was mailed."""

    order = models.OneToOneField(Order, verbose_name=_("order"), on_delete=models.PROTECT, primary_key=True)
    sent_to = models.EmailField(_("sent to"))
    sent_at = models.DateTimeField(_("sent at"), auto_now_add=True)

    class Meta:
        verbose_name = _("receipt")
        verbose_name_plural = _("receipts")

    def __str__(self) -> str:
        return f"Receipt for order {self.order_id}"


class Cancellation(models.Model):
    """A cancelled order. Its payment and stock movement stay in the books, and this row offsets them."""

    order = models.OneToOneField(Order, verbose_name=_("order"), on_delete=models.PROTECT, primary_key=True)
    restocked = models.IntegerField(_("returned to stock"))
    refunded = models.DecimalField(_("refunded"), max_digits=10, decimal_places=2)
    cancelled_at = models.DateTimeField(_("cancelled at"), auto_now_add=True)

    class Meta:
        verbose_name = _("cancellation")
        verbose_name_plural = _("cancellations")

    def __str__(self) -> str:
        return f"Cancellation of order {self.order_id}"


class Run(models.Model):
    """The start and end time of a concurrency-limited job, by the database's clock. Killed jobs are not recorded."""

    id = models.BigAutoField(primary_key=True)
    task = models.CharField(_("task"), max_length=100)
    key = models.CharField(_("limited by"), max_length=100)
    began = models.DateTimeField(_("began"))
    ended = models.DateTimeField(_("ended"))

    class Meta:
        verbose_name = _("run")
        verbose_name_plural = _("runs")
        constraints = [
            models.CheckConstraint(condition=Q(ended__gte=F("began")), name="shop_run_ends_after_it_began"),
        ]

    def __str__(self) -> str:
        return f"{self.task} for {self.key}"


class StockMovement(models.Model):
    """The quantity that an order removed from stock. The primary key prevents duplicates."""

    order = models.OneToOneField(Order, verbose_name=_("order"), on_delete=models.PROTECT, primary_key=True)
    quantity = models.IntegerField(_("quantity"))
    taken_at = models.DateTimeField(_("taken at"), auto_now_add=True)

    class Meta:
        verbose_name = _("stock movement")
        verbose_name_plural = _("stock movements")

    def __str__(self) -> str:
        return f"{self.quantity} for order {self.order_id}"


class SalesDay(models.Model):
    """The sales figures for one day, updated with each order."""

    day = models.DateField(_("day"), primary_key=True)
    orders = models.IntegerField(_("orders"), default=0)
    quantity = models.IntegerField(_("quantity"), default=0)
    amount = models.DecimalField(_("amount"), max_digits=12, decimal_places=2, default=0)

    class Meta:
        verbose_name = _("sales of a day")
        verbose_name_plural = _("sales by day")

    def __str__(self) -> str:
        return f"Sales of {self.day}"


class DayTotal(models.Model):
    """One day's order totals, as computed by one of the ledger's consumer groups."""

    id = models.BigAutoField(primary_key=True)
    kept_by = models.CharField(_("kept by"), max_length=20)
    day = models.DateField(_("day"))
    orders = models.IntegerField(_("orders"), default=0)
    amount = models.DecimalField(_("amount"), max_digits=12, decimal_places=2, default=0)

    class Meta:
        verbose_name = _("total of a day")
        verbose_name_plural = _("totals by day")
        constraints = [models.UniqueConstraint(fields=["kept_by", "day"], name="shop_daytotal_once")]

    def __str__(self) -> str:
        return f"{self.day}, by {self.kept_by}"


class Welcome(models.Model):
    """A welcome email that was sent."""

    customer = models.OneToOneField(Customer, verbose_name=_("customer"), on_delete=models.PROTECT, primary_key=True)
    sent_to = models.EmailField(_("sent to"))
    sent_at = models.DateTimeField(_("sent at"), auto_now_add=True)

    class Meta:
        verbose_name = _("welcome")
        verbose_name_plural = _("welcomes")

    def __str__(self) -> str:
        return f"Welcome for customer {self.customer_id}"


class AuditEntry(models.Model):
    """A published event, saved in the audit log."""

    event_id = models.UUIDField(_("event"), primary_key=True)
    topic = models.CharField(_("topic"), max_length=255)
    payload = models.JSONField(_("payload"))
    published_at = models.DateTimeField(_("published at"))
    noted_at = models.DateTimeField(_("noted at"), auto_now_add=True)

    class Meta:
        verbose_name = _("audit entry")
        verbose_name_plural = _("audit")

    def __str__(self) -> str:
        return f"{self.topic} {self.event_id}"


class Export(models.Model):
    """A CSV export of the orders. `content` is empty until the job has finished, and `failure` says why it has not."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    owner = models.ForeignKey(settings.AUTH_USER_MODEL, verbose_name=_("owner"), on_delete=models.CASCADE)
    job_id = models.CharField(_("job"), max_length=64)
    content = models.TextField(_("content"), blank=True)
    orders = models.IntegerField(_("orders"), default=0)
    created_at = models.DateTimeField(_("created at"), auto_now_add=True)
    finished_at = models.DateTimeField(_("finished at"), null=True, blank=True)
    failure = models.CharField(_("failure"), max_length=20, blank=True, default="", db_default="")

    class Meta:
        verbose_name = _("export")
        verbose_name_plural = _("exports")

    def __str__(self) -> str:
        return f"Export of {self.created_at:%Y-%m-%d %H:%M:%S}"


class Parcel(models.Model):
    """A parcel in the warehouse's database. `order_number` is not unique, so the demo would notice a job that ran twice."""

    id = models.BigAutoField(primary_key=True)
    order_number = models.BigIntegerField(_("order number"))
    quantity = models.IntegerField(_("quantity"))

    class Meta:
        verbose_name = _("parcel")
        verbose_name_plural = _("parcels")

    def __str__(self) -> str:
        return f"Parcel for order {self.order_number}"
