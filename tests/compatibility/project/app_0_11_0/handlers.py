from upgrade_app.calls import fail_before_upgrade, one_minute, record
from upgrade_app.settings import release

from django_pgbus import limits_concurrency, subscribe

# A failed event holds its slot by default only in 0.11.0. That dump is drained by a handler that has not added the option.
HOLD = {"on_retry": "hold"} if release >= (0, 12) else {}


@subscribe("parcels.#", name="tracker", idempotent=True)
def track(event):
    record(f"tracked {event.topic}")


@limits_concurrency(to=1, key=lambda event: event.payload["shelf"], **HOLD)
@subscribe("stock.counted", name="stocktaker", backoff=one_minute)
def count(event):
    record(f"count {event.payload['number']}")
    fail_before_upgrade()
