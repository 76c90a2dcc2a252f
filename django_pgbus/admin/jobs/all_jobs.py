"""
The combined list of unfinished jobs and dead letters, with the reason why each job is waiting.

The rows come from four tables and are loaded by id (see `tasks/stats.py`). If the query for one table times out, the
page names that table and shows the others. A selection may span tables, so an action is delegated to each table's
ModelAdmin. Selected jobs to which the action does not apply are counted and reported.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urlencode

from django.contrib import messages
from django.contrib.admin.exceptions import NotRegistered
from django.contrib.admin.helpers import ACTION_CHECKBOX_NAME
from django.contrib.admin.utils import quote
from django.core.exceptions import PermissionDenied
from django.db.models import Model
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting, payloads
from django_pgbus.admin.common.actions import MAX_LISTED_JOBS, SEEN_AT_FIELD, JobAction, JobActionAdmin
from django_pgbus.admin.common.base import with_statement_timeout
from django_pgbus.admin.common.filters import parse_event_id
from django_pgbus.admin.common.limits import MAX_SCANNED_ROWS, PageTimeoutError, bounded
from django_pgbus.admin.common.lists import NEWEST_ONLY_NOTICE
from django_pgbus.admin.common.markup import path_html
from django_pgbus.admin.common.params import clean_parameter, parse_timestamp
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.admin.jobs.base import BaseJobAdmin
from django_pgbus.admin.jobs.progress_bar import progress_bar
from django_pgbus.admin.jobs.tabs import ALL, QUICK_TIMEOUT_MS, tabs
from django_pgbus.batches.models import Batch
from django_pgbus.concurrency.models import BlockedExecution, Semaphore
from django_pgbus.diagnostics import job_status
from django_pgbus.diagnostics.job_status import Text
from django_pgbus.events import stats as event_stats
from django_pgbus.events.models import Subscription
from django_pgbus.observability import key_names
from django_pgbus.progress import store as progress
from django_pgbus.queues.models import Archived, DeadLetter, Delayed, Message
from django_pgbus.queues.stats import MAX_COUNT, pauses
from django_pgbus.tasks import stats
from django_pgbus.tasks.redaction import secret_keys
from django_pgbus.tasks.results import parsed_id
from django_pgbus.tasks.stats import KeyUsers, ListedJob, SearchResult

MODELS: Final[dict[str, type[Model]]] = {
    stats.MESSAGES: Message,
    stats.DELAYED: Delayed,
    stats.PARKED: BlockedExecution,
    stats.DEAD: DeadLetter,
    stats.DONE: Archived,
}
TABLE_LABELS: Final[dict[str, Text]] = {
    stats.MESSAGES: _("ready and running jobs"),
    stats.DELAYED: _("delayed jobs"),
    stats.PARKED: _("parked jobs"),
    stats.DEAD: _("dead letters"),
}
PER_PAGE: Final = 50
# If the query over all job tables times out, each table is queried separately with this timeout.
PER_TABLE_TIMEOUT_MS: Final = 1_000
# The query parameters of the combined list. Any other parameter selects Django's list of ready and running jobs.
COMBINED_LIST_PARAMS: Final = frozenset({"q", "below"})
ACTION_ORDER: Final = ("run_now", "hand_back", "redrive", "discard")
ACTION_LABELS: Final[dict[str, Text]] = {
    "run_now": _("Run selected jobs now"),
    "hand_back": _("Hand back selected jobs"),
    "redrive": _("Redrive selected dead letters"),
    "discard": _("Discard selected jobs"),
}


NO_KEY_MATCHES: Final = KeyUsers()
Note = dict[str, Text]


@dataclass(slots=True, kw_only=True)
class JobPage:
    """One page of job ids in descending order, the notices to show, and the id below which the next page starts."""

    ids: Sequence[int]
    notes: list[Note]
    below: int | None = None
    key: KeyUsers = NO_KEY_MATCHES


@dataclass(frozen=True, slots=True, kw_only=True)
class TableSelection:
    """The selected jobs of one table, with the ModelAdmin and the action that will process them."""

    admin: JobActionAdmin
    action: JobAction
    jobs: Sequence[ListedJob]


@dataclass(frozen=True, slots=True)
class SelectedJob:
    """A selected job as listed on the confirmation page."""

    text: str
    found_task: Any

    def __str__(self) -> str:
        return self.text


class AllJobsAdmin(BaseJobAdmin):
    """Replace the unfiltered change list with the combined list of jobs in all states."""

    def shows_all(self, request: HttpRequest) -> bool:
        """Return whether the request is for the combined list, which is the case if it has no filter parameters."""
        return request.GET.keys() <= COMBINED_LIST_PARAMS

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> Any:
        """Render the combined list or, if a filter is set, Django's change list of ready and running jobs."""
        return self.all_jobs(request) if self.shows_all(request) else super().changelist_view(request, extra_context)

    @with_statement_timeout
    def all_jobs(self, request: HttpRequest) -> HttpResponse:
        """Render the combined list on GET, and handle an action on the selected jobs on POST."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        match request.method:
            case "GET" | "HEAD":
                return self._list(request)
            case "POST":
                return self._handle_selection(request, request.POST.get("action", ""))
        return HttpResponseNotAllowed(["GET", "HEAD", "POST"])

    # --- the list -----------------------------------------------------------------------------------------

    def _list(self, request: HttpRequest) -> HttpResponse:
        """Render one page of the combined list: the newest jobs, or those that match the search."""
        search = clean_parameter(request.GET, "q")
        places = [place for place in stats.OPEN if self.link(request, MODELS[place])]
        below = parsed_id(request.GET.get("below", "")) or stats.MAX_JOB_ID
        found = self._searched(request, places, search, below) if search else self._newest(places, below)
        rows = list(self._rows(request, found)) if found.ids else []
        older = {**({"q": search} if search else {}), "below": found.below}
        context = {
            "title": _("Jobs"),
            "tabs": tabs(self, request, ALL),
            "search": formatting.printable(search),
            "rows": rows,
            "notes": found.notes,
            "actions": [
                (name, ACTION_LABELS[name])
                for name in ACTION_ORDER
                if any(self._actions_by_table(request, name).values())
            ],
            "first_url": f"?{urlencode({'q': search})}" if search else self.url("changelist"),
            "is_first": below == stats.MAX_JOB_ID,
            "older_url": f"?{urlencode(older)}" if found.below else "",
            "finished_url": self.link(request, Archived, q=search) if search else "",
        }
        return self.page(request, "jobs.html", context)

    def _newest(self, places: Sequence[str], below: int) -> JobPage:
        result, notes = _query_tables(lambda some: stats.newest(some, PER_PAGE + 1, below), places)
        ids = result.ids
        return JobPage(ids=ids[:PER_PAGE], notes=notes, below=ids[PER_PAGE - 1] if len(ids) > PER_PAGE else None)

    def _searched(self, request: HttpRequest, places: Sequence[str], search: str, below: int) -> JobPage:
        """
        Return the page of jobs that match a job id, an event id, a key, or part of a task path or topic.

        `places` names the job tables to search. The page starts below the job id `below`.
        """
        if (pk := parsed_id(search)) is not None:
            return JobPage(ids=[pk], notes=[])
        if (event := parse_event_id(search)) is not None:
            copies = event_stats.copies(event, PER_PAGE)
            url = self.link(request, Subscription, q=event)
            leads: Note = {"text": _("This is an event ID. View the status of the event."), "url": url}
            return JobPage(ids=[copy.id for copy in copies], notes=[leads] if url else [])
        key = self._at_key(request, search) if below == stats.MAX_JOB_ID else NO_KEY_MATCHES
        result, notes = _query_tables(
            lambda some: stats.named(search, some, PER_PAGE + 1, MAX_SCANNED_ROWS, below), places
        )
        ids = result.ids
        notes = [*self._key_notices(request, search, key), *notes]
        if result.unseen is not None:
            notes.append({"text": NEWEST_ONLY_NOTICE % {"number": formatting.number(MAX_SCANNED_ROWS)}, "url": ""})
        return JobPage(
            ids=sorted({*key.jobs, *ids[:PER_PAGE]}, reverse=True),
            notes=notes,
            below=ids[PER_PAGE - 1] if len(ids) > PER_PAGE else None,
            key=key,
        )

    def _at_key(self, request: HttpRequest, search: str) -> KeyUsers:
        """Return the jobs and batches that hold or wait for a uniqueness or concurrency key, if the user may view them."""
        user: Any = request.user
        found = stats.at_key(secret_keys.resolve(search), PER_PAGE)
        unique = user.has_perm("pgbus.view_uniquenesskey")
        return KeyUsers(
            parked=found.parked if self.link(request, BlockedExecution) else (),
            slots=found.slots if user.has_perm("pgbus.view_semaphore") else (),
            locks=found.locks if unique else (),
            batches=found.batches if unique else (),
        )

    def _key_notices(self, request: HttpRequest, search: str, key: KeyUsers) -> Iterator[Note]:
        """Yield notices about the jobs and batches that hold or wait for the searched key."""
        locks = self.link(request, Semaphore, q=search)
        if key.slots:
            text_values = {"number": _capped_count(number := len(key.slots))}
            text = ngettext(
                "%(number)s job holds a concurrency slot of this key.",
                "%(number)s jobs hold a concurrency slot of this key.",
                number,
            )
            yield {"text": text % text_values, "url": locks}
        if key.locks:
            yield {"text": gettext("Job %(id)s holds this uniqueness key.") % {"id": key.locks[0]}, "url": locks}
        for batch in key.batches:
            url = self.link(request, Batch, "change", quote(batch))
            yield {"text": gettext("Batch %(id)s holds this uniqueness key.") % {"id": batch}, "url": url}
        if key.parked:
            text_values = {"number": _capped_count(number := len(key.parked))}
            text = ngettext(
                "%(number)s job is parked, waiting for this key.",
                "%(number)s jobs are parked, waiting for this key.",
                number,
            )
            yield {"text": text % text_values, "url": locks}

    def _rows(self, request: HttpRequest, found: JobPage) -> Iterator[dict[str, Any]]:
        """Yield a template row for each job on the page, with its status and the reason for it."""
        visible = [place for place, model in MODELS.items() if self.link(request, model)]
        jobs = key_names.masked_jobs(stats.jobs(found.ids, visible))
        now = job_status.read_snapshot()
        reported = progress.read(job.id for job in jobs)
        paths = {(job.task, job_labels.is_event_copy(job)) for job in jobs}
        codes = {(path, of_event): job_labels.code_at(path, of_event=of_event) for path, of_event in paths}
        for job in jobs:
            code = codes[job.task, job_labels.is_event_copy(job)]
            status = job_labels.standing(job, now, has_code=code is not None)
            when, moment = job_labels.when(job, now.pauses.now)
            yield {
                "id": str(job.id),
                "text": formatting.shortened(str(job), 200),
                "url": self.link(request, MODELS[job.place], "change", quote(job.id)),
                "path": path_html(job.task),
                "found": code is not None,
                "topic": _topic(job),
                "queue": formatting.printable(job.queue),
                "standing": status,
                "progress": progress_bar(job.id, reported.get(job.id), status, in_list=True),
                "why": job_labels.why(job, status, code),
                "key": job_labels.key(job),
                "key_url": self.link(request, Semaphore, q=payloads.key_reference(job.key, job.constraints))
                if job.key
                else "",
                "holds": _holds(job, found.key),
                "error": job_labels.error(job),
                "attempts": formatting.number(job.attempts),
                "when": when,
                "moment": moment,
                "selectable": job.place != stats.DONE,
            }

    # --- actions ------------------------------------------------------------------------------------------

    def _actions_by_table(self, request: HttpRequest, name: str) -> dict[str, tuple[JobActionAdmin, JobAction] | None]:
        """Map each job table to its ModelAdmin and its action called `name`, or to None if the user has no such action."""
        found: dict[str, tuple[JobActionAdmin, JobAction] | None] = {}
        for place in stats.OPEN:
            try:
                other: Any = self.admin_site.get_model_admin(MODELS[place])
            except NotRegistered:
                continue
            named = [one for one in getattr(other, "job_actions", ()) if one.name == name and other.may(request, one)]
            found[place] = (other, named[0]) if named else None
        return found

    def _handle_selection(self, request: HttpRequest, name: str) -> HttpResponse:
        """Show the confirmation page for the action called `name` or, once confirmed, run it on each table's jobs."""
        table_actions = self._actions_by_table(request, name)
        if not any(table_actions.values()):
            raise PermissionDenied
        ids = [pk for text in request.POST.getlist(ACTION_CHECKBOX_NAME)[:MAX_COUNT] if (pk := parsed_id(text))]
        jobs = stats.jobs(ids, [place for place in table_actions if self.link(request, MODELS[place])]) if ids else []
        if not jobs:
            text = gettext("Nothing was changed. The selected jobs have finished or no longer exist.")
            self.message_user(request, text if ids else gettext("No jobs were selected."), messages.WARNING)
            return HttpResponseRedirect(request.get_full_path())
        selections = list(_group_by_table(jobs, table_actions))
        not_applicable = len(jobs) - sum(len(one.jobs) for one in selections)
        if request.POST.get("post") != "yes" and selections:
            return self._confirm_selection(request, name, ids, selections, not_applicable)
        for one in selections:
            seen = parse_timestamp(request.POST.get(SEEN_AT_FIELD, ""))
            counts = one.admin.carry_out(request, one.action, [job.id for job in one.jobs], seen)
            one.admin.show_messages(request, counts)
        for number, message_for in (
            (not_applicable, _not_applicable_message),
            (len(set(ids)) - len(jobs), _already_ended_message),
        ):
            if number:
                self.message_user(request, message_for(number), messages.WARNING)
        return HttpResponseRedirect(request.get_full_path())

    def _confirm_selection(
        self,
        request: HttpRequest,
        name: str,
        ids: Sequence[int],
        selections: Sequence[TableSelection],
        not_applicable: int,
    ) -> HttpResponse:
        """Render the confirmation page, which also counts the selected jobs to which the action does not apply."""
        jobs = [job for one in selections for job in one.jobs]
        warnings = dict.fromkeys(str(one.action.warning) for one in selections)
        first = selections[0].action
        rows = [
            SelectedJob(
                formatting.printable(str(job)), job_labels.code_at(job.task, of_event=job_labels.is_event_copy(job))
            )
            for job in jobs[:MAX_LISTED_JOBS]
        ]
        context = {
            "title": first.question(len(jobs)),
            "crumb": first.label,
            "warning": " ".join(warnings),
            "button": first.button(len(jobs)),
            "destroys": first.destroys,
            "aside": _not_applicable_message(not_applicable) if not_applicable else "",
            "rows": rows,
            "not_listed": formatting.number(len(jobs) - len(rows)) if len(jobs) > len(rows) else "",
            "hidden": [
                *((ACTION_CHECKBOX_NAME, id) for id in ids),
                ("action", name),
                (SEEN_AT_FIELD, pauses().now.isoformat()),
            ],
            "back": request.get_full_path(),
        }
        return self.page(request, "confirm.html", context)


