"""
`job_response()`: send the status and progress of a job, a chain or a batch to a browser.

A subject is what one response follows. It can also be a Celery task, or a canvas: a chain or group of Celery tasks.
"""

from __future__ import annotations

import logging
import zlib
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Any, Final, NamedTuple, Protocol

from asgiref.sync import sync_to_async
from django.db import Error as DatabaseError
from django.http import HttpRequest
from django.http.response import HttpResponseBase
from django.template import loader

from django_pgbus.batches import counts
from django_pgbus.batches.batch import Batch
from django_pgbus.compat import DEFAULT_TASK_BACKEND_ALIAS, AnyTaskResult, TaskResult, TaskResultStatus
from django_pgbus.live import hub, responses, sql
from django_pgbus.live.rendering import ViewContext
from django_pgbus.operations.reporting import external
from django_pgbus.storage.jobs import operations, replaced
from django_pgbus.storage.postgres import is_connection_loss
from django_pgbus.storage.postgres.tenants import public_schema
from django_pgbus.storage.queues.stats import percent_done
from django_pgbus.tasks import results, tenant_ids, tenant_keys
from django_pgbus.tasks.backend import is_of_other_backend
from django_pgbus.tasks.middleware import Tenant, identified_tenant
from django_pgbus.utils.event_loops import in_event_loop
from django_pgbus.workflows.chain_results import ChainResult, chain_status

logger: Final = logging.getLogger("django_pgbus")

DONE: Final = "done"  # the name and the id of the last event
FIELDS: Final = ("status", "percent", "done", "total", "failed", "message")


class CeleryResult(Protocol):
    """An `AsyncResult` or a `GroupResult`."""

    def ready(self) -> bool:
        """Celery's method, by which a type checker recognizes its results."""


def job_response(
    request: HttpRequest,
    job_id: AnyTaskResult | ChainResult | Batch | CeleryResult | str | int,
    template: str | None = None,
    context: Mapping[str, Any] | None = None,
) -> HttpResponseBase:
    """
    Return a response that sends a job's status and progress as server-sent events, until the job ends.

    `job_id` is a job's id or result, a Celery id or result, a `ChainResult` or a `Batch`. Each update is JSON, or else the
    rendered `template`, to which `context` adds variables. Only a template can show the return value and the errors.

    This function checks no permission, so your view must decide who may follow the job. With django-tenants, the
    status of another tenant's job or batch is `UNKNOWN`.
    """
    last_id = request.headers.get("Last-Event-ID", "")
    subject = _subject(job_id)._replace(tenant=_tenant_of(request))
    client = JobClient(request, subject, template and loader.get_template(template), context or {}, last_id)
    # EventSource reconnects whenever a response ends, unless the status is 204.
    return responses.refusal(HTTPStatus.NO_CONTENT) if last_id == DONE else responses.respond(request, client)


class Subject(NamedTuple):
    """What a client follows: one job, the links of a chain, or a batch. It is empty if nothing can have that id."""

    jobs: tuple[int, ...] = ()
    batch: int | None = None
    followed: external.Followed | None = None  # a Celery task or canvas
    tenant: Tenant | None = None  # the client's tenant, from which the jobs of other tenants are hidden


@dataclass(frozen=True, slots=True)
class State:
    """
    The data of an update. `job_id` is that of the job or the chain's current link, and is not sent.

    `info` is what a Celery task has passed to `update_state()`, and `value` is its return value.
    """

    status: str = "UNKNOWN"
    percent: int | None = None
    done: int | None = None
    total: int | None = None
    failed: int = 0
    message: str = ""
    job_id: int | None = None
    # Celery's name for the status, or "". An update's id is a checksum of the repr, so renaming a field changes every id.
    state: str = ""
    info_text: str = ""  # stands for `info` in comparisons, which not every value supports
    info: Any = field(default=None, compare=False, repr=False)
    value: Any = field(default=None, compare=False, repr=False)

    @property
    def is_finished(self) -> bool:
        """Return whether no further update will follow."""
        return self.status not in {"READY", "RUNNING"}


