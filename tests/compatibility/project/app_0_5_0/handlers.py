from app_0_2_0.middleware import tenant
from upgrade_app.calls import record

from django_pgbus import subscribe


@subscribe("members.#", idempotent=True)
def on_member(event):
    record(f"{event.topic} in {tenant.get()}")
