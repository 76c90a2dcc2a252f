"""Each payload is an account's letter and the entry's position, such as "a1"."""

from upgrade_app.calls import BEFORE_UPGRADE, fail_before_upgrade, record

from django_pgbus import Snooze, Stream, consume

refunds = Stream("refunds", partition_size=1000)


def account(entry):
    fail_before_upgrade()
    return entry.payload[0]


@consume(refunds, group="cashier", key=account)
def refund(entry):
    if BEFORE_UPGRADE and entry.payload == "a1":
        raise Snooze(300)
    record(f"refund {entry.payload}")
