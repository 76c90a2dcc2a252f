"""The system checks for streams and their handlers."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from django.core.checks import CheckMessage, Error

from django_pgbus.streams.consumers import consumers, definitions
from django_pgbus.streams.stream import streams
from django_pgbus.tasks import tenant_keys

SELECTING_A_TENANT: Final = """\
from django_tenants.utils import get_tenant_model, tenant_context

with tenant_context(get_tenant_model().objects.get(schema_name=entry.payload["tenant"])):
    ..."""


def check_names() -> Iterator[CheckMessage]:
    """Yield an error for each handler whose name a later definition has taken."""
    handler_paths = {consumer.path for consumer in list(consumers.values())}
    for path in sorted(handler_paths):
        if definitions.is_redefined(path):
            yield Error(
                f"The stream handler {path} is defined more than once in its module. An earlier definition may not "
                "run, or may run without the decorators above its @consume.",
                hint="Give each function its own name and its own group.",
                id="pgbus.E042",
            )


def check_retention() -> Iterator[CheckMessage]:
    """Yield an error for each stream whose retention seems to be given in days, such as `retention=30`."""
    for name, stream in sorted(streams.items()):
        # `may_mean_days` says that the retention was given as a small bare number, which pgbus reads as seconds.
        if stream.may_mean_days and stream.retention is not None:
            number = format(stream.retention.total_seconds(), "g")
            yield Error(
                f"The retention of the stream {name!r} is {number} seconds, after which its entries can be deleted.",
                hint=f"Use timedelta(days={number}) if you meant days, or else timedelta(seconds={number}).",
                id="pgbus.E043",
            )


def check_tenants() -> Iterator[CheckMessage]:
    """Yield an error for each consumer that may expect to run in the tenant that appended an entry."""
    if not tenant_keys.has_django_tenants():
        return
    for _, consumer in sorted(consumers.items()):
        if consumer.per_tenant is None:
            yield Error(
                f"The stream handler {consumer.path} of {consumer.name} does not have per_tenant=False. Entries have no "
                "tenant, so it gets those of all tenants and runs in the public schema.",
                hint='Pass per_tenant=False to consume(). To work in a tenant, append "tenant": connection.schema_name '
                f"in the payload, and select the tenant for each entry:\n\n{SELECTING_A_TENANT}\n\n"
                "In an async handler, put this block in a sync function, and call that with sync_to_async().",
                id="pgbus.E046",
            )


def check_shared_by_tenants() -> Iterator[CheckMessage]:
    """Yield an error for each stream whose readers may expect only their own tenant's entries."""
    if not tenant_keys.has_django_tenants():
        return
    # `check_tenants()` asks each consumer. A relay is not asked, so it confirms nothing.
    consumed = {consumer.stream for consumer in list(consumers.values()) if not hasattr(consumer.func, "relay")}
    for name, stream in sorted(streams.items()):
        if stream.has_stream_object and not stream.is_shared_by_tenants and name not in consumed:
            yield Error(
                f"The stream {name!r} does not have per_tenant=False. Entries have no tenant, so read() and live "
                "updates show those of all tenants.",
                hint='Append "tenant": connection.schema_name in the payload, and skip the entries of other tenants '
                "where you read them. Then pass per_tenant=False to Stream().",
                id="pgbus.E046",
            )


# `tasks/checks.py` runs these once it has imported the project's modules, which fills the registries that they read.
CHECKS_AFTER_IMPORTS: Final = (check_names, check_retention, check_tenants, check_shared_by_tenants)
