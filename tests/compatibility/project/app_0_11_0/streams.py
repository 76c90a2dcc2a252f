"""Each payload is a room's letter and the entry's position, such as "a1"."""

from upgrade_app.calls import fail_before_upgrade, record

from django_pgbus import Stream, consume

bookings = Stream("bookings", partition_size=1000)


@consume(bookings, group="reception", key=lambda entry: entry.payload[0], max_attempts=1)
def book(entry):
    record(f"booking {entry.payload}")
    if entry.payload == "a1":
        fail_before_upgrade()
