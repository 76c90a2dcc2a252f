"""
What the job list adds for parked jobs: the holder of each job's key, and the actions on one key.

A parked job's `waits_for` is the kind of its `key`: "semaphore" for a concurrency key and "key" for a uniqueness key. Other
kinds, such as a rate limit or newer code, have no holder.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final

from django.http import HttpRequest
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.admin.jobs.search import JobSearch
from django_pgbus.admin.jobs.selection import permitted_states
from django_pgbus.batches.models import Batch
from django_pgbus.concurrency import share_ids
from django_pgbus.concurrency.models import Semaphore
from django_pgbus.limits import concurrency_stats
from django_pgbus.operations.actions.base import Action
from django_pgbus.operations.actions.jobs import CANCEL
from django_pgbus.operations.actions.keys import DISCARD_LOCK, DISCARD_PARKED, RELEASE, VIEW_LIMITED, VIEW_UNIQUE
from django_pgbus.operations.reporting import shares
from django_pgbus.operations.reporting.awaited_code import need_of
from django_pgbus.operations.reporting.holders import StuckLookup, describe_holders, longest_first, stuck_for
from django_pgbus.operations.reporting.holders_sql import HELD_KEYS
from django_pgbus.operations.reporting.job_status import SystemSnapshot
from django_pgbus.storage.jobs.constraints import texts_for
from django_pgbus.storage.jobs.stats import ListedJob
from django_pgbus.storage.queues import requirements
from django_pgbus.storage.queues.models import BlockedExecution
from django_pgbus.storage.queues.stats import Count

MAX_HOLDERS: Final = 101  # One is named, and the others are counted.
VIEW_PERMISSION_BY_KIND: Final = {"semaphore": VIEW_LIMITED, "key": VIEW_UNIQUE}


class ParkedList:
    """One page of parked jobs, with the holders that the user may view. The number of queries is fixed."""

    def __init__(
        self, page: PgbusAdmin, request: HttpRequest, jobs: Sequence[ListedJob], snapshot: SystemSnapshot
    ) -> None:
        self.page = page
        self.request = request
        self.jobs = jobs
        self.visible_kinds = {
            kind for kind, permission in VIEW_PERMISSION_BY_KIND.items() if page.has_all(request, permission)
        }
        self.stuck = StuckLookup()
        self.held_keys = self._read_held_keys()
        self.capped_ids = shares.caps_reached(jobs).keys()
        behind_slots = [
            job for job in jobs if job.waits_for == "semaphore" and ("semaphore", job.key) in self.held_keys
        ]
        self.slot_holders = shares.blocking_holders(behind_slots, self.capped_ids)
        self.holder_ids = self._choose_holder_ids()
        self.holders = describe_holders(sorted(set(self.holder_ids.values())), stuck=self.stuck, now=snapshot)

    def _read_held_keys(self) -> dict[tuple[str, str], Any]:
        """
        Return a row for each key that is held, by (waits_for, key).

        `holders` is their number, and `ordered` says whether a concurrency key's jobs run in order. A uniqueness key has
        the `id` of its holder, which is a job unless `is_batch`.
        """
        keys = sorted({job.key for job in self.jobs if job.key and job.waits_for in self.visible_kinds})
        rows = HELD_KEYS.rows(keys=keys, limit=MAX_HOLDERS) if keys else []
        return {(row.waits_for, row.key): row for row in rows}

    def _choose_holder_ids(self) -> dict[int, int]:
        """
        Return the id of the job to show as the holder, by the id of the parked job. A batch is not such a holder.

        A job can wait for several holders of slots. Its row names the first of `longest_first()`, as the Locks page does.
        """
        holder_ids = {id: longest_first(holders, self.stuck)[0] for id, holders in self.slot_holders.items() if holders}
        for job in self.jobs:
            held_key = self.held_keys.get((job.waits_for, job.key))
            if held_key and job.waits_for == "key" and not held_key.is_batch:
                holder_ids[job.id] = held_key.id
        return holder_ids

    def context(self, search: JobSearch, rows: Sequence[dict[str, Any]]) -> dict[str, Any]:
        """Return the context that differs from that of other job lists. `rows` has the template row of each job."""
        # A filter on a key's name is not enough, because a concurrency key and a uniqueness key can have the same name.
        is_one_key = "key" in search.values and len({job.waits_for for job in self.jobs}) == 1
        # A key's actions ignore the list's filters, so a list that shows only some of its jobs does not offer them.
        is_whole_key = is_one_key and search.values.keys() <= {"state", "key", "waits_for"}
        buttons = [button for button in self._key_buttons(self.jobs[0]) if button["url"]] if is_whole_key else []
        order = {}
        if is_whole_key and any(map(shares.awaits_turn, self.jobs)):
            order["order"] = gettext("Each share's jobs are in order. The shares take turns.")
        return {
            **order,
            "title": gettext("Parked jobs"),
            "rows": [row | self._parked_cells(job, row, search) for job, row in zip(self.jobs, rows, strict=True)],
            "key_buttons": buttons,
            "key_halt": rows[0]["halt"] if is_whole_key else None,
            "discards_key": any(button.get("destroys") for button in buttons),  # "Discard" then replaces "Cancel all".
            "cancel_awaiting_url": self._cancel_awaiting_url(search),
        }

    def _cancel_awaiting_url(self, search: JobSearch) -> str:
        """
        If the page's jobs all wait for newer code, return the URL to which its "Cancel all" is posted.

        That URL selects only such jobs, because later pages may have others.
        """
        all_await_code = {job.waits_for for job in self.jobs} == {requirements.WAITS_FOR}
        if all_await_code and "parked" in permitted_states(self.page, self.request, CANCEL):
            return search.query_string(waits_for=requirements.WAITS_FOR)
        return ""

    def _parked_cells(self, job: ListedJob, row: dict[str, Any], search: JobSearch) -> dict[str, Any]:
        """Return the cells that a parked job adds to its row in the job list, or changes."""
        cells: dict[str, Any] = {**self._key_cell(job, search), "holder": None, "stuck": ""}
        if limit := shares.limit_with_share(job.constraints):
            cells["share"] = formatting.printable(limit.share_name)
            filters = {**search.values, "share": share_ids.reference(limit.share, limit.share_name)}
            cells["share_url"] = self.page.url_if_permitted(self.request, BlockedExecution, **filters)
        # Drop only the standard text that leads up to the key. A more specific reason stays.
        if row["why"] == texts_for(job.waits_for).before_key:
            cells["why"] = ""  # A text such as "Waiting for the uniqueness key" would only repeat the state.
        if job.waits_for in self.visible_kinds:
            cells["holder"] = self._holder_cell(job)
            cells["stuck"] = stuck_for(self.stuck.seconds(job.waits_for, job.key))
        return cells

    def _key_cell(self, job: ListedJob, search: JobSearch) -> dict[str, str]:
        """Narrow the search to the job's key. The key of a job that waits for code is internal, so name the code instead."""
        filters = {**search.values, "waits_for": job.waits_for}
        list_url = partial(self.page.url_if_permitted, self.request, BlockedExecution, **filters)
        if awaited_code := need_of(job.waits_for, job.key):
            name = formatting.shortened(awaited_code.name, job_labels.MAX_KEY_CHARACTERS)
            return {"key": name, "key_url": list_url(task=job.task)}
        return {"key_url": list_url(key=_reference(job))}

    def _holder_cell(self, job: ListedJob) -> dict[str, Any]:
        """Return the cell of the key's holder. Its task and status are shown only to a user who may view its page."""
        held_key = self.held_keys.get((job.waits_for, job.key))
        if held_key and held_key.is_batch:
            return {
                "name": gettext("Batch %(id)s") % {"id": held_key.id},
                "url": self.page.url_if_permitted(self.request, Batch, "change", held_key.id),
            }
        holder_id = self.holder_ids.get(job.id)
        if held_key is None or holder_id is None:
            return {"name": gettext("no holder")}

        cell: dict[str, Any] = {"name": gettext("Job %(id)s") % {"id": holder_id}}
        number, most = held_key.holders, MAX_HOLDERS
        if job.id in self.capped_ids:
            number, most = len(self.slot_holders[job.id]), concurrency_stats.MAX_HOLDERS
        if number > 1:
            cell["others"] = formatting.count(Count(number - 1, more=number == most))
        holder = self.holders.get(holder_id)
        if holder and (
            url := self.page.url_if_permitted(self.request, job_labels.MODELS[holder.job.place], "change", holder_id)
        ):
            cell["url"] = url
            cell["task"] = formatting.path_html(holder.job.task)
            cell["standing"] = holder.status
            cell["is_long"] = holder.is_long
        return cell

    def _key_buttons(self, job: ListedJob) -> Iterator[dict[str, Any]]:
        """Yield the Locks page's actions on the job's key. The URL is empty if the user lacks a permission."""
        key = _reference(job)
        held_key = self.held_keys.get((job.waits_for, job.key))
        if job.waits_for == "semaphore":
            if held_key and not held_key.ordered:  # Releasing the slot of an ordered key would break its order.
                yield {"label": gettext("Release"), "url": self._action_url(RELEASE, key=key)}
            yield {"label": gettext("Discard"), "url": self._action_url(DISCARD_PARKED, key=key), "destroys": True}
        elif held_key:  # a uniqueness key
            yield {"label": gettext("Release lock"), "url": self._action_url(DISCARD_LOCK, key=key, job=held_key.id)}
        yield {"label": gettext("Locks"), "url": self.page.url_if_permitted(self.request, Semaphore, q=key)}

    def _action_url(self, action: Action, **query: Any) -> str:
        if not self.page.has_all(self.request, *action.permissions):
            return ""
        return self.page.url_if_permitted(self.request, Semaphore, action.name, **query)


def _reference(job: ListedJob) -> str:
    """Return the job's key for a URL, encrypted if it contains a secret."""
    return job_labels.key_reference(job.key or "", job)
