"""
The search of the job list: read it from a query string, write it back, and turn it into a `JobFilter`.

    ?q=order-4711&state=dead,delayed&task=shop.tasks.charge&since=1h&until=2026-03-01+14:30

Each job table also has a list URL of its own, which implies a state. The list of all jobs shares its URL with the table of
ready and running jobs, whose former list it replaces. So `?queue=mail` without a state means only the ready and running
jobs of that queue, whereas `?queue=mail&state=all` means all of its jobs.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, TypeVar
from urllib.parse import urlencode
from uuid import UUID

from django.http import QueryDict
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.params import INVALID_CHARACTERS, clean_parameter
from django_pgbus.events.text_ids import parse_event_id
from django_pgbus.operations.reporting import job_list
from django_pgbus.operations.reporting.inputs import is_unknown_short_name, resolve_name
from django_pgbus.operations.reporting.job_status import SystemSnapshot, Text
from django_pgbus.operations.reporting.search import JobFilter, parse_time
from django_pgbus.storage.jobs import stats
from django_pgbus.storage.queues.models import DeadLetter, Delayed
from django_pgbus.tasks.results import parsed_id

ALL_STATES: Final = "all"
FINISHED: Final = "finished"
FILTER_LABELS: Final[dict[str, Text]] = {
    "q": _("Search"),
    "state": _("State"),
    "kind": _("Kind"),
    "task": _("Task"),
    "name": _("Task or topic contains"),
    "queue": _("Queue"),
    "exception": _("Exception"),
    "worker": _("Worker"),
    "since": _("From"),
    "until": _("To"),
    "error_group": _("Error group"),
    "reason": _("Reason"),
    "waits_for": _("Waits for"),
    "key": _("Key"),
    "share": _("Share"),
    "batch": _("Batch"),
    "event": _("Event"),
}
ALLOWED_PARAMETERS: Final = {
    *FILTER_LABELS,
    *("outcome", "below", "cursor", "listed", "p", "export"),
    *("o", "e", "all", "_facets", "_popup", "_to_field", "_changelist_filters"),  # Django's, which are ignored
}
# The parameters of the former list of ready and running jobs, whose URL now serves the list of all jobs.
FORMER_MESSAGE_PARAMETERS: Final = {"q", "queue", "batch", "event", "kind", "o", "p"}
REASON_LABELS: Final[dict[str, Text]] = {
    **dict(Delayed.Reason.choices),
    **dict(DeadLetter.Reason.choices),
    "cancelled": _("cancelled"),
    "expired": _("expired"),
}
STATE_LABELS: Final[dict[str, Text]] = {
    ALL_STATES: _("Any state"),
    "ready": _("Ready"),
    "running": _("Running"),
    "delayed": _("Delayed"),
    "parked": _("Parked"),
    "dead": _("Dead"),
    FINISHED: _("Finished"),
    "succeeded": _("Succeeded"),
    "discarded": _("Discarded"),
    "skipped": _("Skipped"),
}
OUTCOMES: Final = tuple(state for state, place in stats.STATES.items() if place == stats.DONE)
STATES_BY_QUERY_NAME: Final[dict[str, tuple[str, ...]]] = {
    ALL_STATES: tuple(stats.STATES),
    FINISHED: OUTCOMES,
    **{state: (state,) for state in stats.STATES},
}
MAX_QUOTED_CHARACTERS: Final = 60
MAX_PROBLEM_CHARACTERS: Final = 300

Id = TypeVar("Id")


class InvalidSearchError(Exception):
    """A search parameter is invalid. The message is translated, for display above the list."""


@dataclass(frozen=True, slots=True)
class JobSearch:
    """The search parameters that are set, as the user typed them."""

    values: Mapping[str, str]

    @classmethod
    def of(cls, query: QueryDict, place: str = "") -> JobSearch:
        """Read the parameters. Pass `place` if the list URL of that table was requested, which implies a state."""
        values = {name: filter_value(query, name) for name in FILTER_LABELS}
        values["state"] = ",".join(_state_names(query))
        if place:
            values |= _implied_filters(query, place)
        return cls({name: value for name, value in values.items() if value})

    @property
    def text(self) -> str:
        """Return the text in the search box."""
        return self.values.get("q", "")

    @property
    def has_filters(self) -> bool:
        """Return whether anything besides the search box narrows the list."""
        names = self.values.keys() - {"q"}
        if self.values.get("state") == ALL_STATES:
            names.remove("state")
        return bool(names)

    @property
    def is_active(self) -> bool:
        """Return whether the list is narrowed at all."""
        return bool(self.text) or self.has_filters

    @property
    def is_parked(self) -> bool:
        """Return whether only parked jobs are listed."""
        return self.values.get("state") == "parked"

    def query_string(self, **changes: Any) -> str:
        """Return the query string of this search, with its "?". An empty value in `changes` removes a parameter."""
        values = {name: value for name, value in {**self.values, **changes}.items() if value}
        # A URL with one of these filters and no state selects only ready and running jobs, so spell out `state=all`.
        if values.keys() & {"queue", "batch", "event", "kind"}:
            values.setdefault("state", ALL_STATES)
        return f"?{urlencode(values)}"

    def job_filter(self, places: Sequence[str], snapshot: SystemSnapshot) -> JobFilter | None:
        """
        Return the filter, limited to the tables in `places`. Raise InvalidSearchError if a parameter is invalid.

        Return None if no job may be shown. That is so if none of the requested states is in `places`. It is also so if the
        user has typed a key that contains a secret, because showing its jobs would confirm a guess at that secret.
        """
        states = self._states(places)
        try:
            since = self._time("since")
            until = self._time("until", since)
            worker = _worker_id(self.values.get("worker", ""), snapshot)
        except ValueError as error:
            raise InvalidSearchError(str(error)) from error
        if since and until and since > until:
            raise InvalidSearchError(gettext("The start of the time range must be before its end."))
        key = job_list.parked_key(self.values["key"]) if "key" in self.values else ""
        batch = self._id("batch", parsed_id)
        event = self._id("event", parse_event_id)

        try:
            filter = JobFilter(
                states=states,
                text=self.text,
                task=self.values.get("task", ""),
                name=self.values.get("name", ""),
                queue=self.values.get("queue", ""),
                exception=self.values.get("exception", ""),
                error_group=self.values.get("error_group", ""),
                reason=self.values.get("reason", ""),
                waits_for=self.values.get("waits_for", ""),
                kind=self.values.get("kind", ""),
                worker=worker,
                since=since,
                until=until,
                key=key or "",
                share=self.values.get("share", ""),
                batch=batch,
                event=event,
            )
        except ValueError as error:
            problem = formatting.printable(str(error), MAX_PROBLEM_CHARACTERS)
            raise InvalidSearchError(gettext("This search is not valid: %(reason)s") % {"reason": problem}) from error
        return filter if states and key is not None else None

    def _states(self, places: Sequence[str]) -> list[str]:
        """Return the states that the search selects in the tables `places`."""
        states = []
        for name in self.values.get("state", ALL_STATES).split(","):
            if name not in STATES_BY_QUERY_NAME:
                raise InvalidSearchError(gettext("There is no job state named %(name)s.") % {"name": _quoted(name)})
            states += [state for state in STATES_BY_QUERY_NAME[name] if stats.STATES[state] in places]
        return states

    def _time(self, name: str, since: datetime | None = None) -> datetime | None:
        return parse_time(self.values[name], since=since) if name in self.values else None

    def _id(self, name: str, parse: Callable[[str], Id | None]) -> Id | None:
        """Return the id in a parameter, or None if it is not set. `parse` returns None for an invalid text."""
        if name not in self.values:
            return None
        id = parse(self.values[name])
        if id is None:
            raise InvalidSearchError(gettext("Expected an ID, got %(text)s.") % {"text": _quoted(self.values[name])})
        return id


def filter_value(query: QueryDict, name: str) -> str:
    """Return the value of a filter, or "" if it is not set."""
    if name in {"key", "share"}:  # Stripping one would name another.
        return INVALID_CHARACTERS.sub("", query.get(name, ""))
    return clean_parameter(query, name)


def task_hint(task: str) -> str:
    """Return why a task filter found nothing, if its value is neither a dotted path nor a known name."""
    if not is_unknown_short_name(task):
        return ""
    return gettext(
        "The task filter expects the whole dotted path, such as shop.tasks.send_invoice, or a handler's name."
    )


def _state_names(query: QueryDict) -> list[str]:
    """Return the names in `state=dead,delayed` or `state=dead&state=delayed`, each once."""
    names = []
    for text in ",".join(query.getlist("state")).split(","):
        if name := formatting.printable(text.strip().lower()):
            names.append(name)
    return list(dict.fromkeys(names))


def _implied_filters(query: QueryDict, place: str) -> dict[str, str]:
    """Return the filters that select the jobs which the former list of a table showed for this query string."""
    if place == stats.DONE:
        outcome = clean_parameter(query, "outcome")
        if outcome in REASON_LABELS:  # "cancelled" and "expired" are not states, but reasons for a discard.
            return {"state": "discarded", "reason": outcome}
        return {"state": outcome or FINISHED}
    if place == stats.MESSAGES:
        return {"state": "ready,running"} if _is_former_message_list(query) else {}
    return {"state": place}  # Each other table has the name of its only state.


def _is_former_message_list(query: QueryDict) -> bool:
    """Return whether a query string, such as `?queue=mail`, is one for the former list of ready and running jobs."""
    if query.keys() <= {"q"}:  # No query string, or only a search text, means all jobs.
        return False
    if clean_parameter(query, "kind") == "workflows":  # That list had no such kind.
        return False
    return query.keys() <= FORMER_MESSAGE_PARAMETERS


def _worker_id(text: str, snapshot: SystemSnapshot) -> UUID | None:
    """Return the id of the worker that is given by its id or, if only one worker has it, by its name."""
    if not text:
        return None
    if id := parse_event_id(text):  # This accepts any UUID.
        return id

    # A worker is known by its stored name and by the one that pages show.
    names_by_id = {worker.id: {worker.name, snapshot.name_of(worker.id)} for worker in snapshot.workers}
    name = resolve_name(text, set().union(*names_by_id.values()))
    ids = [id for id, names in names_by_id.items() if name in names]
    if len(ids) != 1:
        message = gettext("Expected the ID of a worker or a name that exactly one worker has, got %(text)s.")
        raise InvalidSearchError(message % {"text": _quoted(text)})
    return ids[0]


def _quoted(text: str) -> str:
    return f"“{formatting.shortened(text, MAX_QUOTED_CHARACTERS)}”"
