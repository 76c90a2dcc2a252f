"""The conditions of a job search, validated before any query runs."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final
from uuid import UUID

from django.utils.translation import gettext

from django_pgbus.concurrency import share_ids
from django_pgbus.storage.jobs.stats import STATES
from django_pgbus.storage.postgres.keys import StoredKey, key_problem
from django_pgbus.tasks import secret_keys
from django_pgbus.utils.reprs import short_repr
from django_pgbus.utils.timezones import aware

MAX_CHARACTERS: Final = 1_000
_TEXT_FIELDS: Final = (
    "task",
    "queue",
    "exception",
    "text",
    "name",
    "error_group",
    "reason",
    "waits_for",
    "key",
    "share",
)
_QUOTED: Final = r"""(?:"(?:[^"\\]|\\.)+"|'[^']+')(?![^\s,}])"""
# The first alternative passes over a quoted phrase. A name without quotation marks is the rest of the text.
_SHARE_TERM: Final = re.compile(
    rf"(?<![^\s=]){_QUOTED}|(?<!\S)share\s*=\s*(?:(?P<quoted>{_QUOTED})(?!\S)|(?P<rest>.+))",
    re.IGNORECASE | re.DOTALL,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class JobFilter:
    """
    The conditions that a job must all meet. Empty fields match every job. Raises ValueError for invalid values.

    states: any of `storage.jobs.stats.STATES`.
    task: a task's dotted path, or a handler's name or path. It also selects the jobs under that handler's other names.
        STREAM/GROUP selects the jobs that this group has routed.
    queue: the exact queue name.
    exception: the class of the last failed attempt, as a dotted path or a bare class name.
    worker: the id of the worker that runs the job or that ended it.
    since, until: when the job entered its state; `since` is inclusive and `until` exclusive. For a delayed job this is
        its last failure, or else the time it was enqueued.
    text: the job's id, or part of its task path, topic, event id, keys, arguments or error messages. Ignores case.
        `name=value` and `"name": value` match the whole name and the whole value. An external id, such as a Celery id,
        matches only its own jobs. Its words may match separately, unless `phrase` is true. An event's id is its UUID
        or the string that its publisher gave. `share=NAME` is not searched for, but moves to `share`.
    name: part of the task path, the topic, or a handler's name or path. Ignores case and, unlike `text`, reads no payloads.
    error_group: the id of an error group.
    reason: why the job is delayed or dead, as stored, or "cancelled" or "expired" for a discarded job. Several
        reasons are separated by commas.
    waits_for, key: what a parked job waits for, and the stored key. A secret key must not come from a user's guess.
    share: the exact text of a share, under any key, or its `share_ids.reference()`. A text may be a guess, so it matches no
        job that masks it. A caller who may know secrets passes the share's hash as a `StoredKey`.
    batch, event: the id of the job's batch, or of the event that it delivers.
    kind: "events" for jobs that deliver an event, or "workflows" for jobs that have stored a step.
    or_when: "enqueued" or "failed". An unfinished job that entered its state after `until` also matches if it was
        enqueued, or first failed, between `since` and `until`. A retried dead letter counts from its next failure.
    """

    states: Sequence[str] = ()
    task: str = ""
    queue: str = ""
    exception: str = ""
    worker: UUID | str | None = None
    since: datetime | None = None
    until: datetime | None = None
    text: str = field(default="", repr=False)  # An operator may paste a secret, and error trackers send reprs.
    phrase: bool = False
    name: str = ""
    error_group: str = ""
    reason: str = ""
    waits_for: str = ""
    key: str = field(default="", repr=False)
    share: str = field(default="", repr=False)
    batch: int | None = None
    event: UUID | None = None
    kind: str = ""
    or_when: str = ""

    def __post_init__(self) -> None:
        for name in _TEXT_FIELDS:
            _check_text(name, getattr(self, name))
        if self.kind not in ("", "events", "workflows"):
            raise ValueError(f"kind must be 'events' or 'workflows', got {short_repr(self.kind)}.")
        since = _in_utc("since", self.since)
        until = _in_utc("until", self.until)
        if since and until and since > until:
            raise ValueError(f"since must not be later than until, got {since.isoformat()} and {until.isoformat()}.")
        text, share = _split_off_share(self.text.strip())
        if share and (_split_off_share(text)[1] or (self.share and _hash_of(share) != self.share_hash)):
            raise ValueError("Expected one share, got several. Remove share= from the search text.")

        # The class is frozen, so the normalized values cannot be assigned directly.
        object.__setattr__(self, "states", _clean_states(self.states))
        object.__setattr__(self, "worker", _clean_worker(self.worker))
        object.__setattr__(self, "text", text)
        object.__setattr__(self, "share", self.share or share)
        object.__setattr__(self, "since", since)
        object.__setattr__(self, "until", until)

    @property
    def share_hash(self) -> str:
        """Return the hash that the jobs of `share` store, or "" if any share matches."""
        return self.share and _hash_of(self.share)

    @property
    def typed_share(self) -> str:
        """Return `share` if it is a text, which may be a guess, or else ""."""
        return "" if isinstance(secret_keys.resolve(self.share), StoredKey) else self.share


def share_hint(filter: JobFilter) -> str:
    """Return why a filter may have found nothing, if it has a typed share."""
    if not filter.typed_share:
        return ""
    return gettext(
        "A share needs its whole name, in its exact case. If other words follow, write %(quoted)s. To find an argument "
        "named share, search for %(argument)s."
    ) % {"quoted": 'share="42" invoice', "argument": '"share": 42'}


def _hash_of(share: str) -> str:
    return share_ids.hash_of(secret_keys.resolve(share))


def _split_off_share(text: str) -> tuple[str, str]:
    """Return ("timeout", "Nordic AS") for `timeout share=Nordic AS` or `share="Nordic AS" timeout`."""
    for term in _SHARE_TERM.finditer(text):
        if share := term["rest"] or (term["quoted"] and _unquoted(term["quoted"])):
            _check_text("share", share)  # An escape may spell a NUL.
            return f"{text[: term.start()].rstrip()} {text[term.end() :].lstrip()}".strip(), share
    return text, ""


def _unquoted(quoted: str) -> str:
    with suppress(ValueError):
        return str(json.loads(quoted))
    return quoted[1:-1]


def _check_text(name: str, given: object) -> None:
    """Raise ValueError unless the value is a string that PostgreSQL can store, and is not too long."""
    if given != "" and (problem := key_problem(given)):
        raise ValueError(f"{name} {problem}.")
    length = len(str(given))
    if length > MAX_CHARACTERS:
        raise ValueError(f"{name} must have at most {MAX_CHARACTERS:,} characters, got {length:,}.")


def _clean_states(given: object) -> tuple[str, ...]:
    if isinstance(given, str) or not isinstance(given, Iterable):
        raise ValueError(f"states must be a sequence of states, such as ('dead',), got {short_repr(given)}.")
    states = list(given)
    for state in states:
        if not isinstance(state, str) or state not in STATES:
            raise ValueError(f"Unknown state {short_repr(state)}: expected one of {', '.join(STATES)}.")
    return tuple(dict.fromkeys(states))


def _clean_worker(given: object) -> UUID | None:
    if given is None or given == "":
        return None
    try:
        return UUID(str(given))
    except ValueError:
        raise ValueError(f"worker must be a worker's id (a UUID), got {short_repr(given)}.") from None


def _in_utc(name: str, given: object) -> datetime | None:
    if given is None:
        return None
    if not isinstance(given, datetime):
        raise ValueError(f"{name} must be a datetime, got {type(given).__name__}.")
    try:
        return aware(given).astimezone(UTC)
    except OverflowError:
        raise ValueError(f"{name} must be within the years 1 to 9999 in UTC, got {given.isoformat()}.") from None
