"""The services that the guides leave to the reader. They record their calls."""

import time
from types import SimpleNamespace

from guides.models import GatewayPayout
from guides.probes import WORK_SECONDS, await_kill, record


class Gateway:
    def charge(self, cents, idempotency_key):
        record("charge", cents=cents, key=idempotency_key)
        await_kill("guides.uniqueness_and_limits.charge_order")

    def status(self, order_id):
        return "paid"

    def payout_status(self, reference):
        status = GatewayPayout.objects.get(reference=reference).status
        time.sleep(WORK_SECONDS)  # The status may change before the answer arrives.
        return status


gateway = Gateway()
crm = SimpleNamespace(push=lambda *ids: SimpleNamespace(status_code=200, raise_for_status=lambda: None))
vendor = SimpleNamespace(send=crm.push)
retry_after = None  # This vendor never answers 429.
search = SimpleNamespace(index=lambda product_id, name: record("index", product=product_id, name=name))
