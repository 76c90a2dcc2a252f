"""
Write the schedules in this process's code to the table, while workers with other code may be running.

The schedules in a project's code form a version, identified by a hash of their definitions. Workers renew their version
like a lease, and each row lists the versions that declare it as it is stored. That gives three rules:

- A worker fires only the rows that list its version. A schedule therefore stops when the last worker that has it stops.
- If two live versions define one name differently, the version that was first seen later wins. An old worker that restarts
  during a deploy reverts nothing, and a rollback takes effect once the newer version has expired.
- No worker deletes a row that its own code lacks. A sweep marks rows that no live version lists (see sweeps.py).

The schedule of a renamed task keeps its row, so the rename is a change like any other (see declarations.py).

Versions decide who fires a schedule, rather than releases, because the previous release's workers read only those.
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
from django_pgbus.runtime.execution.failures import describe
from django_pgbus.schedules import sql, store
from django_pgbus.schedules.declarations import SCHEDULES, counts_from, stored_name
from django_pgbus.schedules.definition import Definition
from django_pgbus.schedules.store import StoredSchedule
from django_pgbus.storage.postgres import is_conflict, is_connection_loss, retrying
from django_pgbus.storage.postgres.idle_transactions import idle_timeout
from django_pgbus.storage.postgres.timeouts import set_lock_timeout
from django_pgbus.tasks.declarations import is_held_back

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
        # Whether the last sync() kept the definition of an expired newer version, whose workers may still be reconnecting
        # after an outage. A worker with `--burst` then syncs again instead of exiting.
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
        listing_row_count = sql.RENEW_VERSION.row(version=self.fingerprint, lease=self._lease).declared
        # A row lists this version only while it has this code's definition, so if all do, nothing needs to be written.
        if listing_row_count == len(self.definitions):
            return True
        unchanged_rows, changed_definitions = self._compare()
        is_complete = retrying(lambda: store.add_version(unchanged_rows, self.fingerprint))
        for definition in changed_definitions:
            try:
                if is_held_back(SCHEDULES, definition.name):  # Without a row that lists this version, it does not fire.
                    continue
                with transaction.atomic(using=database()), idle_timeout():
                    set_lock_timeout(lock_timeout)
                    self._write(definition, may_roll_back=may_roll_back)
            except Exception as error:
                if is_connection_loss(error):
                    raise
                if isinstance(error, OperationalError) and is_conflict(error):
                    is_complete = False
                else:
                    _report_failure(definition, error)
        return is_complete

    def _compare(self) -> tuple[list[StoredSchedule], list[Definition]]:
        """Return the rows that only need to list this version, and the definitions that must be written."""
        definitions = self._with_row_names()
        rows = store.find(definition.name for definition in definitions)
        now = store.database_now()
        unchanged_rows = []
        changed_definitions = []
        for definition in definitions:
            row = rows.get(definition.name)
            if row is None or not self._can_continue(row, definition, now):
                changed_definitions.append(definition)
            elif not self._is_up_to_date(row, definition):
                unchanged_rows.append(row)
        return unchanged_rows, changed_definitions

    def _can_continue(self, row: StoredSchedule, definition: Definition, now: datetime) -> bool:
        """Return whether the row already is this @recurring schedule, and may keep its next slot."""
        return bool(row.declared_by) and row.definition == definition and not self._was_removed_long_ago(row, now)

    def _with_row_names(self) -> list[Definition]:
        row_names = [stored_name(definition.name) for definition in self.definitions]
        definitions = []
        for definition, row_name in zip(self.definitions, row_names, strict=True):
            # The schedule of a renamed task keeps the row with its old name. If two schedules have the same old name, they
            # cannot share that row, so each uses its own name.
            takes_old_row = row_name != definition.name and row_names.count(row_name) == 1
            definitions.append(replace(definition, name=row_name) if takes_old_row else definition)
        return definitions

    def _is_up_to_date(self, row: StoredSchedule, definition: Definition) -> bool:
        return row.is_in_code and row.definition == definition and self.fingerprint in (row.declared_by or ())

    def _write(self, definition: Definition, *, may_roll_back: bool) -> None:
        row = store.lock_or_insert(definition, declared_by=[self.fingerprint], since=counts_from(definition))
        if row is None or self._is_up_to_date(row, definition):  # The row was inserted, or another worker wrote it.
            return
        versions = sql.VERSIONS.rows(version=self.fingerprint, fingerprints=row.declared_by or [], lease=self._lease)
        newer_versions = [version for version in versions if version.is_newer]
        if row.definition == definition:  # Workers of all these versions may fire the row.
            declared_by = sorted({self.fingerprint, *(version.fingerprint for version in versions)})
        elif any(version.is_alive or not may_roll_back for version in newer_versions):
            # The newer definition stays. If its lease has expired, it stays only for one lease after a reconnect or
            # PostgreSQL's start, because its workers could not renew it during the outage.
            if not any(version.is_renewed for version in newer_versions):
                self.awaits_roll_back = True
            return
        else:
            declared_by = [self.fingerprint]
        store.update(row, definition, declared_by, restart=self._was_removed_long_ago(row))
        if row.declared_by is None:  # schedule() had created it at run time.
            signals.schedule_replaced.send_robust(sender=None, name=row.name, task=row.definition.target.path)

    def _was_removed_long_ago(self, row: StoredSchedule, now: datetime | None = None) -> bool:
        if row.removed_at is None:
            return False
        if self.fingerprint in (row.declared_by or ()):
            # The schedule never left the code. Its workers were merely down, as between two runs of `runworker --burst`.
            return False
        return (now or store.database_now()) - row.removed_at > MAX_DEPLOY_GAP


def _report_failure(definition: Definition, error: Exception) -> None:
    # A database error may quote the row, whose arguments may be sensitive.
    failure = describe(error, scrub=lambda text: text.replace(definition.payload, "..."))
    signals.schedule_failed.send_robust(
        sender=None,
        name=definition.name,
        task=definition.target.path,
        count=1,
        traceback=failure.traceback,
        exc_info=failure.exc_info,
    )
