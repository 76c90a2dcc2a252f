"""
Read and mask the steps of a workflow.

A job's secrets are its sensitive arguments and the values of the steps that `sensitive` lists as "step:NAME". They are
removed from every name, key and value of a step. If they are unknown, which None stands for, all of these are hidden.
"""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import Any, Final

from django_pgbus.batches import stats as batch_stats
from django_pgbus.batches.stats import BatchStats
from django_pgbus.operations.reporting.masking import (
    UNREADABLE,
    Contents,
)
from django_pgbus.storage.formats.payload import RESULT_SEPARATOR, decode_result
from django_pgbus.tasks.masking import (
    MASK,
    credentials_in,
    mask_quoted_secrets,
    masked_by_key,
    scrubbed_value,
    secrets_in,
)
from django_pgbus.tasks.policy import SensitiveSteps
from django_pgbus.tasks.quoted_credentials import without_quoted
from django_pgbus.tasks.scrubbing import Scrubber, key_masker
from django_pgbus.workflows import links, stats
from django_pgbus.workflows.errors import without_details

PAGE_SIZE: Final = 50
STEP_GROUPS: Final = 20
# A page leaves out larger values instead of cutting them, because a secret that is cut in two might not be recognized.
MAX_LISTED_BYTES: Final = 2_000
MAX_SECRET_BYTES: Final = 256 * 1024  # Beyond this, a job's secrets count as unknown.
EVERY_STEP: Final = SensitiveSteps.of(["step:*"])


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


def read_steps(job: Any, contents: Contents, first_step: int | None) -> JobSteps:
    """Return `PAGE_SIZE` steps from the number `first_step`, or else the last ones. `contents` is the job's payload."""
    rows = stats.page(job.id, start=first_step, limit=PAGE_SIZE, max_bytes=MAX_LISTED_BYTES)
    if not rows:
        return JobSteps()

    sensitive_steps = SensitiveSteps.of(contents.code.sensitive)
    secret_step_values = step_secrets(job.id, sensitive_steps)
    readable = contents.code.readable
    # One step may return a credential that another step or the result quotes, so those count as secrets too.
    if secret_step_values is not None:
        secret_step_values += tuple(secret for row in rows for secret in credentials_in(row.value or "", readable))
    secrets = all_secrets(contents.secrets, secret_step_values)
    # If the next link of a chain declares the job's result sensitive, any step may hold that result.
    hidden_steps = EVERY_STEP if links.hides_result(job.payload) else sensitive_steps

    # Besides the requested page (`listed`), the rows include the awaited steps, wherever those are.
    rows_and_steps = list(zip(rows, _masked_steps(rows, secrets, hidden_steps, readable), strict=True))
    return JobSteps(
        total=rows[0].total,
        steps=[step for row, step in rows_and_steps if row.listed],
        awaited=[step for row, step in rows_and_steps if row.awaited][:PAGE_SIZE],
        secrets=secret_step_values,
    )


def groups_around(
    job_id: int, page: JobSteps, argument_secrets: list[Any] | None, until: datetime
) -> list[stats.StepGroup]:
    """Return the steps before and after a page, in about `STEP_GROUPS` groups. Unfinished ones last until `until`."""
    if len(page.steps) == page.total:  # The page has all steps.
        return []
    pages_per_group = math.ceil(page.total / (PAGE_SIZE * STEP_GROUPS))
    groups = stats.groups(
        job_id, first=page.steps[0].number, last=page.steps[-1].number, size=PAGE_SIZE * pages_per_group, until=until
    )
    mask_name = _name_masker(all_secrets(argument_secrets, page.secrets))
    return [replace(group, name=mask_name(group.name)) for group in groups]


def step_secrets(id: int, sensitive_steps: SensitiveSteps) -> tuple[Any, ...] | None:
    """Return the values of a job's sensitive steps, or None if they are too large to search for."""
    if not sensitive_steps:
        return ()
    stored_values = stats.values(
        id, names=sensitive_steps.names, prefixes=sensitive_steps.prefixes, max_bytes=MAX_SECRET_BYTES
    )
    return None if stored_values is None else tuple(map(decode_result, stored_values))


def all_secrets(of_arguments: Sequence[Any] | None, of_steps: Sequence[Any] | None) -> list[Any] | None:
    """Return the secrets of both kinds, or None if either kind is unknown."""
    if of_arguments is None or of_steps is None:
        return None
    return [*of_arguments, *of_steps]


def _name_masker(secrets: list[Any] | None) -> Callable[[str], str]:
    """Return a function that masks a step's name or key, which the workflow may have built from a secret."""
    if secrets is None:
        return lambda name: MASK
    return key_masker(secrets)


def _masked_steps(
    rows: Sequence[stats.ListedStep], secrets: list[Any] | None, hidden_steps: SensitiveSteps, readable: Sequence[str]
) -> Iterator[ShownStep]:
    batch_ids = {row.batch_id for row in rows if row.batch_id is not None}  # A gather keeps its children in a batch.
    batches = batch_stats.progress_by_id(batch_ids) if batch_ids else {}
    scrub = Scrubber(secrets or ())
    mask_name = _name_masker(secrets)
    for row in rows:
        has_value = row.size is not None
        is_hidden = has_value and (secrets is None or row.name in hidden_steps)
        size = 0 if is_hidden else row.size  # The real size would tell the length of a secret.
        yield ShownStep(
            number=row.position,
            name=mask_name(row.name),
            kind=row.kind,
            state=row.state,
            atomic=row.atomic,
            key=mask_name(row.key) if row.kind == "receive" and row.key else "",
            value=MASK if is_hidden else _step_value(row, scrub, readable),
            size=size,
            too_large=bool(size) and row.value is None,  # The query leaves out a value above `MAX_LISTED_BYTES`.
            started_at=row.started_at,
            finished_at=row.finished_at,
            due_at=row.due_at if row.kind in {"sleep", "receive"} else None,
            children=batches.get(row.batch_id) if row.batch_id else None,
        )


def _step_value(row: stats.ListedStep, scrub: Scrubber, readable: Sequence[str]) -> Any:
    if row.value is None:
        return None
    return masked_value(row.value, scrub, readable, is_error=row.state == "failed")


def masked_value(stored: str, scrub: Scrubber, readable: Sequence[str], *, is_error: bool = False) -> Any:
    """
    Return the stored value of a step or a job as masked JSON, or the mask if it is malformed.

    A value that contains dates or the like is stored as JSON, a separator, and a list of their types. If the whole text is
    not JSON, that list is cut off, and the dates are shown as the strings that are stored.
    """
    without_types = stored.rpartition(RESULT_SEPARATOR)[0]
    for text in (stored, without_types):
        try:
            value = json.loads(text)
            shown = masked_by_key(without_details(value) if is_error else value, readable=readable)
            shown = scrubbed_value(mask_quoted_secrets(shown, secrets_in(value, readable=readable)), scrub)
            return scrubbed_value(shown, partial(without_quoted, readable=readable)) if is_error else shown
        except (*UNREADABLE, KeyError, AttributeError):  # Malformed details raise the last two.
            continue
    return MASK
