"""
The masked view of one job, which the admin, the command line and the MCP tools only render.

A job's secrets are its sensitive arguments and the values of the workflow steps that `sensitive` lists as "step:NAME".
They are removed from its result and from every name, key and value of a step. If the secrets cannot be determined, all
of these are hidden. `masking.py` has the rules for the payload and the errors.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from functools import cached_property
from typing import Any, Final

from django.utils.translation import gettext, gettext_lazy

from django_pgbus.events import processed_events
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.operations.reporting import external, job_status
from django_pgbus.operations.reporting.job import chains
from django_pgbus.operations.reporting.job.chains import ShownLink
from django_pgbus.operations.reporting.job.events import publishers_id
from django_pgbus.operations.reporting.job.steps import JobSteps, groups_around, masked_value, read_steps
from django_pgbus.operations.reporting.job_status import DisplayStatus, SystemSnapshot
from django_pgbus.operations.reporting.key_masking import masked_jobs
from django_pgbus.operations.reporting.masking import (
    Contents,
    arguments_of,
    code_at,
)
from django_pgbus.runtime.progress import reporting
from django_pgbus.runtime.progress.reporting import JobProgress
from django_pgbus.storage.formats.document import options_in
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.jobs import stats as job_stats
from django_pgbus.storage.jobs.constraints import Constraints
from django_pgbus.storage.queues import stacks
from django_pgbus.tasks.masking import MASK, has_injected_arguments
from django_pgbus.tasks.scrubbing import Scrubber
from django_pgbus.workflows import links, stats

UNKNOWN_PLACE: Final = gettext_lazy(
    "The place is unknown. A worker cannot see it in a child of the process pool, or on Python without the GIL."
)


class JobView(Contents):
    """
    One job, masked. Each part is read when it is first used.

    `job` is a `JobDetails` or a row of a job table, whose key names were masked by `key_masking.py`. `step` is the number of
    the first step to list, whose value is then shown at any size. By default, the last steps are listed.
    """

    def __init__(self, job: Any, step: int | None = None) -> None:
        super().__init__(code_at(job.task, job.topic, job.event_id), job.payload, job.errors)
        self.job = job
        self.step = step
        self.constraints: Constraints = constraints.parse_or_empty(job.constraints)

    @cached_property
    def snapshot(self) -> SystemSnapshot:
        """Return the pauses and workers that the job's status depends on."""
        return job_status.read_snapshot().with_details_of([self.job])

    @property
    def status(self) -> DisplayStatus:
        """Return the same status that the job has in a list."""
        return job_status.describe_job(self.job, self.snapshot)

    @property
    def max_attempts(self) -> int | None:
        """Return the job's own attempt limit or that of its code, or None if neither is known."""
        own_limit = options_in(self.job.payload).max_attempts if self.code.kind == "task" else None
        return own_limit or self.code.max_attempts

    @cached_property
    def external_id(self) -> str | None:
        """Return the id that the job has in the library that sent it, or that its event's publisher gave, if any."""
        if self.code.kind == "handler":
            return publishers_id(self.job.payload, self.secrets)
        external_job = external.describe(self.job.payload)
        return external_job.id if external_job else None

    @cached_property
    def _canvas_jobs(self) -> list[int]:
        external_job = external.describe(self.job.payload)
        return external.canvas_jobs(external_job.id, *external_job.canvas_ids) if external_job else []

    @cached_property
    def canvas(self) -> list[int]:
        """Return the ids of the jobs of this job's Celery canvas, oldest first. Of a large one, return the nearest."""
        if not self._canvas_jobs:
            return []
        nearest_first = sorted({self.job.id, *self._canvas_jobs}, key=lambda id: abs(id - self.job.id))
        return sorted(nearest_first[: external.MAX_SHOWN_CANVAS_JOBS])

    @property
    def named_arguments(self) -> list[tuple[str, Any]]:
        """Return a task's masked arguments with their names. Those that have no known name come together as "*args"."""
        args, kwargs = arguments_of(self.code, self._masked) if self._masked else ([], {})
        # If a decorator adds arguments, a position does not tell which parameter receives the value.
        names = [] if has_injected_arguments(self.code.imported, args, kwargs) else self.code.parameters

        arguments: list[tuple[str, Any]] = list(zip(names, args, strict=False))
        if unnamed := args[len(names) :]:
            arguments.append(("*args", unnamed))
        return [*arguments, *kwargs.items()]

    @property
    def handled_by(self) -> int | None:
        """Return the id of the job that has handled, or is handling, the event of this skipped job, if it is known."""
        if self.job.state != "skipped" or self.job.event_id is None:
            return None
        return processed_events.holder_of(
            self.job.event_id, self.job.topic, self.job.task, self.job.payload, self.constraints.event_digest
        )

    @property
    def parent(self) -> int | None:
        """Return the id of the workflow that gathers this job, if any."""
        return None if self.job.batch_id is None else stats.parent_of(self.job.batch_id)

    @property
    def progress(self) -> JobProgress | None:
        """Return the progress that the job last reported, if any."""
        reported = reporting.read([self.job.id]).get(self.job.id)
        return replace(reported, message=self.mask_text(reported.message)) if reported else None

    @cached_property
    def stack(self) -> stacks.Stack | None:
        """Return the stack that the worker has recorded for a long run. Only a running job has a lease, and so a stack."""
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
        if self.hidden or self.steps.secrets is None:  # The secrets are unknown, and the result may contain them.
            return MASK
        if links.hides_result(self.job.payload):  # The next link of its chain takes it as a sensitive argument.
            return MASK
        scrub = Scrubber([*(self.secrets or ()), *self.steps.secrets])
        return masked_value(self._result.stored, scrub, self.code.readable)

    @cached_property
    def steps(self) -> JobSteps:
        """Return `PAGE_SIZE` steps. This takes one query for a job without steps, and at most three otherwise."""
        return read_steps(self.job, self, first_step=self.step)

    def step_groups(self, until: datetime) -> list[stats.StepGroup]:
        """Return the steps that `steps` leaves out, in about `STEP_GROUPS` groups. Unfinished ones last until `until`."""
        return groups_around(self.job.id, self.steps, self.secrets, until)

    @cached_property
    def _chain(self) -> links.StoredChain | None:
        try:
            return links.chain_in(self.job.payload) if self.code.kind == "task" else None
        except InvalidPayload:
            return None

    @cached_property
    def _chain_or_canvas_members(self) -> list[Any]:
        return chains.read_members(self._chain.ids if self._chain else self._canvas_jobs)

    @property
    def failed_member(self) -> int | None:
        """Return the id of the job at which this job's chain or canvas has failed, unless that is this job."""
        failed = chains.first_failed(self._chain_or_canvas_members)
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
        if self._chain is None:
            return [], 0
        return chains.links_around(self._chain, self._chain_or_canvas_members, self.secrets), len(self._chain.ids)


def read_job(id: int, step: int | None = None) -> JobView | None:
    """Return the view of the job with this id, or None if there is no such job."""
    job = job_stats.job(id)
    return None if job is None else JobView(masked_jobs([job])[0], step)


def job_to_show(external_id: object) -> int | None:
    """
    Return the id of the job to show for another library's id, or None if there is none.

    That is the newest job with this id. If the id is that of a canvas, it is the member that failed, or else the newest.
    """
    if ids := external.find_jobs(external_id):
        return ids[0]
    members = chains.read_members(external.canvas_jobs(external_id))
    return chains.first_failed(members) or max((member.id for member in members), default=None)
