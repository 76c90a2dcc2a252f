"""
`each()`: work through a queryset in chunks, each of which is an ordinary step.

The step `name` stores the highest primary key and the number of rows. The steps `name:1`, `name:2` and so on store the
same for their chunk. No stored value depends on `size`, or on rows that are still there.

A stored key is a list with one item per column, because a primary key can be composite.
"""

from __future__ import annotations

import inspect
import math
from collections.abc import Awaitable, Callable, Iterator, Sequence
from types import SimpleNamespace
from typing import Any, Final, TypedDict, TypeVar

from django.db.models import F, Model, QuerySet
from django.utils.encoding import is_protected_type

from django_pgbus.exceptions import WorkflowError
from django_pgbus.runtime.progress.reporting import report_progress
from django_pgbus.workflows.run import WorkflowRun, current_run, require_name
from django_pgbus.workflows.steps import astep, refusing_uncovered_writes, step

M = TypeVar("M", bound=Model)

MAX_NAME_LENGTH: Final = 240  # leaves room for the chunk's number
MAX_SIZE: Final = 1_000_000


def each(
    name: str, queryset: QuerySet[M], func: Callable[[list[M]], object], /, *, size: int = 1000, atomic: bool = False
) -> int:
    """
    Call `func` with lists of up to `size` rows, in the order of their primary keys, and return the number of rows.

    Each chunk is a step, so the job continues after its last finished chunk. With `atomic=True`, what `func` writes to
    the pgbus database happens exactly once, but its writes to a second database can repeat. `func` may change or delete
    its rows. The loop reports the job's progress, and ends at the highest key that matched when it began.

    Raises WorkflowError for a slice or another ordering, or if the chunks would exceed `MAX_WORKFLOW_STEPS`.
    """
    _require_arguments(name, queryset, func, size, atomic=atomic)
    if inspect.iscoroutinefunction(func):
        raise WorkflowError(f"each({name!r}) got an async function. Use `await workflows.aeach()` in an async task.")
    loop = _Loop(current_run("each"), name, queryset, func, size, atomic=atomic)
    for step_name, work in loop.steps():
        loop.advance(step(step_name, work, atomic=atomic))
    return loop.rows_done


async def aeach(
    name: str, queryset: QuerySet[M], func: Callable[[list[M]], object], /, *, size: int = 1000, atomic: bool = False
) -> int:
    """See each(). As in astep(), `func` may be sync or async, but must be sync with `atomic=True`."""
    _require_arguments(name, queryset, func, size, atomic=atomic)
    if atomic and inspect.iscoroutinefunction(func):
        raise WorkflowError(f"aeach({name!r}, atomic=True) needs a sync function, got an async one.")
    loop = _Loop(current_run("aeach"), name, queryset, func, size, atomic=atomic)
    for step_name, work in loop.steps():
        loop.advance(await astep(step_name, work, atomic=atomic))
    return loop.rows_done


class _Span(TypedDict):
    """The stored value of a step: the highest key of some rows, or None if the queryset was empty, and their number."""

    last: list[Any] | None
    rows: int


class _Loop:
    """The position of one loop. Only the values of steps move it, so a replay arrives at the same position."""

    def __init__(
        self, run: WorkflowRun, name: str, queryset: QuerySet[Any], func: Callable[..., Any], size: int, *, atomic: bool
    ) -> None:
        self.run = run
        self.name = name
        self.func = func
        self.size = size
        self.atomic = atomic
        self.fields = queryset.model._meta.pk_fields
        self.columns = [field.attname for field in self.fields]
        # Read from the database for writes, because the loop would never return to a row that a replica lacked.
        self.queryset = queryset.using(queryset.select_for_update().db).order_by(*self.columns)
        self.last_key: list[Any] | None = None
        self.end_key: list[Any] | None = None  # the highest key when the loop began
        self.rows_done = 0
        self.total_rows = 0
        self.has_checked_limit = False

    def steps(self) -> Iterator[tuple[str, Callable[[], Any]]]:
        """Yield the name and function of each step. The caller passes the step's value to `advance()`."""
        yield self.name, self._measure
        number = 0
        while self.last_key != self.end_key:
            number += 1
            yield f"{self.name}:{number}", self._run_chunk

    def advance(self, span: _Span) -> None:
        """Move past a finished step, and report the progress."""
        if self.end_key is None:  # This is the first step, which measures the queryset.
            self.end_key = span["last"]
            self.total_rows = span["rows"]
        else:
            self.last_key = span["last"]
            self.rows_done += span["rows"]
        # Rows may have been added or deleted since they were counted.
        total = self.rows_done if self.last_key == self.end_key else max(self.rows_done, self.total_rows)
        report_progress(self.rows_done, total, self.name)

    def _measure(self) -> _Span:
        with self.run.halt_on_database_error(only_outages=True):
            key = self.queryset.values_list(*self.columns).last()
            if key is None:
                return _Span(last=None, rows=0)
            return _Span(last=self._to_stored_key(key), rows=self.queryset.count())

    def _run_chunk(self) -> _Span | Awaitable[_Span]:
        assert self.end_key is not None
        rest = self.queryset.filter(pk__lte=self._from_stored_key(self.end_key))
        if self.last_key is not None:
            rest = rest.filter(pk__gt=self._from_stored_key(self.last_key))
        with self.run.halt_on_database_error(only_outages=True):
            self._require_enough_steps(rest)
            fetched_rows = list(rest[: self.size])
        rows = list({row.pk: row for row in fetched_rows}.values())  # A join can repeat a row.
        # `func` may change the list, and delete() clears a row's key, so read both first.
        span = _Span(last=self.end_key, rows=len(rows))
        if len(fetched_rows) == self.size:  # A shorter chunk is the last, and reaches to the end.
            span["last"] = self._to_stored_key([getattr(rows[-1], column) for column in self.columns])
        if not rows:
            return span
        if self.atomic:
            # The step's transaction covers only the pgbus database. If the rows are in another, a write there raises.
            with refusing_uncovered_writes(self.name, rest.db):
                result = self.func(rows)
        else:
            result = self.func(rows)
        return _span_after(result, span) if inspect.isawaitable(result) else span

    def _require_enough_steps(self, rest: QuerySet[Any]) -> None:
        """
        Raise WorkflowError if the remaining rows need more steps than the job has left.

        Counting is slow, so it is done in two cases only. One is a run's first chunk, if the stored total looks too large:
        a deploy may have lowered `size`. The other is the job's last allowed step: rows may have been added.
        """
        steps = self.run.steps_left + 1  # including the running one
        may_exceed = steps == 1 or (not self.has_checked_limit and self.total_rows - self.rows_done > steps * self.size)
        self.has_checked_limit = True
        if may_exceed and (rows := rest.count()) > steps * self.size:
            raise WorkflowError(
                f"each({self.name!r}) needs {math.ceil(rows / self.size):,} steps for {rows:,} rows, but "
                f"PGBUS['MAX_WORKFLOW_STEPS'] leaves this job {steps:,}. Pass size={math.ceil(rows / steps)} or more, "
                "raise that setting, or split the rows among several jobs."
            )

    def _to_stored_key(self, key: Sequence[Any]) -> list[Any]:
        """Convert a key as Django's serializers do, which also covers binary and custom fields."""
        return [_serialized(field, value) for field, value in zip(self.fields, key, strict=True)]

    def _from_stored_key(self, stored: list[Any]) -> Any:
        values = tuple(field.to_python(value) for field, value in zip(self.fields, stored, strict=True))
        return values if len(values) > 1 else values[0]