def _tenant_of(request: HttpRequest) -> Tenant | None:
    if tenant_keys.middleware_name() is None:
        return None
    selected = identified_tenant(lambda query: None if in_event_loop() else query())
    # An async view has its own connection object, on which django-tenants has selected nothing.
    of_request: Any = getattr(request, "tenant", None)
    name = getattr(of_request, "schema_name", None) or public_schema()
    if selected and (selected.id or selected.name != name):
        return selected
    id = getattr(of_request, "pk", None)
    return None if name == public_schema() else Tenant(name, None if id is None else str(id))


def _subject(reference: Any) -> Subject:
    if isinstance(reference, Batch):
        return Subject(batch=reference.id)
    if isinstance(reference, TaskResult) and is_of_other_backend(reference):  # The id is from another task backend.
        return Subject()
    # A string that is no job id may be a Celery task's id. If Celery is not set up, the subject is empty.
    if isinstance(reference, str) and results.parsed_id(reference) is None:
        return Subject(followed=external.follow(reference))
    if not isinstance(reference, str) and (followed := external.follow(reference)):  # a Celery result
        return Subject(followed=followed)
    ids = map(results.job_id_of, reference.job_ids if isinstance(reference, ChainResult) else [reference])
    return Subject(jobs=tuple(id for id in ids if id is not None))


def read_states(subjects: Collection[Subject]) -> dict[Subject, State]:
    """Return the current states, using one query for all jobs and chains, and one for all batches."""
    readings_by_source = external.read([subject.followed for subject in subjects if subject.followed])
    job_ids = {id for subject in subjects for id in subject.jobs}
    for readings in readings_by_source.values():
        # A running Celery task may have called report_progress(), which is stored with its job.
        job_ids.update(
            reading.job_id for reading in readings.values() if reading.job_id and reading.status == "RUNNING"
        )
    jobs = _read_jobs(job_ids)
    batch_ids = {subject.batch for subject in subjects if subject.batch is not None}
    batches = {totals.id: _batch_state(totals) for totals in counts.totals(batch_ids)} if batch_ids else {}

    states = {}
    for subject in subjects:
        if subject.followed:
            states[subject] = _canvas_state(subject.followed, readings_by_source[subject.followed.source], jobs)
        elif subject.batch is not None:
            states[subject] = batches.get(subject.batch, State())
        else:
            states[subject] = _chain_state(subject.jobs, jobs)
    return states | dict.fromkeys(_hidden_from_tenant(subjects, readings_by_source), State())


def _hidden_from_tenant(
    subjects: Collection[Subject], readings_by_source: Mapping[Any, Mapping[str, external.Reading]]
) -> Iterator[Subject]:
    """Yield the subjects that include another tenant's job or batch. This costs one query per tenant."""
    ids_by_tenant: dict[Tenant, dict[Subject, set[int]]] = {}
    for subject in subjects:
        if not subject.tenant:
            continue
        ids = set(subject.jobs) if subject.batch is None else {subject.batch}
        if followed := subject.followed:
            readings = readings_by_source[followed.source]
            ids = {job_id for id in followed.ids if id in readings and (job_id := readings[id].job_id)}
        if ids:
            ids_by_tenant.setdefault(subject.tenant, {})[subject] = ids

    for tenant, ids_by_subject in ids_by_tenant.items():
        foreign_ids = tenant_ids.of_other_tenants(set().union(*ids_by_subject.values()), tenant)
        yield from (subject for subject, ids in ids_by_subject.items() if ids & foreign_ids)


def _read_jobs(ids: Collection[int]) -> dict[int, Any]:
    """Return the rows of JOB_STATES by job id. A debounced call that was merged gets the row of the job that runs for it."""
    jobs = {row.id: row for row in sql.JOB_STATES.rows(ids=sorted(ids))} if ids else {}
    discarded_ids = [id for id, row in jobs.items() if row.state == "discarded"]
    if successor_by_id := replaced.last_successors(discarded_ids):
        successors = _read_jobs(set(successor_by_id.values()))
        jobs |= {id: successors[successor] for id, successor in successor_by_id.items() if successor in successors}
    return jobs


