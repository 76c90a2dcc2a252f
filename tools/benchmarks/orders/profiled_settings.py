"""The shop's settings, with CPU accounting."""

import cpu_accounts
from config.settings import *  # noqa: F403
from config.settings import BASE_DIR, SHOP_HOME

cpu_accounts.install(BASE_DIR / "shop", SHOP_HOME)