def _group_by_table(
    jobs: Sequence[ListedJob], table_actions: dict[str, tuple[JobActionAdmin, JobAction] | None]
) -> Iterator[TableSelection]:
    """Group the jobs by table, and omit those to which the action does not apply."""
    for place, table_action in table_actions.items():
        if table_action is None:
            continue
        admin, action = table_action
        if fit := [job for job in jobs if job.place == place and action.applies_to(job)]:
            yield TableSelection(admin=admin, action=action, jobs=fit)


def _not_applicable_message(number: int) -> str:
    text = ngettext(
        "%(number)s of the selected jobs is left unchanged: this action does not apply to its state, or you "
        "do not have permission.",
        "%(number)s of the selected jobs are left unchanged: this action does not apply to their state, or "
        "you do not have permission.",
        number,
    )
    return text % {"number": formatting.number(number)}


def _already_ended_message(number: int) -> str:
    text = ngettext(
        "%(number)s of the selected jobs had already ended and was left unchanged.",
        "%(number)s of the selected jobs had already ended and were left unchanged.",
        number,
    )
    return text % {"number": formatting.number(number)}


def _topic(job: ListedJob) -> Text:
    """Return the topic of the event that the job delivers, or "" if the job runs a task."""
    if not job_labels.is_event_copy(job):
        return ""
    return _("without a topic") if job.topic is None else formatting.printable(job.topic)


