"""
Release a uniqueness key, which the admin calls a lock.

The query is `key=KEY&job=ID`. `job` is the id of the job or batch that held the key when the operator saw it, and
`LockStats.message` is the id of its holder now.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.conf import database
from django_pgbus.limits import promoting
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.keys.base import VIEW_UNIQUE
from django_pgbus.operations.reporting import keys as key_names
from django_pgbus.storage.postgres.keys import StoredKey
from django_pgbus.uniqueness import keys as unique_keys
from django_pgbus.uniqueness.stats import LockStats


class DiscardLock(Action):
    """Release a uniqueness key if the job or batch shown to the operator still holds it. The job or batch is unchanged."""

    name = "discard_lock"
    permissions = (VIEW_UNIQUE, "pgbus.discard_lock")
    label = _("Release")
    not_found_message = _("Nothing was changed: the job or batch does not hold this lock any more.")

    def find(self, query: Data) -> LockStats | None:
        """Return the lock if the job or batch that the query names still holds it."""
        lock = key_names.unique_key(query.get("key", ""))
        if lock and str(lock.message) == query.get("job"):
            return lock
        return None

    def ask(self, lock: LockStats) -> Confirmation:
        """Return the confirmation, which warns that the work may be done twice."""
        params = {"id": lock.message}
        title = gettext("Release the lock of job %(id)s?")
        if lock.of_batch:
            title = gettext("Release the lock of batch %(id)s?")
            warning = gettext(
                "Batch %(id)s will continue unchanged. Once its uniqueness key is free, another batch with this key can"
                " run at the same time, so the same work may be done twice. This cannot be undone."
            )
        elif lock.strategy == apps.get_model("pgbus", "UniquenessKey").Strategy.WHILE_EXECUTING:
            warning = gettext(
                "Job %(id)s will continue unchanged. Once its uniqueness key is free, another job with this key can run"
                " at the same time, so the same work may be done twice. This cannot be undone."
            )
        else:
            warning = gettext(
                "Job %(id)s will continue unchanged. Once its uniqueness key is free, the same job can be enqueued "
                "again, so it may exist twice. This cannot be undone."
            )
        return Confirmation(
            title=title % params, warning=warning % params, key=lock.label, button=_("Release lock"), destroys=True
        )

    def carry_out(self, lock: LockStats, data: Data, log: Operator) -> Result:
        """Release the key. After the commit, jobs that were waiting for it can move to their queue."""
        if lock.of_batch:
            text = gettext("The lock of batch %(id)s was released.") % {"id": lock.message}
        else:
            text = gettext("The lock of job %(id)s was released.") % {"id": lock.message}

        def discard() -> bool:
            """Release the key. Return False if that job or batch no longer holds it."""
            was_held = unique_keys.discard_lock(StoredKey(lock.key), lock.message)
            if was_held:
                promote_waiting_jobs = partial(promoting.promote_parked, concurrency_keys=(), unique_keys=[lock.key])
                # A failure here is only logged. The key is free by then, and a sweep moves the jobs later.
                transaction.on_commit(promote_waiting_jobs, using=database(), robust=True)
            return was_held

        # This unsaved object only tells the admin log which key the entry is about.
        row = apps.get_model("pgbus", "UniquenessKey")(key=lock.reference, name=lock.name)
        if not log.change(row, discard, text):
            raise RefusedError(self.not_found_message)
        return Result(text, document={"key": lock.label, "kind": "uniqueness", "released": 1})


DISCARD_LOCK: Final = DiscardLock()
