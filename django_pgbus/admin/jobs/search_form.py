"""The search box and filters above every job list: read them from the query string, and build the form's context."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from urllib.parse import urlencode
from uuid import UUID

from django.http import QueryDict
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.params import clean_parameter
from django_pgbus.jobs import stats
from django_pgbus.reporting.job_status import SystemSnapshot, Text
from django_pgbus.reporting.search import JobFilter, parse_time

ALL_STATES: Final = "all"
FINISHED: Final = "finished"
FIELDS: Final = ("q", "state", "task", "queue", "exception", "worker", "since", "until", "error_group")
PAGING: Final = ("below", "cursor")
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
STATE_GROUPS: Final[dict[str, tuple[str, ...]]] = {
    ALL_STATES: tuple(stats.STATES),
    FINISHED: tuple(state for state, place in stats.STATES.items() if place == stats.DONE),
    **{state: (state,) for state in stats.STATES},
}
PRESETS: Final[dict[str, Text]] = {
    "15m": _("Last 15 minutes"),
    "1h": _("Last hour"),
    "24h": _("Last 24 hours"),
    "7d": _("Last 7 days"),
}


class InvalidSearchError(Exception):
    """A search parameter is invalid. The message is translated, for display above the list."""


def is_for_combined_list(query: QueryDict) -> bool:
    """
    Return whether a request to the Jobs page asks for the list of jobs in all states.

    `?state=ready`, `?state=running` and `?queue=` without another filter select Django's list of ready and running jobs,
    as do all parameters that the combined list does not have.
    """
    if not query.keys() <= {*FIELDS, *PAGING}:
        return False
    if query.keys() - {"q", "state", "queue"} or query.keys() <= {"q"}:
        return True
    states = _state_names(query)
    return len(states) > 1 or bool({*states} & (STATE_GROUPS.keys() - {"ready", "running"}))


@dataclass(frozen=True, slots=True)
class JobSearch:
    """The search parameters that are set, as the user typed them."""

    values: Mapping[str, str]

    @classmethod
    def of(cls, query: QueryDict) -> JobSearch:
        """Read the parameters. Several states may be given, separated by commas or as repeated parameters."""
        values = {name: clean_parameter(query, name) for name in FIELDS} | {"state": ",".join(_state_names(query))}
        return cls({name: value for name, value in values.items() if value})

    @property
    def text(self) -> str:
        """Return the text in the search box."""
        return self.values.get("q", "")

    @property
    def has_filters(self) -> bool:
        """Return whether anything besides the search box narrows the list."""
        return any(name != "q" and (name, value) != ("state", ALL_STATES) for name, value in self.values.items())

    @property
    def is_active(self) -> bool:
        """Return whether the list is narrowed at all."""
        return bool(self.text) or self.has_filters

    def query_string(self, **changes: Any) -> str:
        """Return the query string of this search in the combined list. An empty value removes a parameter."""
        values = {name: value for name, value in {**self.values, **changes}.items() if value}
        if values.keys() & {"state", "queue"}:
            # An empty parameter is enough to tell the combined list from Django's (see `is_for_combined_list`).
            values.setdefault("task", "")
        return f"?{urlencode(values)}"

    def job_filter(self, places: Sequence[str], snapshot: SystemSnapshot) -> JobFilter | None:
        """Return the filter, limited to the tables in `places`, or None if none of the chosen states is in them."""
        names = self.values.get("state", ALL_STATES).split(",")
        if unknown := [name for name in names if name not in STATE_GROUPS]:
            raise InvalidSearchError(gettext("There is no job state named %(name)s.") % {"name": _quoted(unknown[0])})
        states = {state: None for name in names for state in STATE_GROUPS[name] if stats.STATES[state] in places}
        since, until = (_time(self.values.get(name, "")) for name in ("since", "until"))
        if since and until and since > until:
            raise InvalidSearchError(gettext("The start of the time range must be before its end."))
        exact = {name: self.values.get(name, "") for name in ("task", "queue", "exception", "error_group")}
        worker = _worker(self.values.get("worker", ""), snapshot)
        try:
            found = JobFilter(states=tuple(states), text=self.text, worker=worker, since=since, until=until, **exact)
        except ValueError as error:
            text = gettext("This search is not valid: %(reason)s") % {"reason": formatting.printable(str(error), 300)}
            raise InvalidSearchError(text) from error
        return found if states else None

    def form(
        self,
        url: str,
        places: Sequence[str],
        *,
        tasks: Iterable[str],
        queues: Iterable[str],
        exceptions: Iterable[str | None],
        workers: Iterable[Any],
    ) -> dict[str, Any]:
        """Return the context of `job_search.html`. The keyword arguments are the values that the fields suggest."""
        chosen = self.values.get("state", ALL_STATES)
        states = {
            name: label
            for name, label in STATE_LABELS.items()
            if any(stats.STATES[state] in places for state in STATE_GROUPS[name])
        }
        states.setdefault(chosen, ", ".join(str(STATE_LABELS.get(name, name)) for name in chosen.split(",")))
        fields: Sequence[tuple[str, Text, Sequence[tuple[str, Text]]]] = (
            ("task", _("Task"), _suggestions(tasks)),
            ("queue", _("Queue"), _suggestions(queues)),
            ("exception", _("Exception"), _suggestions(exceptions)),
            ("worker", _("Worker"), [(str(one.id), formatting.printable(one.name)) for one in workers]),
            ("since", _("From"), list(PRESETS.items())),
            ("until", _("To"), []),
        )
        return {
            "url": url,
            "text": self.text,
            "states": [{"name": name, "label": label, "chosen": name == chosen} for name, label in states.items()],
            "fields": [
                {"name": name, "label": label, "value": self.values.get(name, ""), "options": options}
                for name, label, options in fields
            ],
            "presets": [
                {
                    "label": label,
                    "url": url + self.query_string(since=since, until=""),
                    "current": self.values.get("since") == since and "until" not in self.values,
                }
                for since, label in PRESETS.items()
            ],
            "error_group": self.values.get("error_group", ""),
            "without_group_url": url + self.query_string(error_group=""),
        }


def task_hint(task: str) -> str:
    """Return why a task filter found nothing, if its value is not a dotted path."""
    if not task or "." in task:
        return ""
    return gettext("The task filter expects the whole dotted path, such as shop.tasks.send_invoice.")


def _state_names(query: QueryDict) -> list[str]:
    names = (formatting.printable(name.strip()) for value in query.getlist("state") for name in value.split(","))
    return list(dict.fromkeys(name for name in names if name))


def _suggestions(values: Iterable[str | None]) -> list[tuple[str, str]]:
    return [(value, "") for value in sorted({formatting.printable(value) for value in values if value})]


def _quoted(text: str) -> str:
    return f"“{formatting.shortened(text, 60)}”"


def _time(text: str) -> datetime | None:
    """Parse an age or a timestamp. A timestamp without an offset is in the time zone in which the admin shows times."""
    if not text:
        return None
    try:
        return parse_time(text)
    except ValueError as error:
        message = gettext("Expected an age such as 30m, 1h or 7d, or a time such as 2026-03-01 14:30, got %(text)s.")
        raise InvalidSearchError(message % {"text": _quoted(text)}) from error


def _worker(text: str, snapshot: SystemSnapshot) -> UUID | None:
    """Return the id of the worker that is given by its id or, if only one worker has it, by its name."""
    if not text:
        return None
    try:
        return UUID(text)
    except ValueError:
        named = [one.id for one in snapshot.workers if one.name == text]
    if len(named) != 1:
        message = gettext("Expected the ID of a worker or a name that exactly one worker has, got %(text)s.")
        raise InvalidSearchError(message % {"text": _quoted(text)})
    return named[0]
