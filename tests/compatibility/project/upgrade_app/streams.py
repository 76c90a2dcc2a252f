from django_pgbus import Stream, consume

from .calls import fail_before_upgrade, hang_before_upgrade, record

ledger = Stream("ledger", partition_size=1000)


def retry_entry_2_only(exception, entry):
    return 60 if entry.payload["number"] == 2 else None


@consume(ledger, group="totals", backoff=retry_entry_2_only)
def on_entry(entry):
    number = entry.payload["number"]
    record(f"entry {number}")
    if number in (2, 3):
        fail_before_upgrade()
    if number == 5:
        hang_before_upgrade()
