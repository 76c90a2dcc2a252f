from upgrade_app.calls import fail_before_upgrade, record

from django_pgbus import limits_concurrency, subscribe


@subscribe("prices.changed", name="labeller")
def relabel(event):
    record(f"price {event.payload['cents']}")


@limits_concurrency(to=1, key="warehouse", share_by=lambda event: event.payload["shop"])
@subscribe("stock.ordered", name="supplier", backoff=300)
def supply(event):
    record(f"supply {event.payload['shop']}")
    if event.payload["shop"] == "ann":
        fail_before_upgrade()
