"""Stream consumers for the admin tests. The admin finds them by their stored import path."""

from __future__ import annotations

from typing import Any

from django_pgbus.streams.consumers import consume


@consume("ledger", group="totals")
def totals(entry: Any) -> None:
    """Read the ledger."""


@consume("ledger", group="mail", sensitive=["token"])
def mail(entry: Any) -> None:
    """Consume the ledger, whose `token` values are sensitive."""
