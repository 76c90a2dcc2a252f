"""
What the job list adds to a page of search results if the text is a key, a job's id or an event's id.

An index finds these, however few jobs the search has scanned within its time limit.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from django.contrib.admin.utils import quote
from django.http import HttpRequest
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.jobs import paging
from django_pgbus.admin.jobs.actions import JobActionAdmin
from django_pgbus.admin.jobs.paging import JobPage, Note
from django_pgbus.batches.models import Batch
from django_pgbus.concurrency.models import Semaphore
from django_pgbus.events.models import Subscription
from django_pgbus.operations.reporting import job_list
from django_pgbus.storage.jobs.stats import KeyUsers
from django_pgbus.storage.queues.models import BlockedExecution
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks.results import parsed_id


class ExactMatches:
    """Look the search text up as a key or an id, and add what it names to a page."""

    def __init__(self, admin: JobActionAdmin, request: HttpRequest, text: str) -> None:
        self.admin = admin
        self.request = request
        self.text = text
        self.job_id = parsed_id(text)

    def suggest_locks(self, page: JobPage) -> None:
        """Link to the same search on Locks. Keys are far fewer than jobs, so it may find what the scan has not reached."""
        if url := self._locks_url():
            page.notes.append(Note(text=_("Look for this text in the keys on Locks."), url=url))

    def link_to_event(self, page: JobPage) -> None:
        """Link to the event whose id is the text, if there is one."""
        if page.searched_event_id and (
            url := self.admin.url_if_permitted(self.request, Subscription, q=page.searched_event_id)
        ):
            page.notes.append(Note(text=_("This is an event ID. View the status of the event."), url=url))

    def link_to_excluded_job(self, page: JobPage) -> None:
        """Link to the job whose id is the text, for a page that the other filters have left empty."""
        if self.job_id and (url := self.admin.current_url(self.request, self.job_id)):
            text = gettext("Job %(id)s does not match the filters.") % {"id": self.job_id}
            page.notes.append(Note(text=text, url=url))

    def add_jobs(self, page: JobPage, visible_places: Sequence[str]) -> None:
        """Add the jobs that hold or wait for the key, and put the job with this id first."""
        page.searched_key_users = self._visible_key_users()
        page.notes += self._key_notes(page.searched_key_users)

        ids = set(page.searched_key_users.jobs)
        if self.job_id is not None:
            ids.add(self.job_id)
        unlisted_ids = ids - {job.id for job in page.jobs}
        jobs = [*page.jobs, *job_list.load_jobs(sorted(unlisted_ids), visible_places)]
        page.jobs = sorted(jobs, key=lambda job: (job.id == self.job_id, job.id), reverse=True)

    def _visible_key_users(self) -> KeyUsers:
        """Return the jobs and batches that hold or wait for the key, as far as the user may view them."""
        users = job_list.key_users(self.text, paging.PER_PAGE)
        may_view_parked = bool(self.admin.url_if_permitted(self.request, BlockedExecution))
        may_view_slots = self.admin.has_all(self.request, "pgbus.view_semaphore")
        may_view_uniqueness_keys = self.admin.has_all(self.request, "pgbus.view_uniquenesskey")
        return KeyUsers(
            parked=users.parked if may_view_parked else (),
            slots=users.slots if may_view_slots else (),
            locks=users.locks if may_view_uniqueness_keys else (),
            batches=users.batches if may_view_uniqueness_keys else (),
        )

    def _key_notes(self, users: KeyUsers) -> Iterator[Note]:
        """Yield sentences about the jobs and batches that hold or wait for the key."""
        locks_url = self._locks_url()
        if users.slots:
            text = ngettext(
                "%(number)s job holds a concurrency slot of this key.",
                "%(number)s jobs hold a concurrency slot of this key.",
                len(users.slots),
            )
            yield Note(text=text % {"number": _number_of(users.slots)}, url=locks_url)
        if users.locks:
            yield Note(text=gettext("Job %(id)s holds this uniqueness key.") % {"id": users.locks[0]}, url=locks_url)
        for batch_id in users.batches:
            batch_url = self.admin.url_if_permitted(self.request, Batch, "change", quote(batch_id))
            yield Note(text=gettext("Batch %(id)s holds this uniqueness key.") % {"id": batch_id}, url=batch_url)
        if users.parked:
            text = ngettext(
                "%(number)s job is parked, waiting for this key.",
                "%(number)s jobs are parked, waiting for this key.",
                len(users.parked),
            )
            yield Note(text=text % {"number": _number_of(users.parked)}, url=locks_url)

    def _locks_url(self) -> str:
        return self.admin.url_if_permitted(self.request, Semaphore, q=self.text)


def _number_of(ids: Sequence[int]) -> str:
    """Return a text such as "3", or "50+" if the ids reach the most that were read."""
    return formatting.count(Count(len(ids), more=len(ids) >= paging.PER_PAGE))
