"""Wait for a NATS server to write its files, before a test stops it."""

from __future__ import annotations

import time
from pathlib import Path

from tests.support.nats_cluster import NatsCluster
from tests.support.waiting import until

QUIET_SECONDS = 0.3  # Three of the server's flush intervals. It sends no notice of a flush.


def wait_until_consumers_are_saved(server: NatsCluster) -> None:
    """
    Wait until the state file of each consumer that has delivered a message is non-empty and has stopped changing.

    NATS 2.10 rewrites `o.dat` in place, at most every 100 ms. Even a clean stop during that write can leave the file
    empty, and the consumer then delivers everything again.
    """
    for stream in server.folder.glob("node0/jetstream/*/streams/*"):
        for consumer in server.request(f"$JS.API.CONSUMER.LIST.{stream.name}", timeout=30)["consumers"]:
            if consumer["delivered"]["consumer_seq"]:
                file = stream / "obs" / consumer["name"] / "o.dat"
                until(lambda file=file: _is_saved(file))


def _is_saved(file: Path) -> bool:
    if not file.exists():
        return False
    before = file.read_bytes()
    time.sleep(QUIET_SECONDS)
    return bool(before) and file.read_bytes() == before
