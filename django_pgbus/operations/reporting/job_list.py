"""
What the admin's job list reads besides a search (`search.py`): jobs in a useful order, their number, and the jobs of a key.

A key may contain a secret. Showing the jobs of such a key to someone who has typed it would confirm a guess, so only its
encrypted reference (`secret_keys.reference()`) finds them.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from django.apps import apps
from django.db import OperationalError
from django.db.models import F, QuerySet
from django.utils.translation import gettext_lazy as _

from django_pgbus.conf import database
from django_pgbus.operations.reporting import key_masking, keys, search
from django_pgbus.operations.reporting.filters import JobFilter
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.storage.jobs import constraints, stats
from django_pgbus.storage.jobs.stats import KeyUsers, ListedJob
from django_pgbus.storage.postgres.keys import stored
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.storage.postgres.timeouts import CANCELED
from django_pgbus.storage.postgres.values import first_unstorable
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks import secret_keys

COUNT_STEPS: Final = 10  # Limits the queries of a count, however fast its steps are.
MAX_SAMPLED_JOBS: Final = 50


class OrderedIds(NamedTuple):
    """The ids of one page of jobs, and a sentence that tells the user their order."""

    description: Text
    ids: list[int]


@dataclass(frozen=True, slots=True)
class Order:
    """An order in which an index can list the jobs of one table."""

    description: Text
    model_name: str
    columns: tuple[Any, ...]


DUE_FIRST: Final = _("Next due first.")
BY_FAILURE: Final = Order(_("Latest failure first."), "DeadLetter", ("-died_at", "-id"))
BY_FINISH: Final = Order(_("Most recently finished first."), "Archived", ("-finished_at", "-id"))
BY_WAIT: Final = Order(_("Longest wait first."), "BlockedExecution", ("parked_at", "id"))
BY_TURN: Final = Order(
    _("In the order in which they get the key."),
    "BlockedExecution",
    (F("due_at").asc(nulls_first=True), "-priority", "id"),
)
# The searches that an index can serve: a state, followed by the names of all other filters in alphabetical order.
ORDERS: Final[dict[tuple[str, ...], Order]] = {
    ("dead",): BY_FAILURE,
    ("dead", "queue"): BY_FAILURE,
    ("finished",): BY_FINISH,
    ("parked",): BY_WAIT,
    ("parked", "key"): BY_TURN,
    ("parked", "key", "waits_for"): BY_TURN,
}


def ordered_ids(
    filter: JobFilter, state: str, filter_names: Collection[str], *, offset: int, limit: int
) -> OrderedIds | None:
    """
    Return a page of matches in the order that suits their state, or None if no index gives one for these filters.

    For the dead letters of one queue, `state` is "dead" and `filter_names` is {"queue"}.
    """
    if first_unstorable(filter.queue + filter.reason + filter.waits_for) is not None:
        return None  # The database's encoding lacks one of these characters, and sending it would be an error.

    names = sorted(filter_names)
    if state == "delayed" and names in ([], ["queue"]):
        return OrderedIds(DUE_FIRST, queue_stats.ids_by_due_time(offset, limit, queue=filter.queue or None))
    if state == "delayed" and names == ["reason"] and "," not in filter.reason:  # A comma separates several reasons.
        return OrderedIds(DUE_FIRST, queue_stats.soonest_ids(filter.reason)[offset : offset + limit])

    order = ORDERS.get((state, *names))
    if order is None:
        return None
    conditions = {name: getattr(filter, name) for name in names}
    if filter.key:
        conditions["waits_for__in"] = constraints.waits()  # The index on keys starts with this column.
    rows = _rows_of(order.model_name).filter(**conditions).order_by(*order.columns)
    return OrderedIds(order.description, list(rows.values_list("pk", flat=True)[offset : offset + limit]))


def load_jobs(ids: Sequence[int], places: Sequence[str] = stats.PLACES) -> list[ListedJob]:
    """Return those of the jobs that are in the tables `places`, with the secrets in their keys masked."""
    return key_masking.masked_jobs(stats.jobs(ids, places)) if ids else []


def count_matches(filter: JobFilter, seconds: float, *, at_least: int) -> Count:
    """
    Count the matching jobs for about `seconds`.

    `at_least` is the number of matches that the caller has already seen. If the count times out, return "at_least or more".
    """
    try:
        matches = search.count(filter, seconds=seconds, steps=COUNT_STEPS)
    except OperationalError as error:
        if sqlstate(error) != CANCELED:
            raise
        return Count(at_least, more=True)
    return Count(max(matches.number, at_least), matches.more)


def key_users(text: str, limit: int) -> KeyUsers:
    """
    Return who holds or waits for the key that `text` spells or refers to, up to `limit` of each kind.

    If `text` spells out a key that contains a secret, the result is empty, just as for a key that does not exist.
    """
    key = secret_keys.resolve(text)
    users = stats.at_key(key, limit)
    if key == text and users.jobs:  # The text is no encrypted reference, so it may be a guess.
        names = key_masking.key_names_of_jobs(users.jobs)
        if any(keys.confirms_guess(key, names.get(form, "")) for form in (key, stored(key))):
            return KeyUsers()
    return users


def parked_key(text: str) -> str | None:
    """Return the stored key that `text` spells or refers to, or None if no parked job may be shown for it."""
    key = secret_keys.resolve(text)
    if key != text:  # An encrypted reference is no guess.
        return key
    if first_unstorable(key) is not None:  # No stored key has a character that the database's encoding lacks.
        return None
    parked = _rows_of("BlockedExecution").filter(waits_for__in=constraints.waits(), key=key)
    # Only the arguments of its jobs tell whether the key contains a secret.
    masked_names = key_masking.key_names_of_jobs(list(parked.values_list("pk", flat=True)[:MAX_SAMPLED_JOBS]))
    return None if keys.confirms_guess(text, masked_names.get(key, "")) else key


def _rows_of(model_name: str) -> QuerySet[Any]:
    """Look the model up only now, because this module must import before Django is set up."""
    rows: QuerySet[Any] = apps.get_model("pgbus", model_name)._default_manager.using(database())
    return rows
