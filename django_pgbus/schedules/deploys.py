"""
Write the schedules in this process's code to the table, while workers with other code may be running.

The schedules in a project's code form a *version*, identified by a hash of their definitions. Workers renew their version
like a lease, and each row lists the versions that declare it as it is stored. That gives three rules:

- A worker fires only the rows that list its version. A schedule therefore stops when the last worker that has it stops.
- If two live versions define one name differently, the version that was first seen later wins. An old worker that restarts
  during a deploy reverts nothing, and a rollback takes effect once the newer version has expired.
- No worker deletes a row that its own code lacks. A sweep marks rows that no live version lists (see sweeps.py).

The schedule of a renamed task keeps its row, so the rename is a change like any other (see declarations.py).

Versions decide who fires a schedule, rather than releases, because older workers read only the versions.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import astuple, replace
from datetime import datetime, timedelta
from typing import Final

from django.db import OperationalError, transaction

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.execution.failures import describe
from django_pgbus.postgres import is_conflict, is_connection_loss, retrying
from django_pgbus.postgres.idle_transactions import bounded
from django_pgbus.postgres.timeouts import set_lock_timeout
from django_pgbus.schedules import sql, store
from django_pgbus.schedules.declarations import counts_from, stored_name
from django_pgbus.schedules.definition import Definition
from django_pgbus.schedules.store import StoredSchedule

LOCK_TIMEOUT: Final = "250ms"
# How long a schedule may be absent from the running code and still continue where it stopped, as after a deploy with
# downtime. If new code declares it later than that, it starts afresh and does not make up for missed runs.
MAX_DEPLOY_GAP: Final = timedelta(hours=1)


class CodeVersion:
    """The @recurring schedules in the code of one process. A hash of their definitions identifies this code version."""

    def __init__(self, definitions: Sequence[Definition], *, lease_seconds: float) -> None:
        self.definitions = sorted(definitions, key=lambda definition: definition.name)
        digest = hashlib.sha256(repr([astuple(definition) for definition in self.definitions]).encode())
        self.fingerprint = digest.hexdigest()[:32]
        self._lease = timedelta(seconds=lease_seconds)
        # Whether the last sync() kept a newer definition only because PostgreSQL has just started.
        self.awaits_roll_back = False

    def sync(self, *, may_roll_back: bool = True, lock_timeout: str | None = LOCK_TIMEOUT) -> bool:
        """
        Mark this code version as still running, and write its schedules to the table where they are missing or outdated.

        Return False if a schedule was left out because its row was locked. Pass may_roll_back=False after a lost
        connection, so that the definitions of newer code are kept: its workers may look stopped only because of the outage.

        Locks: schedule_versions, then schedules: the unchanged ones in one statement (skipping), and each other one in
        its own transaction.
        """
        self.awaits_roll_back = False
        if not self.definitions:
            return True
        if sql.RENEW_VERSION.row(version=self.fingerprint, lease=self._lease).declared == len(self.definitions):
            return True
        unchanged, changed = self._compare()
        complete = retrying(lambda: store.add_version(unchanged, self.fingerprint))
        for definition in changed:
            try:
                with transaction.atomic(using=database()), bounded():
                    set_lock_timeout(lock_timeout)
                    self._write(definition, may_roll_back=may_roll_back)
            except Exception as error:
                if is_connection_loss(error):
                    raise
                if isinstance(error, OperationalError) and is_conflict(error):
                    complete = False
                else:
                    _report_failure(definition, error)
        return complete

    def _compare(self) -> tuple[list[StoredSchedule], list[Definition]]:
        """Return the rows that only need to list this version, and the definitions that must be written."""
        definitions = self._under_first_names()
        stored = store.find(definition.name for definition in definitions)
        now = store.database_now()
        unchanged = []
        changed = []
        for definition in definitions:
            row = stored.get(definition.name)
            if row is None or not self._continues(row, definition, now):
                changed.append(definition)
            elif not self._is_current(row, definition):
                unchanged.append(row)
        return unchanged, changed

    def _continues(self, row: StoredSchedule, definition: Definition, now: datetime) -> bool:
        """Return whether the row is this @recurring schedule, and keeps its next run time."""
        return bool(row.declared_by) and row.definition == definition and not self._was_removed_on_purpose(row, now)

    def _under_first_names(self) -> list[Definition]:
        """Return the definitions with the names of their rows. Two that descend from one schedule cannot share its row."""
        names = [stored_name(definition.name) for definition in self.definitions]
        return [
            replace(definition, name=name) if name != definition.name and names.count(name) == 1 else definition
            for definition, name in zip(self.definitions, names, strict=True)
        ]

    def _is_current(self, row: StoredSchedule, definition: Definition) -> bool:
        return row.is_in_code and row.definition == definition and self.fingerprint in (row.declared_by or ())

    def _write(self, definition: Definition, *, may_roll_back: bool) -> None:
        row = store.lock_or_insert(definition, [self.fingerprint], counts_from(definition))
        if row is None or self._is_current(row, definition):
            return
        versions = sql.VERSIONS.rows(version=self.fingerprint, fingerprints=row.declared_by or [], lease=self._lease)
        if row.definition == definition:
            declared_by = sorted({self.fingerprint, *(version.fingerprint for version in versions)})
        elif any(version.is_newer and (version.is_alive or not may_roll_back) for version in versions):
            self.awaits_roll_back |= not any(version.is_newer and version.is_renewed for version in versions)
            return
        else:
            declared_by = [self.fingerprint]
        store.update(row, definition, declared_by, restart=self._was_removed_on_purpose(row))
        if row.declared_by is None:
            signals.schedule_replaced.send_robust(sender=None, name=row.name, task=row.definition.target.path)

    def _was_removed_on_purpose(self, row: StoredSchedule, now: datetime | None = None) -> bool:
        """
        Return whether the schedule was taken out of the code, and more than MAX_DEPLOY_GAP ago.

        A schedule is also marked as removed when its workers are merely down, as between two runs of `runworker --burst`.
        That does not count.
        """
        if row.removed_at is None or self.fingerprint in (row.declared_by or ()):
            return False
        return (now or store.database_now()) - row.removed_at > MAX_DEPLOY_GAP


def _report_failure(definition: Definition, error: Exception) -> None:
    failure = describe(error, scrub=lambda text: text.replace(definition.payload, "..."))
    signals.schedule_failed.send_robust(
        sender=None,
        name=definition.name,
        task=definition.target.path,
        count=1,
        traceback=failure.traceback,
        exc_info=failure.exc_info,
    )
