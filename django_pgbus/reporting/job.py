"""
The masked view of one job, which the admin, the command line and the MCP tools only render.

A job's secrets are its sensitive arguments and the values of the workflow steps that `sensitive` lists as "step:NAME".
They are removed from its result and from every name, key and value of a step. If the secrets cannot be determined, all
of these are hidden. `masking.py` has the rules for the payload and the errors.
"""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from typing import Any, Final
from uuid import UUID

from django.utils.translation import gettext, gettext_lazy

from django_pgbus.batches import stats as batch_stats
from django_pgbus.batches.stats import BatchStats
from django_pgbus.events import processed_events
from django_pgbus.events.stats import Copy
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.formats.document import external_id_in, options_in
from django_pgbus.formats.payload import RESULT_SEPARATOR, decode_result
from django_pgbus.jobs import constraints
from django_pgbus.jobs import stats as job_stats
from django_pgbus.jobs.constraints import Constraints
from django_pgbus.progress import reporting
from django_pgbus.progress.reporting import JobProgress
from django_pgbus.queues import stacks
from django_pgbus.reporting import external, job_sql, job_status
from django_pgbus.reporting.job_status import DisplayStatus, SystemSnapshot
from django_pgbus.reporting.keys import masked_jobs
from django_pgbus.reporting.masking import (
    ELLIPSIS,
    MAX_PREVIEWED_BYTES,
    UNREADABLE,
    Codes,
    Contents,
    arguments_of,
    code_at,
    masked_event,
)
from django_pgbus.tasks.masking import MASK, has_injected_arguments, value_without
from django_pgbus.tasks.policy import SensitiveSteps
from django_pgbus.tasks.scrubbing import Scrubber, key_masker, masked_key
from django_pgbus.workflows import links, stats
from django_pgbus.workflows.children_sql import STORED_LINKS