def _serialized(field: Any, value: Any) -> Any:
    while field.is_relation:
        field = field.target_field
    # value_to_string() expects a model instance, so a namespace stands in for one.
    return value if is_protected_type(value) else field.value_to_string(SimpleNamespace(**{field.attname: value}))


async def _span_after(work: Awaitable[object], span: _Span) -> _Span:
    await work
    return span


def _has_other_ordering(queryset: QuerySet[Any]) -> bool:
    """Return whether the queryset asks for an order other than that of its ascending primary key."""
    query = queryset.query
    if query.extra_order_by:
        return True
    meta = queryset.model._meta
    # The key is unique, so terms after its last field change nothing.
    for term, field in zip(query.order_by, meta.pk_fields, strict=False):
        names = _ordering_names(field)
        if not any(term in (name, F(name), F(name).asc()) for name in names):
            return True
    return False


def _ordering_names(field: Any) -> list[str]:
    """Return the names by which order_by() can refer to a field of the primary key."""
    names = ["pk", field.attname]
    # The plain name of a relation selects the related model's default ordering, if that has one.
    if not (field.is_relation and field.related_model._meta.ordering):
        names.append(field.name)
    # With multi-table inheritance, the keys of the parent models have the same value.
    while field.is_relation and field.remote_field.parent_link:
        field = field.target_field
        names.append(field.attname)
    return names


def _require_arguments(name: str, queryset: object, func: object, size: object, *, atomic: bool) -> None:
    require_name(name, "A loop's name", MAX_NAME_LENGTH)
    if not isinstance(queryset, QuerySet):
        raise TypeError(f"each({name!r}) needs a queryset, such as Post.objects.all(), got {type(queryset).__name__}.")
    if not callable(func):
        raise TypeError(f"each({name!r}) needs a function that takes a list of rows, got {type(func).__name__}.")
    if not isinstance(size, int) or isinstance(size, bool):
        raise TypeError(f"size must be an integer, got {type(size).__name__}.")
    if not 1 <= size <= MAX_SIZE:
        raise ValueError(f"size must be between 1 and {MAX_SIZE:,}, got {size:,}.")
    query = queryset.query
    has_window = any(
        getattr(expression, "contains_over_clause", False) for expression in (query.where, *query.annotations.values())
    )
    subquery = "Select the rows with filter(pk__in=...) instead."
    for applies, what, remedy in (
        (query.is_sliced, "a slice", "Limit the rows with filter() instead."),
        (query.combinator, f"{query.combinator}()", subquery),
        (query.distinct_fields, "distinct() on fields", subquery),
        (has_window, "a window function", subquery),
        (_has_other_ordering(queryset), "another ordering", "Clear it by calling order_by() without arguments."),
        (not query.standard_ordering, "reverse()", "Remove that call."),
        (not query.default_cols, "values() or values_list()", "Use only() to load fewer columns."),
        (query.select_for_update and not atomic, "select_for_update() outside a transaction", "Pass atomic=True."),
    ):
        if applies:
            raise WorkflowError(
                f"each({name!r}) reads model instances in chunks, ordered by primary key, but the queryset uses {what}. "
                f"{remedy}"
            )
