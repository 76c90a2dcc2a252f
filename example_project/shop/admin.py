"""Admin pages for the shop's models."""

from __future__ import annotations

from django.contrib import admin

from shop.models import (
    AuditEntry,
    Cancellation,
    Customer,
    DayTotal,
    Order,
    Payment,
    Receipt,
    Run,
    SalesDay,
    StockMovement,
    Welcome,
)


@admin.register(Customer)
class CustomerAdmin(admin.ModelAdmin):
    """Customers and their totals."""

    list_display = ("customer_id", "email", "orders_placed", "spent", "charged")
    search_fields = ("=customer_id",)


@admin.register(Order)
class OrderAdmin(admin.ModelAdmin):
    """Imported orders."""

    list_display = ("order_id", "customer", "placed_on", "quantity", "unit_price", "amount")
    list_select_related = ("customer",)
    search_fields = ("=order_id", "=customer__customer_id")
    raw_id_fields = ("customer",)


@admin.register(Payment)
class PaymentAdmin(admin.ModelAdmin):
    """Payments that the gateway confirmed."""

    list_display = ("reference", "order", "amount", "paid_at")
    list_select_related = ("order",)
    search_fields = ("=order__order_id",)
    raw_id_fields = ("order",)


@admin.register(Receipt)
class ReceiptAdmin(admin.ModelAdmin):
    """Receipts that were emailed."""

    list_display = ("order", "sent_to", "sent_at")
    list_select_related = ("order",)
    search_fields = ("=order__order_id",)
    raw_id_fields = ("order",)


@admin.register(Cancellation)
class CancellationAdmin(admin.ModelAdmin):
    """Cancelled orders, with their refunds."""

    list_display = ("order", "restocked", "refunded", "cancelled_at")
    list_select_related = ("order",)
    search_fields = ("=order__order_id",)
    raw_id_fields = ("order",)


@admin.register(Run)
class RunAdmin(admin.ModelAdmin):
    """Start and end times of concurrency-limited jobs."""

    list_display = ("task", "key", "began", "ended")
    list_filter = ("task",)
    search_fields = ("=key",)


@admin.register(StockMovement)
class StockMovementAdmin(admin.ModelAdmin):
    """The quantity that each order removed from stock."""

    list_display = ("order", "quantity", "taken_at")
    list_select_related = ("order",)
    search_fields = ("=order__order_id",)
    raw_id_fields = ("order",)


@admin.register(SalesDay)
class SalesDayAdmin(admin.ModelAdmin):
    """Sales figures per day."""

    list_display = ("day", "orders", "quantity", "amount")
    date_hierarchy = "day"


@admin.register(DayTotal)
class DayTotalAdmin(admin.ModelAdmin):
    """Daily totals computed by the ledger's consumer groups."""

    list_display = ("day", "kept_by", "orders", "amount")
    list_filter = ("kept_by",)
    date_hierarchy = "day"


@admin.register(Welcome)
class WelcomeAdmin(admin.ModelAdmin):
    """Welcome emails that were sent."""

    list_display = ("customer", "sent_to", "sent_at")
    list_select_related = ("customer",)
    search_fields = ("=customer__customer_id",)
    raw_id_fields = ("customer",)


@admin.register(AuditEntry)
class AuditEntryAdmin(admin.ModelAdmin):
    """The audit log of order events."""

    list_display = ("topic", "event_id", "published_at", "noted_at")
    list_filter = ("topic",)
    search_fields = ("=event_id", "=payload__order_id")
