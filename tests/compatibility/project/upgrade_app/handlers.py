from django_pgbus import subscribe

from .calls import hang_before_upgrade, record


@subscribe("orders.#", idempotent=True)
def on_order(event):
    record(f"event {event.topic} {event.payload} {event.headers['origin']}")
    if event.topic == "orders.interrupted":
        hang_before_upgrade()
