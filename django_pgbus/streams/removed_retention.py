"""
End the retention of a stream once `retention=` has left the code of every service that declared it.

A stored retention may be a privacy limit, so it ends only on evidence: a later release of the same service still has the
stream, but without the option. It ends once, and only if it has a value that a release declared. So one that an operator
has set stays.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import NamedTuple

from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.releases import known
from django_pgbus.storage.releases.known import Release, State
from django_pgbus.streams import logs_sql, partitions
from django_pgbus.streams.declarations import STREAMS, STREAMS_WITHOUT_RETENTION, removes_retention
from django_pgbus.utils.timezones import aware_in_default_zone


class _Removal(NamedTuple):
    stream: str
    retentions: list[timedelta]  # the values that the releases have declared
    last_declared_at: datetime
    is_pending: bool  # whether a release with the option is still in force, as while its workers run


def end() -> list[str]:
    """End the removed retentions that no release in force declares, and return their streams. Locks: streams."""
    return [removal.stream for removal in _removals(known.view()) if not removal.is_pending and _end(removal)]


def pending() -> list[str]:
    """Return the streams whose retention will end when the releases that declare it have stopped. Locks: none."""
    removals = {removal.stream: removal for removal in _removals(known.view()) if removal.is_pending}
    rows = logs_sql.RETENTIONS.rows(names=list(removals)) if removals else []
    return [row.name for row in rows if row.retention in removals[row.name].retentions]


def _end(removal: _Removal) -> bool:
    def transition() -> bool:
        with transaction.atomic(using=database()), idle_timeout():
            row = logs_sql.END_RETENTION.row(
                name=removal.stream, retentions=removal.retentions, last_declared_at=removal.last_declared_at
            )
            if row is None or not row.has_ended:
                return False
            partitions.block_retention(row.id)  # Wait for a sweep that is still deleting entries.
            return True

    return retrying(transition)


def _removals(view: known.View) -> Iterator[_Removal]:
    for stream in sorted(view.names(STREAMS.name).keys() & view.names(STREAMS_WITHOUT_RETENTION.name).keys()):
        declaring = [release for release in view.releases if stream in release.declared(STREAMS.name)]
        if all(any(_takes_over(view, other, release, stream) for other in view.releases) for release in declaring):
            seconds = {release.declared(STREAMS.name)[stream].terms["retention"] for release in declaring}
            times = [time for release in declaring for time in (release.deployed_at, release.worked_at) if time]
            yield _Removal(
                stream,
                retentions=[timedelta(seconds=value) for value in seconds if value is not None],
                last_declared_at=max(map(aware_in_default_zone, times)),
                is_pending=bool(view.in_force(STREAMS.name, stream)),
            )


def _takes_over(view: known.View, other: Release, release: Release, stream: str) -> bool:
    """Return whether `other` decides the stream's retention in place of `release`, which declares one."""
    is_newer = other.deployed_at > release.deployed_at
    if stream in other.declared(STREAMS.name):
        return is_newer and release.is_same_service(other.apps, release.declared(STREAMS.name)[stream].module)

    # Code that was deployed earlier takes over if it goes on running, as after an old container's `migrate`.
    has_outlived = other.state is State.RUNNING and release.state is State.GONE
    return (is_newer or has_outlived) and removes_retention(view, other, release, stream)
