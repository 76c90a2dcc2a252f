"""The `gateway` command: run only the payment gateway, for workers that you start yourself."""

from __future__ import annotations

import contextlib
import threading
from typing import Any
from urllib.parse import urlsplit

from django.conf import settings
from django.core.management.base import BaseCommand

from shop.gateway import Gateway


class Command(BaseCommand):
    """`manage.py gateway`."""

    help = "Runs the simulated payment gateway at SHOP_GATEWAY_URL until Ctrl-C."
    requires_system_checks = []

    def handle(self, **options: Any) -> None:
        """Serve until interrupted, then print the request counts."""
        with Gateway(port=urlsplit(settings.SHOP_GATEWAY_URL).port or 80) as gateway:
            self.stdout.write(f"Payment gateway at {gateway.url} (press Ctrl-C to stop)")
            with contextlib.suppress(KeyboardInterrupt):
                threading.Event().wait()
            self.stdout.write(
                f"{gateway.asked.total()} requests, {gateway.failed} failed, {len(gateway.charged)} orders charged"
            )
