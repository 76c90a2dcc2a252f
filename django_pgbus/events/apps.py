"""What the events feature does when Django starts, after `migrate` and during `loaddata`."""

from __future__ import annotations

from typing import Any

from django.db import connections
from django.db.models.signals import pre_save

from django_pgbus.events.models import Subscription, Unbinding


def ready() -> None:
    """Let `loaddata` load a dump that contains subscriptions, although `migrate` has already stored them."""
    pre_save.connect(_replace_subscription, sender=Subscription, dispatch_uid="pgbus.fixtures")


def after_migrate(using: str, *, is_flush: bool) -> list[str]:
    """
    Store the declared subscriptions, so that publishing works before any worker has started.

    Return a line for `migrate` to print about each new subscription.
    """
    from django_pgbus.events import subscriptions
    from django_pgbus.storage.postgres.schema_changes import run_with_retries

    if is_flush:  # The `flush` command also sends `post_migrate`, but stores no release. Use the loaded handlers.
        subscriptions.declare()
        return []

    stored_pairs = Subscription.objects.using(using).values_list("handler", "pattern")
    old_pairs = set(stored_pairs.all())
    run_with_retries(connections[using], "Storing the subscriptions", subscriptions.declare_for_migrate)
    new_pairs = set(stored_pairs.all()) - old_pairs
    return [f"Subscribed handler {handler} to {pattern!r}." for handler, pattern in sorted(new_pairs)]


def delete_declarations(using: str) -> None:
    """Clear a test database that `--keepdb` reuses, so that the handlers of an earlier test run do not stay subscribed."""
    Subscription.objects.using(using).delete()
    Unbinding.objects.using(using).delete()


def _replace_subscription(*, instance: Any, raw: bool, using: str, **kwargs: Any) -> None:
    """Before a fixture's event subscription is saved, delete any copy that `migrate` created under another id."""
    if raw:  # Django sets this while it loads a fixture.
        duplicates = Subscription.objects.using(using).filter(handler=instance.handler, pattern=instance.pattern)
        duplicates.exclude(pk=instance.pk).delete()
