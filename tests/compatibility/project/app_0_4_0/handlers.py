from upgrade_app.calls import record

from django_pgbus import Stream, consume, subscribe

changes = Stream("changes", partition_size=1000)


@consume(changes, group="audit")
def on_change(entry):
    record(f"change {entry.payload}")


@subscribe("invoices.#", name="invoicing")
def on_invoice(event):
    record(f"named handler {event.topic}")