def _task_state(task: external.Reading, jobs: Mapping[int, Any]) -> State:
    """Return the state of a Celery task. Its progress comes from `report_progress()`, or else from `update_state()`."""
    row = jobs.get(task.job_id or 0)  # No job has the id 0.
    progress = row if row and row.done is not None else task
    percent = task.percent
    if progress.done is not None and progress.total:
        percent = percent_done(progress.done, progress.total)
    if task.status == "SUCCESSFUL":
        percent = 100
    elif percent:
        percent = min(percent, 100)
    return State(
        status=task.status,
        percent=percent,
        done=progress.done,
        total=progress.total,
        message=progress.message or "",
        job_id=task.job_id,
        state=task.state,
        info_text=repr(task.info),
        info=task.info,
        value=task.value,
    )


def _canvas_state(
    canvas: external.Followed, readings: Mapping[str, external.Reading], jobs: Mapping[int, Any]
) -> State:
    """Return the state of a Celery task, or that of a canvas, whose `done` and `total` count tasks."""
    # If Celery knows none of the tasks, the status is UNKNOWN. A group without tasks counts as successful instead.
    if canvas.ids and readings.keys().isdisjoint(canvas.ids):
        return State()
    if len(canvas.ids) == 1 and not canvas.is_group:
        return _task_state(readings[canvas.ids[0]], jobs)

    # A task that has not been sent yet has no reading.
    tasks = {id: _task_state(readings[id], jobs) for id in canvas.ids if id in readings}
    total = len(canvas.ids)
    if all(id in tasks and tasks[id].status == "SUCCESSFUL" for id in canvas.last):
        if not canvas.is_group:
            return replace(tasks[canvas.last[0]], done=total, total=total)
        values = [tasks[id].value for id in canvas.last]
        return State("SUCCESSFUL", percent=100, done=total, total=total, state="SUCCESS", value=values)

    failures = [task for task in tasks.values() if task.status == "FAILED"]
    done = sum(task.is_finished for task in tasks.values())
    # The canvas fails only once every task that was sent has ended. No task is then left to send the remaining ones.
    if failures and done == len(tasks):
        # Prefer a task that has a job, whose errors a template can show.
        current_task = next((task for task in failures if task.job_id), failures[0])
    else:
        between_tasks = State("RUNNING", state="STARTED") if done else State("READY", state="PENDING")
        current_task = next((task for task in tasks.values() if task.status == "RUNNING"), between_tasks)
    percent = sum(100 if task.is_finished else task.percent or 0 for task in tasks.values()) // total
    return replace(current_task, percent=percent, done=done, total=total, failed=len(failures))


def _job_state(row: Any) -> State:
    # Only an ended job can be in a state that a newer release has added.
    status = results.STATUS.get(row.state, TaskResultStatus.FAILED).value
    percent = None
    if status == "SUCCESSFUL":
        percent = 100
    elif row.done is not None:
        percent = percent_done(row.done, row.total)
    return State(status, percent, row.done, row.total, message=row.message or "", job_id=row.id)


def _chain_state(ids: tuple[int, ...], jobs: Mapping[int, Any]) -> State:
    """Return the state of a job, or that of a chain, whose `done` and `total` count links."""
    # A link is stored only once the previous one has succeeded, so the last stored link is the current one.
    index = next((index for index in reversed(range(len(ids))) if ids[index] in jobs), None)
    if index is None:
        return State()
    link = _job_state(jobs[ids[index]])
    if len(ids) == 1:
        return link
    status = chain_status(TaskResultStatus(link.status), index, len(ids)).value
    percent = (100 * index + (link.percent or 0)) // len(ids)
    done = index + 1 if link.status == "SUCCESSFUL" else index
    return replace(link, status=status, percent=percent, done=done, total=len(ids))


def _batch_state(totals: counts.BatchTotals) -> State:
    if totals.finished_at is None:
        status = "RUNNING"
    elif totals.failed:
        status = "FAILED"
    else:
        status = "SUCCESSFUL"
    done = totals.succeeded + totals.failed
    return State(status, percent_done(done, totals.total), done, totals.total, totals.failed)


