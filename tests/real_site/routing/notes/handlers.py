from django_pgbus import subscribe
from tests.real_site.routing.notes.tasks import note


@subscribe("note.requested")
def handler(event):
    note("handler")


@subscribe("order.paid", idempotent=True)
def once(event):
    return None
