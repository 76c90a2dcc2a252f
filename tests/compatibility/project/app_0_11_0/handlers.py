from upgrade_app.calls import fail_before_upgrade, one_minute, record

from django_pgbus import limits_concurrency, subscribe


@subscribe("parcels.#", name="tracker", idempotent=True)
def track(event):
    record(f"tracked {event.topic}")


@limits_concurrency(to=1, key=lambda event: event.payload["shelf"])
@subscribe("stock.counted", name="stocktaker", backoff=one_minute)
def count(event):
    record(f"count {event.payload['number']}")
    fail_before_upgrade()
