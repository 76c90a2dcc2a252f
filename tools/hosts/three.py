"""A PostgreSQL that three hosts reach by network, and their workers."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

from tests.processes.support.harness import execute, started
from tests.processes.support.server import SETTINGS, own_server
from tools.hosts.net import network
from tools.hosts.partition import Found, Partition, Plan

# What docs/operations/postgresql.md recommends where workers and PostgreSQL are on different machines. The server runs
# outside the namespaces, so it keeps the machine's own `tcp_retries2`.
RECOMMENDED_OPTIONS: Final[dict[str, Any]] = {
    "connect_timeout": 5,
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "keepalives_count": 3,
}
RECOMMENDED_SETTINGS: Final = {"tcp_keepalives_idle": "10", "tcp_keepalives_interval": "5", "tcp_keepalives_count": "3"}
RECOMMENDED_RETRIES: Final = 8


def cut_one_off(plan: Plan, folder: Path, *, recommended: bool = False) -> Found:
    """Return what came of it, with the recommended TCP settings or the defaults."""
    settings = SETTINGS | (RECOMMENDED_SETTINGS if recommended else {})
    with network(3) as net, own_server(options={**settings, "listen_addresses": net.address}) as server:
        with (server.postgres.cluster / "pg_hba.conf").open("a") as rules:
            rules.write(f"\nhost all all {net.subnet} trust\n")
        execute("SELECT pg_reload_conf()")
        reached = {"HOST": net.address, "PORT": "5432"}
        options = RECOMMENDED_OPTIONS if recommended else {}
        if recommended:
            for host in net.hosts:
                host.limit_retries(RECOMMENDED_RETRIES)
        with started(folder, {**server.settings, **reached, "OPTIONS": options}) as start:
            return Partition(plan, net.hosts, start, folder).run()
