"""Each payload is an account's letter and the entry's position, such as "a1"."""

from upgrade_app.calls import BEFORE_UPGRADE, hang_before_upgrade, record

from django_pgbus import Snooze, Stream, consume

transfers = Stream("transfers", partition_size=1000)


def account(entry):
    return entry.payload[0]


def handle(group, entry):
    if BEFORE_UPGRADE and entry.payload == "a1":
        raise Snooze(300)
    if entry.payload == "d5":
        hang_before_upgrade()
    record(f"{group} {entry.payload}")


@consume(transfers, group="plain", key=account, max_attempts=1)
def plain(entry):
    handle("plain", entry)


@consume(transfers, group="atomic", key=account, max_attempts=1, transactional=True)
def atomic(entry):
    handle("atomic", entry)