PAGE_SIZE: Final = 50
STEP_GROUPS: Final = 20
# A page leaves out larger values instead of cutting them, because a secret that is cut in two might not be recognized.
MAX_LISTED_BYTES: Final = 2_000
MAX_SECRET_BYTES: Final = 256 * 1024  # the most bytes of sensitive step values that are searched for in other values
EVERY_STEP: Final = SensitiveSteps.of(["step:*"])
MAX_NEIGHBOURS: Final = 20  # the links of a chain that are listed on each side of the job
UNKNOWN_PLACE: Final = gettext_lazy(
    "The place is unknown. A worker cannot see it in a child of the process pool, or on Python without the GIL."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class StepFields:
    """The fields that identify a step. The MCP server publishes them under these names."""

    number: int
    name: str
    kind: str
    state: str
    atomic: bool
    key: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownStep(StepFields):
    """
    One step, masked. `number` counts from 1 in the order in which the steps first started.

    value: a JSON value. It is meaningful only if `size` is not None and `too_large` is false.
    size: the bytes of the stored value, or None if there is none. A hidden value has size 0. A gather
        shows none, because each child's page masks that child's result.
    due_at: the end of a sleep, or the timeout of a receive.
    children: the progress of a gather's batch, unless the batch has been deleted.
    """

    value: Any = field(repr=False)
    size: int | None
    too_large: bool
    started_at: datetime
    finished_at: datetime | None
    due_at: datetime | None
    children: BatchStats | None


@dataclass(frozen=True, slots=True, kw_only=True)
class JobSteps:
    """
    A page of a job's steps, and the first `PAGE_SIZE` steps that the job is suspended in, which may be on other pages.

    `secrets` are the values of the sensitive steps, or None if they are too large to search for.
    """

    total: int = 0
    steps: Sequence[ShownStep] = ()
    awaited: Sequence[ShownStep] = ()
    secrets: Sequence[Any] | None = field(default=(), repr=False)

    @property
    def waiting(self) -> ShownStep | None:
        """Return the first step that the job is suspended in, or None."""
        return self.awaited[0] if self.awaited else None


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownLink:
    """
    One link of a chain. `number` counts from 1. Only links after the job have `arguments`.

    `state` is the state of the link's job, or "pending" if it was not enqueued, or "deleted".
    """

    number: int
    id: int
    task: str
    state: str
    arguments: str


class JobView(Contents):
    """
    One job, masked. Each part is read when it is first used.

    `job` is a `JobDetails` or a row of a job table, whose key names were masked by `keys.py`. `step` is the number of
    the first step to list, whose value is then shown at any size. By default, the last steps are listed.
    """

    def __init__(self, job: Any, step: int | None = None) -> None:
        super().__init__(code_at(job.task, job.topic, job.event_id), job.payload, job.errors)
        self.job, self.step = job, step
        self.keys: Constraints = constraints.parse_or_empty(job.constraints)

    @cached_property
    def snapshot(self) -> SystemSnapshot:
        """Return the pauses and workers that the job's status depends on."""
        return job_status.read_snapshot().with_waits([self.job])

    @property
    def status(self) -> DisplayStatus:
        """Return the job's status and the reason for it."""
        return job_status.describe_job(self.job, self.snapshot)

    @property
    def max_attempts(self) -> int | None:
        """Return the job's own attempt limit or that of its code, or None if neither is known."""
        return (self.code.kind == "task" and options_in(self.job.payload).max_attempts) or self.code.max_attempts

    @cached_property
    def external_id(self) -> str | None:
        """Return the id that the job has in the library that sent it, or that its event's publisher gave, if any."""
        if self.code.kind == "handler":
            return _publishers_id(self.job.payload, self.secrets)
        sent = external.describe(self.job.payload)
        return sent and sent.id

    @cached_property
    def _canvas_jobs(self) -> list[int]:
        sent = external.describe(self.job.payload)
        return external.canvas_jobs(sent.id, *sent.canvases) if sent else []

    @cached_property
    def canvas(self) -> list[int]:
        """Return the ids of the jobs of this job's Celery canvas, oldest first. Of a large one, return the nearest."""
        nearest = sorted({self.job.id, *self._canvas_jobs}, key=lambda id: abs(id - self.job.id))
        return sorted(nearest[: external.MAX_MEMBERS]) if self._canvas_jobs else []

    @property
    def named_arguments(self) -> list[tuple[str, Any]]:
        """Return a task's masked arguments with their names. Those that have no known name come together as "*args"."""
        args, kwargs = arguments_of(self.code, self._shown) if self._shown else ([], {})
        names = [] if has_injected_arguments(self.code.found, args, kwargs) else self.code.parameters
        rest = args[len(names) :]
        return [*zip(names, args, strict=False), *([("*args", rest)] if rest else []), *kwargs.items()]

    @property
    def handled_by(self) -> int | None:
        """Return the id of the job that has handled, or is handling, the event of this skipped job, if it is known."""
        if self.job.state != "skipped" or self.job.event_id is None:
            return None
        return processed_events.holder_of(self.job.event_id, self.job.task, self.job.payload)

    @property
    def parent(self) -> int | None:
        """Return the id of the workflow that gathers this job, if any."""
        return None if self.job.batch_id is None else stats.parent_of(self.job.batch_id)

    @property
    def progress(self) -> JobProgress | None:
        """Return the progress that the job last reported, if any."""
        reported = reporting.read([self.job.id]).get(self.job.id)
        return reported and replace(reported, message=self.text(reported.message))

    @cached_property
    def stack(self) -> stacks.Stack | None:
        """Return where the job is, if it has been running for long."""
        return stacks.read(self.job.id) if getattr(self.job, "leased_until", None) else None

    @cached_property
    def _result(self) -> external.Result:
        return external.result_of(self.job)

    @property
    def result_note(self) -> str:
        """Return why the result that another library keeps cannot be shown, or ""."""
        return self._result.note

    @property
    def result(self) -> Any:
        """Return the job's return value as a JSON value, or None if none is stored."""
        if self._result.stored is None:
            return None
        if self.hidden or self.steps.secrets is None or links.hides_result(self.job.payload):
            return MASK
        return _masked_value(self._result.stored, Scrubber([*(self.secrets or ()), *self.steps.secrets]))

    @cached_property
    def steps(self) -> JobSteps:
        """Return `PAGE_SIZE` steps. This takes one query for a job without steps, and at most three otherwise."""
        rows = stats.page(self.job.id, start=self.step, limit=PAGE_SIZE, max_bytes=MAX_LISTED_BYTES)
        if not rows:
            return JobSteps()
        hidden = SensitiveSteps.of(self.code.sensitive)
        of_steps = step_secrets(self.job.id, hidden)
        secrets = None if of_steps is None or self.secrets is None else [*self.secrets, *of_steps]
        # If the next link of a chain declares the job's result sensitive, any step may hold that result.
        shown = list(_masked_steps(rows, secrets, EVERY_STEP if links.hides_result(self.job.payload) else hidden))
        return JobSteps(
            total=rows[0].total,
            steps=[step for row, step in shown if row.listed],
            awaited=[step for row, step in shown if row.awaited][:PAGE_SIZE],
            secrets=of_steps,
        )

    def step_groups(self, until: datetime) -> list[stats.StepGroup]:
        """Return the steps that `steps` leaves out, in about `STEP_GROUPS` groups. Unfinished ones last until `until`."""
        page = self.steps
        if len(page.steps) == page.total:
            return []
        size = PAGE_SIZE * math.ceil(page.total / (PAGE_SIZE * STEP_GROUPS))
        groups = stats.groups(
            self.job.id, first=page.steps[0].number, last=page.steps[-1].number, size=size, until=until
        )
        mask = None if self.secrets is None or page.secrets is None else key_masker([*self.secrets, *page.secrets])
        return [replace(group, name=mask(group.name) if mask else MASK) for group in groups]

    @cached_property
    def _chain(self) -> links.StoredChain | None:
        try:
            return links.chain_in(self.job.payload) if self.code.kind == "task" else None
        except InvalidPayload:
            return None

    @cached_property
    def _members(self) -> list[Any]:
        ids = list(self._chain.ids) if self._chain else self._canvas_jobs
        return STORED_LINKS.rows(ids=ids) if ids else []

    @property
    def failed_member(self) -> int | None:
        """Return the id of the job at which this job's chain or canvas has failed, unless that is this job."""
        failed = _first_failed(self._members)
        return None if failed == self.job.id else failed

    @property
    def failure_note(self) -> str:
        """Return a sentence that names `failed_member`, or ""."""
        if (failed := self.failed_member) is None:
            return ""
        if self._chain:
            return gettext("Its chain has failed at job %(id)s.") % {"id": failed}
        return gettext("Its Celery canvas has failed at job %(id)s.") % {"id": failed}

    def chain(self) -> tuple[list[ShownLink], int]:
        """Return the links around the job and the length of its chain. There are none if the chain is malformed."""
        if (chain := self._chain) is None:
            return [], 0
        here = chain.position
        stored = {row.id: row for row in self._members}
        furthest = max((index for index, id in enumerate(chain.ids) if id in stored), default=here)
        shown = []
        for index in range(max(0, here - MAX_NEIGHBOURS), min(len(chain.ids), here + MAX_NEIGHBOURS + 1)):
            found, link = stored.get(chain.ids[index]), chain.remaining[index - here - 1] if index > here else None
            shown.append(
                ShownLink(
                    number=index + 1,
                    id=chain.ids[index],
                    task=found.task if found else link.task if link else "",
                    state=found.state if found else "pending" if index > furthest else "deleted",
                    arguments=_link_arguments(link, self.secrets) if link else "",
                )
            )
        return shown, len(chain.ids)


def read_job(id: int, step: int | None = None) -> JobView | None:
    """Return the view of the job with this id, or None if there is no such job."""
    job = job_stats.job(id)
    return None if job is None else JobView(masked_jobs([job])[0], step)


def job_to_show(external_id: object) -> int | None:
    """Return the newest job with an external id. For a canvas without such a job, return its failed or newest member."""
    if own := external.find_jobs(external_id):
        return own[0]
    ids = external.canvas_jobs(external_id)
    members = STORED_LINKS.rows(ids=ids) if ids else []
    return _first_failed(members) or max((row.id for row in members), default=None)


def _first_failed(members: Sequence[Any]) -> int | None:
    """Prefer a dead letter, because other members may have been discarded as a consequence."""
    failed = [(row.state != "dead", row.id) for row in members if row.state in {"dead", "discarded", "skipped"}]
    return min(failed)[1] if failed else None


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownEvent:
    """An event's payload and headers, and the string that its publisher gave as its id, all masked."""

    document: Any = field(default=MASK, repr=False)
    external_id: str | None = None


def published_event(copies: Sequence[Copy]) -> ShownEvent:
    """
    Return an event, masking every key that any of the handlers of these jobs declares sensitive.

    Otherwise a value that one handler hides could be read through another handler's job for the same event.
    """
    job = job_stats.job(copies[0].id)
    return ShownEvent() if job is None else _shown_event(job.payload, copies, Codes())


def publishers_ids(events: Iterable[Sequence[Copy]]) -> dict[UUID, str]:
    """
    Return the ids that publishers gave to events, masked as by `published_event()`, using one query.

    Pass all jobs of each event. An event is left out if it has no such id, or if its payload is hidden or very large.
    """
    by_first_job = {copies[0].id: copies for copies in events if copies}
    jobs = job_sql.PAYLOADS.rows(ids=list(by_first_job), max_bytes=MAX_PREVIEWED_BYTES) if by_first_job else []
    codes = Codes()
    shown = {job.event_id: _shown_event(job.payload, by_first_job[job.id], codes) for job in jobs if job.payload}
    return {id: event.external_id for id, event in shown.items() if event.external_id}


def _shown_event(payload: str, copies: Sequence[Copy], codes: Codes) -> ShownEvent:
    handlers = [codes.of(path, None, copies[0].event_id) for path in {copy.task for copy in copies}]
    if not all(handler.importable for handler in handlers):
        return ShownEvent()
    try:
        shown = masked_event(payload, tuple(name for handler in handlers for name in handler.sensitive))
    except UNREADABLE:
        return ShownEvent()
    return ShownEvent(document=shown.document, external_id=_publishers_id(payload, shown.secrets))


def _publishers_id(payload: str, secrets: list[Any] | None) -> str | None:
    """Return an event's id as it was given. Like a key, it may have been built from a sensitive value."""
    if not (id := external_id_in(payload)):
        return None
    return MASK if secrets is None else masked_key(id, secrets)


def _link_arguments(link: links.Link, secrets: list[Any] | None) -> str:
    """Return a later link's arguments on one line, without its or this job's secrets. An ellipsis is the previous result."""
    if secrets is None or (own := links.masked_arguments(link, None)) is None:
        return MASK
    shown = [value_without(part, Scrubber(secrets)) for part in own]
    args = [ELLIPSIS] * link.takes_result + [
        json.dumps(argument, ensure_ascii=False) for argument in shown[0][link.takes_result :]
    ]
    kwargs = [f"{name}={json.dumps(value, ensure_ascii=False)}" for name, value in shown[1].items()]
    return f"({', '.join(args + kwargs)})"


def step_secrets(id: int, hidden: SensitiveSteps) -> tuple[Any, ...] | None:
    """Return the values of a job's sensitive steps, or None if they are too large to search for."""
    stored = (
        stats.values(id, names=hidden.names, prefixes=hidden.prefixes, max_bytes=MAX_SECRET_BYTES) if hidden else []
    )
    return None if stored is None else tuple(map(decode_result, stored))


def _masked_steps(
    rows: Sequence[stats.ListedStep], secrets: list[Any] | None, hidden: SensitiveSteps
) -> Iterator[tuple[stats.ListedStep, ShownStep]]:
    """Yield each row with its masked step. `secrets` is None if they are unknown."""
    batches = {row.batch_id for row in rows if row.batch_id is not None}
    children = batch_stats.progress_by_id(batches) if batches else {}
    scrub = Scrubber(secrets or ())
    mask_key: Callable[[str], str] = (lambda text: MASK) if secrets is None else key_masker(secrets)
    for row in rows:
        value, size = None, row.size
        if size is not None and (secrets is None or row.name in hidden):
            value, size = MASK, 0
        elif row.value is not None:
            value = _masked_value(row.value, scrub)
            if row.state == "failed" and isinstance(value, dict):
                value.pop("details", None)  # An attached response may contain secrets that the task does not declare.
        yield (
            row,
            ShownStep(
                number=row.position,
                name=mask_key(row.name),
                kind=row.kind,
                state=row.state,
                atomic=row.atomic,
                key=mask_key(row.key) if row.kind == "receive" and row.key else "",
                value=value,
                size=size,
                too_large=bool(size) and row.value is None,
                started_at=row.started_at,
                finished_at=row.finished_at,
                due_at=row.due_at if row.kind in {"sleep", "receive"} else None,
                children=children.get(row.batch_id or 0),
            ),
        )


def _masked_value(stored: str, scrub: Scrubber) -> Any:
    """Return a stored value as masked JSON. Typed values such as dates stay the strings that they are stored as."""
    for text in (stored, stored.rpartition(RESULT_SEPARATOR)[0]):
        try:
            return value_without(json.loads(text), scrub)
        except UNREADABLE:
            continue
    return MASK
