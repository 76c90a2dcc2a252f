"""
Settings for running the shop on two databases that a NATS server connects. `manage.py demo --two-databases` uses them.

Each database has its own processes. `SHOP_ORIGIN` says which database a process belongs to: "shop" or "warehouse".
"""

from __future__ import annotations

from typing import Any

from config.settings import *  # noqa: F403
from config.settings import DATABASES, env

DATABASES["default"]["NAME"] = env.str("SHOP_DATABASE_NAME")

PGBUS: dict[str, Any] = {  # type: ignore[no-redef]
    "VISIBILITY_TIMEOUT": 10,
    "ORIGIN": env.str("SHOP_ORIGIN"),
    "BROKERS": {"default": {"SERVERS": [env.str("SHOP_NATS_URL")], "REPLICAS": 1}},
}
if PGBUS["ORIGIN"] == "shop":
    SHOP_HAS_WAREHOUSE = True
    PGBUS["REMOTES"] = {"warehouse": {"DATABASES": ["warehouse"]}}
else:
    PGBUS["INBOXES"] = {"default": {"TASKS": ["shop.warehouse.pack_order"], "STREAMS": ["shop-ledger"]}}
