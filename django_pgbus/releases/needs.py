"""Name the code that a job needs and that a worker lacks, and decide how long the job waits for it."""

from __future__ import annotations

from datetime import datetime
from functools import partial
from typing import Final, NamedTuple
from urllib.parse import unquote

from django_pgbus import features
from django_pgbus.releases import call_shapes, known, own
from django_pgbus.releases.kinds import Terms
from django_pgbus.releases.known import State

MAX_PART_CHARACTERS: Final = 255
# Keep a key readable for `requirements.parse_key()`, in every release.
_ESCAPES: Final = {ord(character): f"%{ord(character):02X}" for character in "%=:,"}


class Need(NamedTuple):
    """
    A declaration that a job needs.

    detail: the part of the declaration that is missing, such as a handler's topic or the shape of a call.
    only_if_declared: whether the job waits only for a release that is known to have the code.
    """

    kind: str
    name: str
    detail: str = ""
    only_if_declared: bool = False

    def key(self, queue: str) -> str:
        """Return the key under which the jobs of a queue are parked. Older releases take it for an unknown feature."""
        parts = (part[:MAX_PART_CHARACTERS].translate(_ESCAPES) for part in (self.kind, self.name, self.detail))
        return f"{queue}: {'='.join(parts)}"

    @classmethod
    def from_key(cls, key: str) -> Need | None:
        """Return what the jobs that are parked for a newer worker need, or None if they need a feature of pgbus."""
        match key.rpartition(": ")[2].split("="):
            case [kind, name, detail]:
                return cls(unquote(kind), unquote(name), unquote(detail))
        return None

    def is_awaited(self, enqueued_at: datetime) -> bool:
        """Return whether this worker, which lacks the code, leaves a job of this age to another worker."""
        if not known.has_own_release() or known.is_removed(self.kind, self.name, enqueued_at, partial(_is_met, self)):
            return False
        view = known.view()
        releases = [found.release for found in self._in_force(view)]
        others = [release for release in releases if release.fingerprint != own.fingerprint()]
        if len(others) == len(releases):
            return bool(others) or not self.only_if_declared
        # This release declares what it cannot load. Others with the same fault must not make the job wait forever.
        is_young = view.now is not None and view.now - enqueued_at < known.MAX_WAIT
        return is_young and any(release.state >= State.AWAITED for release in others)

    def awaited_until(self, enqueued_at: datetime) -> datetime | None:
        """Return the latest end of a job's wait, or None if a running release has the code."""
        states = [found.release.state for found in self._in_force(known.view())]
        return None if State.RUNNING in states else enqueued_at + (known.MAX_WAIT if states else known.GRACE)

    def other_names(self) -> list[str]:
        """Return the other names of a renamed declaration, once no running or awaited release has this name."""
        view = known.view()
        if any(found.release.state >= State.AWAITED for found in self._in_force(view)):
            return []
        return [name for name in view.identity(self.kind, self.name).declared_names if name != self.name]

    def _in_force(self, view: known.View) -> list[known.Found]:
        return [found for found in view.in_force(self.kind, self.name) if _is_met(self, found.declaration.terms)]


def _is_met(need: Need, terms: Terms) -> bool:
    """Return whether a declaration with these terms has the detail that the job needs."""
    if not need.detail:
        return True
    if need.kind == call_shapes.KIND:
        return call_shapes.accepts(terms, need.detail)
    kinds = features.collect("declarations", "KINDS")
    return all(kind.handles(terms, need.detail) for kind in kinds if kind.name == need.kind)
