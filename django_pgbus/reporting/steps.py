"""
Read a job's workflow steps with their secrets masked, for the admin, the command line and the MCP tools.

A job's secrets are its sensitive arguments and the values of the steps that `sensitive` lists as "step:NAME". They are
removed from every name, key and value. If the secrets cannot be determined, all names, keys and values are hidden.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final

from django_pgbus.batches import stats as batch_stats
from django_pgbus.batches.stats import BatchStats
from django_pgbus.limits.secret_keys import key_masker
from django_pgbus.reporting.masking import UNREADABLE, Code, masked_payload
from django_pgbus.tasks.masking import MASK, value_without
from django_pgbus.tasks.payload import RESULT_SEPARATOR, decode_result
from django_pgbus.tasks.policy import SensitiveSteps
from django_pgbus.tasks.scrubbing import Scrubber
from django_pgbus.workflows import stats
from django_pgbus.workflows.links import hides_result

PAGE_SIZE: Final = 50
# A page leaves out larger values instead of cutting them, because a secret that is cut in two might not be recognized.
MAX_LISTED_BYTES: Final = 2_000
MAX_SECRET_BYTES: Final = 256 * 1024  # the most bytes of sensitive step values that are searched for in other values
EVERY_STEP: Final = SensitiveSteps.of(["step:*"])


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownStep:
    """
    One step, masked. `number` counts from 1 in the order in which the steps first started.

    value: a JSON value. It is meaningful only if `size` is not None and `too_large` is false.
    size: the bytes of the stored value, or None if there is none. A hidden value has size 0. A gather
        shows none, because each child's page masks that child's result.
    due_at: the end of a sleep, or the timeout of a receive.
    children: the progress of a gather's batch, unless the batch has been deleted.
    """

    number: int
    name: str
    kind: str
    state: str
    atomic: bool
    key: str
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
    A page of a job's steps, and the step that the job is suspended in, which may be on another page.

    `secrets` are the values of the sensitive steps, which callers remove from the job's result. It is None if they are
    too large to search for, and callers then hide the result.
    """

    total: int = 0
    steps: Sequence[ShownStep] = ()
    waiting: ShownStep | None = None
    secrets: Sequence[Any] | None = field(default=(), repr=False)

    def masked_result(self, stored: str | None) -> str | None:
        """Return the job's stored result (JSON) without the values of its sensitive steps."""
        if stored is None or self.secrets == ():
            return stored
        return json.dumps(MASK if self.secrets is None else _masked_value(stored, Scrubber(self.secrets)))


def read_steps(id: int, code: Code, payload: str, *, start: int | None = None) -> JobSteps:
    """
    Return `PAGE_SIZE` steps from number `start`, with the value of that step at any size. By default, return the last ones.

    This takes one query for a job without steps, and at most three otherwise.
    """
    rows = stats.page(id, start=start, limit=PAGE_SIZE, max_bytes=MAX_LISTED_BYTES)
    if not rows:
        return JobSteps()
    hidden = SensitiveSteps.of(code.sensitive)
    of_steps = _secrets(id, hidden) if hidden else ()
    arguments = masked_payload(code, payload)
    secrets: list[Any] | None = None
    if of_steps is not None and (arguments is not None or code.plain):
        secrets = [*(arguments.secrets if arguments else ()), *of_steps]
    batches = {row.batch_id for row in rows if row.batch_id is not None}
    children = batch_stats.progress_by_id(batches) if batches else {}
    # If the next link of a chain declares the job's result sensitive, any step may hold that result.
    masker = _StepMasker(secrets, EVERY_STEP if hides_result(payload) else hidden)
    shown = [(row, masker.shown(row, children.get(row.batch_id or 0))) for row in rows]
    return JobSteps(
        total=rows[0].total,
        steps=[step for row, step in shown if row.listed],
        waiting=next((step for row, step in shown if row.awaited), None),
        secrets=of_steps,
    )


def _secrets(id: int, hidden: SensitiveSteps) -> tuple[Any, ...] | None:
    stored = stats.values(id, names=hidden.names, prefixes=hidden.prefixes, max_bytes=MAX_SECRET_BYTES)
    return None if stored is None else tuple(map(decode_result, stored))


class _StepMasker:
    """Masks the steps of one job. `secrets` is None if they are unknown."""

    def __init__(self, secrets: list[Any] | None, hidden: SensitiveSteps) -> None:
        self._secrets, self._hidden, self._scrub = secrets, hidden, Scrubber(secrets or ())
        self._mask_key = key_masker(secrets or ())

    def shown(self, row: stats.ListedStep, children: BatchStats | None) -> ShownStep:
        value, size = None, row.size
        if size is not None and (self._secrets is None or row.name in self._hidden):
            value, size = MASK, 0
        elif row.value is not None:
            value = _masked_value(row.value, self._scrub)
        return ShownStep(
            number=row.position,
            name=self._text(row.name),
            kind=row.kind,
            state=row.state,
            atomic=row.atomic,
            key=self._text(row.key) if row.kind == "receive" and row.key else "",
            value=value,
            size=size,
            too_large=bool(size) and row.value is None,
            started_at=row.started_at,
            finished_at=row.finished_at,
            due_at=row.due_at if row.kind in {"sleep", "receive"} else None,
            children=children,
        )

    def _text(self, text: str) -> str:
        return MASK if self._secrets is None else self._mask_key(text)


def _masked_value(stored: str, scrub: Scrubber) -> Any:
    """Return a stored value as masked JSON. Typed values such as dates stay the strings that they are stored as."""
    for text in (stored, stored.rpartition(RESULT_SEPARATOR)[0]):
        try:
            return value_without(json.loads(text), scrub)
        except UNREADABLE:
            continue
    return MASK