def _holds(job: ListedJob, key: KeyUsers) -> str:
    if job.id in key.slots:
        return gettext("Holds a concurrency slot of this key.")
    return gettext("Holds this uniqueness key.") if job.id in key.locks else ""


def _capped_count(number: int) -> str:
    return f"{formatting.number(number)}{'+' if number >= PER_PAGE else ''}"


def _query_tables(
    read: Callable[[Sequence[str]], SearchResult], places: Sequence[str]
) -> tuple[SearchResult, list[Note]]:
    """
    Query all job tables together or, if that times out, each separately.

    Add a notice to the page for each table whose own query times out too.
    """
    try:
        with bounded(QUICK_TIMEOUT_MS):
            return read(places), []
    except PageTimeoutError:
        results: list[SearchResult] = []
        notes: list[Note] = []
        for place in places:
            try:
                with bounded(PER_TABLE_TIMEOUT_MS):
                    results.append(read([place]))
            except PageTimeoutError:
                text = gettext("Not shown because the query took too long: %(place)s.") % {"place": TABLE_LABELS[place]}
                notes.append({"text": text, "url": ""})
        ids = {id for result in results for id in result.ids}
        unseen = max((result.unseen for result in results if result.unseen is not None), default=None)
        return SearchResult(ids=sorted(ids, reverse=True)[: PER_PAGE + 1], unseen=unseen), notes