class JobFeed(hub.Feed):
    """Polls everything that the job responses of a process follow. Workers store progress only once a second."""

    is_external = False

    def __init__(self, shared: hub.Hub) -> None:
        super().__init__(shared)
        self.states: dict[Subject, State] = {}
        self.error: Exception | None = None

    async def poll(self) -> bool:
        """Read the states of all subjects. An error is kept, so that each client's response raises it."""
        try:
            subjects = frozenset(client.subject for client in self.clients)
            self.states = await self.hub.call_or_none(read_states, subjects, is_external=self.is_external) or {}
            self.error = None
        except Exception as error:
            self.error = error
        return False  # One read covers every subject, so there is no reason to poll again at once.


class ExternalFeed(JobFeed):
    """Polls the Celery tasks instead, so that their result backend holds up no other response."""

    is_external = True


class JobClient(responses.Client):
    """The last update that one browser has received."""

    def __init__(
        self, request: HttpRequest, subject: Subject, template: Any, context: Mapping[str, Any], last_id: str
    ) -> None:
        self.subject = subject
        self._request = request
        self._template = template
        self._context = context
        self._view = ViewContext()
        self._last_id = last_id
        self._state: State | None = None

    def poll(self) -> Iterator[bytes]:
        """Yield the current state, unless the browser already has it."""
        yield self._events(read_states([self.subject])[self.subject])

    def feed(self) -> hub.Feed:
        """Return the subject's feed, and make it poll soon if the browser has no state yet."""
        feed = hub.feed_for(ExternalFeed if self.subject.followed else JobFeed)
        if not self._last_id:
            feed.poll_requested.set()
        return feed

    async def receive(self, feed: JobFeed) -> bytes:
        """Wait for the next poll, and return the new state if it has changed."""
        await feed.polled.wait()
        if feed.error is not None:
            raise RuntimeError("Could not read the state of the jobs for live updates.") from feed.error
        state = feed.states.get(self.subject)
        # None if the poll began before this client joined, or if the database could not be read.
        if state is None or state == self._state:
            return b""
        if not self._template:
            return self._events(state)
        # A template may query the database, which Django does not allow in the event loop.
        return await sync_to_async(self._events_and_release, thread_sensitive=True)(state)

    def _events_and_release(self, state: State) -> bytes:
        try:
            return self._events(state)
        finally:
            responses.release_connections()

    def _events(self, state: State) -> bytes:
        # The id is a checksum of the state, so any process can tell whether the browser has seen it.
        id = f"{zlib.crc32(ascii(state).encode()):08x}"
        update = b"" if id == self._last_id else self._update(state, id)
        self._state = state
        self._last_id = id
        self.is_finished = state.is_finished
        if state.is_finished:
            return update + responses.event(DONE, id=DONE, name=DONE)
        return update

    def _update(self, state: State, id: str) -> bytes:
        try:
            return responses.event(self._data(state), id=id)
        except Exception as error:
            if isinstance(error, DatabaseError) and is_connection_loss(error):  # The template is not at fault.
                raise
            logger.exception("Skipped a live update of job %s, because rendering failed.", state.job_id)
            # This event only passes on the id, so that a browser that reconnects does not ask for the same state again.
            return responses.event("position", id=id, name="position")

    def _data(self, state: State) -> Any:
        data = {name: getattr(state, name) for name in FIELDS}
        if state.state:
            data["state"] = state.state
        if not self._template:
            return data

        # A template calls these functions, so the job is loaded only if it asks for one of them.
        def result() -> AnyTaskResult | None:
            job = operations.find(state.job_id) if state.job_id else None
            return None if job is None else results.stored(job, DEFAULT_TASK_BACKEND_ALIAS)

        def return_value() -> Any:
            if state.value is not None:  # Celery's result backend has supplied it.
                return state.value
            if state.status == "SUCCESSFUL" and (task_result := result()):
                return task_result.return_value
            return None

        def errors() -> list[Any]:
            task_result = result()
            return task_result.errors if task_result else []

        # Celery's variables come first, so that the view's own `state` or `info` keeps its meaning.
        celery_variables = {"state": data.pop("state"), "info": state.info} if state.state else {}
        context = {
            **celery_variables,
            **self._context,
            **data,
            "is_finished": state.is_finished,
            "return_value": return_value,
            "errors": errors,
        }
        return self._view.run(self._template.render, context, self._request)
