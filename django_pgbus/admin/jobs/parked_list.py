"""What the job list adds for parked jobs: the holder of each job's key, and the actions on one key."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final

from django.http import HttpRequest
from django.utils.translation import gettext

from django_pgbus.actions.base import Action
from django_pgbus.actions.jobs import CANCEL
from django_pgbus.actions.keys import DISCARD_LOCK, DISCARD_PARKED, RELEASE, VIEW_LIMITED, VIEW_UNIQUE
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.admin.jobs.search_form import JobSearch
from django_pgbus.admin.jobs.selection import permitted_states
from django_pgbus.batches.models import Batch
from django_pgbus.concurrency.models import Semaphore
from django_pgbus.jobs.constraints import texts_for
from django_pgbus.jobs.stats import ListedJob
from django_pgbus.limits import concurrency_stats
from django_pgbus.queues import requirements
from django_pgbus.queues.models import BlockedExecution
from django_pgbus.queues.stats import Count
from django_pgbus.reporting.awaited_code import need_of
from django_pgbus.reporting.holders import Stuck, describe_holders, longest_first, stuck_for
from django_pgbus.reporting.holders_sql import HELD_KEYS
from django_pgbus.reporting.job_status import SystemSnapshot

MAX_HOLDERS: Final = 101  # One is named, and the others are counted.
VIEW_PERMISSIONS: Final = {"semaphore": VIEW_LIMITED, "key": VIEW_UNIQUE}  # Other kinds of key have no holder.


class ParkedList:
    """One page of parked jobs, with the holders that the user may view. The number of queries is fixed."""

    def __init__(self, page: PgbusAdmin, request: HttpRequest, jobs: Sequence[ListedJob], now: SystemSnapshot) -> None:
        self.page = page
        self.request = request
        self.jobs = jobs
        self.kinds = {kind for kind, permission in VIEW_PERMISSIONS.items() if page.has_all(request, permission)}
        keys = sorted({job.key for job in jobs if job.key and job.waits_for in self.kinds})
        found = HELD_KEYS.rows(keys=keys, limit=MAX_HOLDERS) if keys else []
        self.held = {(row.waits_for, row.key): row for row in found}
        self.stuck = Stuck()
        self.named_jobs = self._named_jobs()
        self.holders = describe_holders(list(self.named_jobs.values()), stuck=self.stuck, now=now)

    def _named_jobs(self) -> dict[tuple[str, str], int]:
        """Return the job to name for each key that jobs hold. It is the one that Locks names."""
        named = {awaited: row.id for awaited, row in self.held.items() if row.waits_for == "key" and not row.is_batch}
        if limited := [key for waits_for, key in self.held if waits_for == "semaphore"]:
            for key, holders in concurrency_stats.slot_holders(limited).items():
                named["semaphore", key] = longest_first(holders, self.stuck)[0]
        return named

    def context(self, search: JobSearch, rows: Sequence[dict[str, Any]]) -> dict[str, Any]:
        """Return the context that differs from that of other job lists. `rows` has the template row of each job."""
        is_one_key = "key" in search.values and len({job.waits_for for job in self.jobs}) == 1
        # These actions ignore the list's filters, so a list that shows only some of the key's jobs does not offer them.
        is_whole_key = is_one_key and search.values.keys() <= {"state", "key", "waits_for"}
        buttons = [button for button in self._buttons(self.jobs[0]) if button["url"]] if is_whole_key else []
        return {
            "title": gettext("Parked jobs"),
            "rows": [self._row(job, row) for job, row in zip(self.jobs, rows, strict=True)],
            "key_buttons": buttons,
            "discards_key": any(button.get("destroys") for button in buttons),
            "cancel_awaiting_url": self._cancel_awaiting_url(search),
        }

    def _cancel_awaiting_url(self, search: JobSearch) -> str:
        """If the page's jobs all wait for newer code, return the search for such jobs only. Later pages may have others."""
        all_await_code = {job.waits_for for job in self.jobs} == {requirements.WAITS_FOR}
        if all_await_code and "parked" in permitted_states(self.page, self.request, CANCEL):
            return search.query_string(waits_for=requirements.WAITS_FOR)
        return ""

    def _row(self, job: ListedJob, row: dict[str, Any]) -> dict[str, Any]:
        repeats_state = row["why"] == texts_for(job.waits_for).before_key
        has_holder = job.waits_for in self.kinds
        return row | {
            **self._key_cell(job),
            "why": "" if repeats_state else row["why"],
            "holder": self._holder(job) if has_holder else None,
            "stuck": stuck_for(self.stuck.seconds(job.waits_for, job.key)) if has_holder else "",
        }

    def _key_cell(self, job: ListedJob) -> dict[str, str]:
        """Link to the jobs with the same key. The key of a job that waits for code is internal, so name the code instead."""
        link = partial(self.page.link, self.request, BlockedExecution, waits_for=job.waits_for)
        if need := need_of(job.waits_for, job.key):
            return {
                "key": formatting.shortened(need.name, job_labels.MAX_KEY_CHARACTERS),
                "key_url": link(task=job.task),
            }
        return {"key_url": link(key=_reference(job))}

    def _holder(self, job: ListedJob) -> dict[str, Any]:
        """Return the cell of the key's holder. Its task and status are shown only to a user who may view its page."""
        held = self.held.get((job.waits_for, job.key))
        if held and held.is_batch:
            return {
                "name": gettext("Batch %(id)s") % {"id": held.id},
                "url": self.page.link(self.request, Batch, "change", held.id),
            }
        id = self.named_jobs.get((job.waits_for, job.key))
        if held is None or id is None:
            return {"name": gettext("no holder")}

        cell: dict[str, Any] = {"name": gettext("Job %(id)s") % {"id": id}}
        if held.holders > 1:
            cell["others"] = formatting.count(Count(held.holders - 1, more=held.holders == MAX_HOLDERS))
        holder = self.holders.get(id)
        if holder and (url := self.page.link(self.request, job_labels.MODELS[holder.job.place], "change", id)):
            cell["url"] = url
            cell["task"] = formatting.path_html(holder.job.task)
            cell["standing"] = holder.status
            cell["is_long"] = holder.is_long
        return cell

    def _buttons(self, job: ListedJob) -> Iterator[dict[str, Any]]:
        """Yield the Locks page's actions on the job's key. The URL is empty if the user lacks a permission."""
        key = _reference(job)
        held = self.held.get((job.waits_for, job.key))
        if job.waits_for == "semaphore":
            if held and not held.ordered:
                yield {"label": gettext("Release"), "url": self._action_url(RELEASE, key=key)}
            yield {"label": gettext("Discard"), "url": self._action_url(DISCARD_PARKED, key=key), "destroys": True}
        elif held:
            yield {"label": gettext("Release lock"), "url": self._action_url(DISCARD_LOCK, key=key, job=held.id)}
        yield {"label": gettext("Locks"), "url": self.page.link(self.request, Semaphore, q=key)}

    def _action_url(self, action: Action, **query: Any) -> str:
        if not self.page.has_all(self.request, *action.permissions):
            return ""
        return self.page.link(self.request, Semaphore, action.name, **query)


def _reference(job: ListedJob) -> str:
    return job_labels.key_reference(job.key or "", job)
