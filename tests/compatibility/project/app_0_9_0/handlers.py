import os

from app_0_8_0.streams import SECOND_WORKER
from upgrade_app.calls import hang_before_upgrade, record

from django_pgbus import subscribe


@subscribe("notices.#", name="mailer", idempotent=True)
def mail(event):
    if SECOND_WORKER in os.environ:
        record("rerun hangs")
        hang_before_upgrade()
    record(f"mailed {event.topic}")


@subscribe("notices.#", name="filer", idempotent=True)
def file(event):
    record(f"filed {event.topic}")
