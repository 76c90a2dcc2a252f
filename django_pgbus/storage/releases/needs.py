"""
Name the code that a job needs and that a worker lacks, and decide how long the job waits for it.

During a deploy, an old worker may claim the job of a new task. It parks the job if another release may run it. The wait
lasts for a day (`known.MAX_WAIT`), or for as long as a worker runs another release that has the code.

A release is a deployed version of the project's code. It is `AWAITED` between its `migrate` and its first worker, and
`RUNNING` while it has workers. It is in force while it runs, or may soon run and has not been replaced by a newer one.
"""

from __future__ import annotations

import traceback
from datetime import datetime
from typing import Final, NamedTuple
from urllib.parse import unquote

from django.apps import apps

from django_pgbus import features
from django_pgbus.storage.releases import call_shapes, known, lookalikes, own
from django_pgbus.storage.releases.kinds import Terms
from django_pgbus.storage.releases.known import State
from django_pgbus.utils.reprs import shorten
from django_pgbus.utils.timezones import aware_in_default_zone

MIDDLEWARE_KIND: Final = "middleware"
MAX_PART_CHARACTERS: Final = 255
MAX_ERROR_CHARACTERS: Final = 1000
# These characters separate the parts of a key, here or in any release's `requirements.parse_key()`. They are escaped as
# in a URL.
_ESCAPES: Final = {ord(character): f"%{ord(character):02X}" for character in "%=:,"}


class Need(NamedTuple):
    """
    A declaration that a job needs.

    detail: the part of the declaration that is missing, such as a handler's topic or the shape of a call.
    only_if_declared: whether the job waits only for a release that is known to have the code.
    import_error: what the code's module has raised on import, if anything.
    broken_module: that module, if it held tasks. The job then waits for its repair.
    """

    kind: str
    name: str
    detail: str = ""
    only_if_declared: bool = False
    import_error: str = ""
    broken_module: str = ""

    def key(self, queue: str) -> str:
        """
        Return the key under which the jobs of a queue are parked, such as "mail: signature=shop.tasks.send=1 force".

        The format imitates the key of a job that needs a feature of a newer pgbus, such as "mail: ordered". An older pgbus
        therefore reads the text after the colon as a feature that it lacks, and leaves the job parked.
        """
        parts = (part[:MAX_PART_CHARACTERS].translate(_ESCAPES) for part in (self.kind, self.name, self.detail))
        return f"{queue}: {'='.join(parts)}"

    @classmethod
    def from_key(cls, key: str) -> Need | None:
        """Return what the jobs that are parked for a newer worker need, or None if they need a feature of pgbus."""
        _queue, _separator, requirement = key.rpartition(": ")
        match requirement.split("="):
            case [kind, name, detail]:
                return cls(unquote(kind), unquote(name), unquote(detail))
        return None

    def is_awaited(self, enqueued_at: datetime) -> bool:
        """Return whether this worker, which lacks the code, leaves a job of this age to another worker."""
        first_seen_at = known.own_first_seen_at()
        if first_seen_at is None:  # This process is no worker.
            return False
        view = known.view()
        releases = self._releases_with_code(view)
        own_fingerprint = own.fingerprint()
        other_states = [release.state for release in releases if release.fingerprint != own_fingerprint]
        # `view.now` is None if no release is stored.
        has_time_left = view.now is None or view.now < self._end_of_wait(view, enqueued_at)

        if self.broken_module and has_time_left:  # A later deploy may repair the module.
            return True
        if has_time_left and self.name in lookalikes.awaited_names(view, self.kind):
            return True  # The code seems to have been renamed, and a later deploy may restore its old name.
        if any(release.fingerprint == own_fingerprint for release in releases):
            # This worker's own release declares the code, yet the worker could not load it. Another release may do
            # better, but it may also have the same fault. So the wait ends on time even if that release is running.
            return has_time_left and (State.RUNNING in other_states or State.AWAITED in other_states)
        if other_states:  # Only other releases have the code. While one of them runs, the wait has no end.
            return has_time_left or State.RUNNING in other_states

        # No release in force has the code. If the job is older than this worker's release, the code was removed, and
        # waiting is pointless. A newer job may come from a release that was rolled back, or from a web process that was
        # deployed first. It waits, unless `only_if_declared` demands a release that is known to have the code.
        may_be_newer = view.now is None or aware_in_default_zone(enqueued_at) >= first_seen_at
        return has_time_left and may_be_newer and not self.only_if_declared

    def awaited_until(self, enqueued_at: datetime) -> datetime | None:
        """Return the latest end of a job's wait, or None if a running release has the code."""
        view = known.view()
        if any(release.state is State.RUNNING for release in self._releases_with_code(view)):
            return None
        return self._end_of_wait(view, enqueued_at)

    def _end_of_wait(self, view: known.View, enqueued_at: datetime) -> datetime:
        # A delayed job may be days old. So its wait starts no earlier than the stop of the last worker with the code.
        start = aware_in_default_zone(enqueued_at)
        for release in view.releases:
            if release.worked_at is None or release.state is State.RUNNING:
                continue
            declaration = release.declared(self.kind).get(self.name)
            if declaration and _is_met(self, declaration.terms):
                start = max(start, release.worked_at)
        return start + known.MAX_WAIT

    def other_names(self) -> list[str]:
        """
        Return the other names under which this worker may have the code, and which it then tries to import.

        Say a deploy renames task A to B, and is rolled back. The jobs name B, but the workers have only A.
        """
        view = known.view()
        # If a running or awaited release has the code under the name that the job uses, leave the job to its workers.
        if any(release.state in {State.RUNNING, State.AWAITED} for release in self._releases_with_code(view)):
            return []
        return [name for name in view.identity(self.kind, self.name).declared_names if name != self.name]

    def _releases_with_code(self, view: known.View) -> list[known.Release]:
        """Return the releases in force that declare what the job needs."""
        declarations = view.in_force(self.kind, self.name)
        releases = [stored.release for stored in declarations if _is_met(self, stored.declaration.terms)]
        if self.kind != MIDDLEWARE_KIND:
            return releases
        # Another service with the middleware may have published the event, but will never run this service's handler.
        own_apps = [config.name for config in apps.get_app_configs()]
        return [release for release in releases if not release.is_other_service(own_apps)]


def describe_import_error(error: BaseException) -> str:
    """Return the class and message of the exception that a module has raised."""
    return shorten("".join(traceback.format_exception_only(error)).strip(), MAX_ERROR_CHARACTERS)


def _is_met(need: Need, terms: Terms) -> bool:
    """Return whether a declaration with these terms has the detail that the job needs."""
    if not need.detail:
        return True
    if need.kind == call_shapes.KIND:
        return call_shapes.accepts(terms, need.detail)
    # Any other detail belongs to a feature. For a handler, it is a topic that one of its patterns must match.
    kinds = features.collect("declarations", "KINDS")
    return all(kind.handles(terms, need.detail) for kind in kinds if kind.name == need.kind)
