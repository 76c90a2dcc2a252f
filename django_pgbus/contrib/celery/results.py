"""
Read the state, progress and value of Celery tasks, from their jobs and the result backend together.

Neither is enough alone. The backend says PENDING for a task that runs or ignores its result, and keeps the old state of one
that runs again. A job knows nothing of `update_state()`, and the later tasks of a chain or chord have no job yet.

`state` is Celery's (PENDING, SUCCESS...), and `status` is ours (READY, RUNNING, SUCCESSFUL, FAILED). A job's row can also
have the status REPLACED: its task has called `replace()`, and another task will end its id.
"""

from __future__ import annotations

import contextvars
import logging
import math
import re
import threading
import time
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final, NamedTuple

from celery import states
from celery.backends.base import BaseKeyValueStoreBackend, DisabledBackend
from celery.backends.rpc import RPCBackend
from celery.result import AsyncResult, EagerResult, ResultSet
from django.db import Error as DatabaseError
from django.db import connections

from django_pgbus.conf import database, get_settings
from django_pgbus.contrib.celery import sql
from django_pgbus.contrib.celery.lookup import configured_app
from django_pgbus.operations.reporting.external import Followed, Reading
from django_pgbus.storage.postgres import is_connection_loss
from django_pgbus.storage.postgres.retrying import is_lock_timeout
from django_pgbus.storage.postgres.tenants import serves_tenant

logger: Final = logging.getLogger("django_pgbus")

MAX_TASKS: Final = 10_000  # in one canvas
PAUSE_SECONDS: Final = 10.0  # A backend that has failed is left alone for this long.
PATIENCE_SECONDS: Final = 60.0  # Once it has failed for this long, the jobs alone decide.
ANSWER_SECONDS: Final = 2.0  # A backend that is silent for this long has failed.
# The limits of the search for a canvas that names an unknown id, and the time for which a match is remembered.
SEARCHED_JOBS: Final = 1000
SEARCHED_BYTES: Final = 8192  # of one stored payload
SEARCH_SECONDS: Final = 10.0
_UUID: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_STATUS_OF_STATE: Final = {
    states.PENDING: "READY",
    states.RECEIVED: "READY",
    states.RETRY: "READY",
    states.SUCCESS: "SUCCESSFUL",
    states.FAILURE: "FAILED",
    states.REVOKED: "FAILED",
}
_STATE_OF_STATUS: Final = {
    "READY": states.PENDING,
    "RUNNING": states.STARTED,
    "SUCCESSFUL": states.SUCCESS,
    "FAILED": states.FAILURE,
}

_outages: dict[Any, tuple[float, float]] = {}  # the times of the first and the latest failure, by app and backend class
_unanswered: dict[Any, Future[None]] = {}  # the latest request that was abandoned, by app and backend class


class Source(NamedTuple):
    """Where results are stored. Equal sources are read together."""

    app: Any
    backend: Any = None  # only if it is not the app's, of which each thread has its own
    eager: tuple[Any, ...] = ()  # The results of tasks that ran in the caller. If there are any, no backend is asked.

    def read(self, ids: Collection[str]) -> dict[str, Reading]:
        """Return a reading for each id that has a job or a stored state."""
        # A worker stores the result before it ends the job. Reading the jobs first thus never misses an ended job's result.
        jobs = {row.task_id: row for row in sql.NEWEST_JOBS.rows(task_ids=sorted(ids))}
        states_and_values = self._read_backend(ids)
        if states_and_values is None:
            return {id: _without_backend(jobs.get(id)) for id in ids}
        readings = ((id, _reading(jobs.get(id), *states_and_values.get(id, (states.PENDING, None)))) for id in ids)
        return {id: reading for id, reading in readings if reading}

    def read_unsent(self, ids: Collection[str]) -> dict[str, Reading]:
        """
        Read ids that had no job and no stored state. Those that may still be sent, as part of a canvas, count as READY.

        The canvases of unfinished jobs are searched for them. A match is remembered for up to SEARCH_SECONDS.
        """
        awaited_ids = set(ids)
        if get_settings().CELERY_APP and self.app == configured_app():  # Another app may have another broker.
            matched_ids = _ids_found_in_period(time.monotonic() // SEARCH_SECONDS)
            if new_ids := sorted(awaited_ids - matched_ids):
                rows = sql.AWAITED_IDS.rows(task_ids=new_ids, limit=SEARCHED_JOBS, bytes=SEARCHED_BYTES)
                matched_ids.update([row.task_id for row in rows])
            awaited_ids &= matched_ids
        other_ids = set(ids) - awaited_ids  # One of them may have been sent, and have ended, since the first read.
        other_readings = self.read(other_ids) if other_ids else {}
        return dict.fromkeys(awaited_ids, Reading("READY", states.PENDING)) | other_readings

    def stored(self, id: str) -> tuple[str, Any] | None:
        """Return the backend's own state and value of one task, or None if the backend is unavailable."""
        states_and_values = self._read_backend([id]) or {}
        # `_read_backend()` hides a long outage behind an empty answer, which must not be taken for PENDING here.
        return None if (self.app, type(self.backend)) in _outages else states_and_values.get(id, (states.PENDING, None))

    def _read_backend(self, ids: Collection[str]) -> dict[str, tuple[str, Any]] | None:
        """Return the backend's states and values, or None if it is unavailable."""
        if self.eager:
            return {async_result.id: (async_result.state, async_result.result) for async_result in self.eager}
        key = (self.app, type(self.backend))
        now = time.monotonic()
        first_failure, latest_failure = _outages.get(key, (now, -math.inf))
        if now - latest_failure >= PAUSE_SECONDS:
            if (states_and_values := self._ask_backend(ids)) is not None:
                _outages.pop(key, None)
                return states_and_values
            _outages[key] = first_failure, time.monotonic()
        # After a long outage, answer as if the backend had stored nothing, so that the jobs alone decide.
        return None if now - first_failure < PATIENCE_SECONDS else {}

    def _ask_backend(self, ids: Collection[str]) -> dict[str, tuple[str, Any]] | None:
        try:
            rows = _fetch_in_time(self.backend or self.app.backend, list(ids))
            return {id: (state, value) for id, state, value in rows}
        except Exception as error:
            if isinstance(error, DatabaseError) and (is_connection_loss(error) or is_lock_timeout(error)):
                # The caller handles these errors, but replaces only pgbus's connection. The backend may use another
                # database, so close the other connections too.
                for connection in connections.all(initialized_only=True):
                    if connection.alias != database() and not connection.in_atomic_block:
                        connection.close()
                raise
            logger.exception("Could not read Celery's result backend; trying again in %d seconds.", PAUSE_SECONDS)
            return None


def follow(result_or_id: object) -> Followed | None:
    """Return the tasks of a Celery id, an `AsyncResult` or a `GroupResult`, or None for anything else. Run no query."""
    if isinstance(result_or_id, str) and get_settings().CELERY_APP:
        ids = (result_or_id,)
        # Celery gives each task of a canvas a UUID before it is sent.
        return Followed(Source(configured_app()), ids, ids, may_be_sent_later=bool(_UUID.fullmatch(result_or_id)))
    if not isinstance(result_or_id, AsyncResult | ResultSet):
        return None
    tasks = _tasks(result_or_id, with_parents=True)
    last_tasks = _tasks(result_or_id, with_parents=False)  # Their values are the result's value.
    eager = tuple(async_result for async_result in tasks.values() if isinstance(async_result, EagerResult))
    first_result = next(iter(last_tasks.values()), None)
    if eager or first_result is None:
        source = Source(app=None, eager=eager)
    elif first_result.backend == first_result.app.backend:
        source = Source(first_result.app)
    else:
        source = Source(first_result.app, first_result.backend)
    return Followed(source, tuple(tasks), tuple(last_tasks), is_group=isinstance(result_or_id, ResultSet))


def _tasks(result: Any, *, with_parents: bool) -> dict[str, Any]:
    """Return the results of the single tasks in a result, by id."""
    results_by_id = {}
    seen = set()
    pending = [result]
    while pending:
        if (async_result := pending.pop()) is None or id(async_result) in seen:
            continue
        seen.add(id(async_result))
        if with_parents:
            pending.append(async_result.parent)
        if isinstance(async_result, ResultSet):
            pending.extend(reversed(async_result.results or ()))
        else:
            results_by_id[str(async_result.id)] = async_result
    if len(results_by_id) > MAX_TASKS:
        raise ValueError(
            f"Expected a canvas of at most {MAX_TASKS} tasks, got {len(results_by_id)}. Pass its last task's id."
        )
    return results_by_id


@lru_cache(maxsize=1)
def _ids_found_in_period(period: float) -> set[str]:
    """Return one shared set for as long as `period` stays the same. The ids that a caller adds thus expire with it."""
    return set()


def _needs_own_connections(backend: Any) -> bool:
    """Return whether a backend's answer depends on this thread's database connections."""
    # django-celery-results has a backend for the database, with `TaskModel`, and one for Django's cache.
    if not hasattr(backend, "cache_backend"):
        return hasattr(backend, "TaskModel")
    # django-tenants makes the selected schema part of a cache key.
    return serves_tenant() or hasattr(backend.cache_backend, "cache_model_class")  # a DatabaseCache


def _fetch_in_time(backend: Any, ids: list[str]) -> list[tuple[str, str, Any]]:
    """Call `_fetch()`, and raise TimeoutError if the backend hangs. Other live updates may be waiting."""
    if _needs_own_connections(backend):  # Only another thread can be given up on, so this backend gets no time limit.
        return list(_fetch(backend, ids))
    key = (backend.app, type(backend))
    if key in _unanswered and not _unanswered[key].done():
        raise TimeoutError("The result backend has still not answered an earlier request.")
    rows: list[tuple[str, str, Any]] = []
    request: Future[None] = Future()

    def fetch() -> None:
        try:
            rows.extend(_fetch(backend, ids))
            request.set_result(None)
        except Exception as error:
            request.set_exception(error)
        finally:
            connections.close_all()

    # An executor would wait for a hanging thread when the process exits.
    threading.Thread(target=contextvars.copy_context().run, args=[fetch], name="pgbus-results", daemon=True).start()
    rows_before = 0
    while not wait([request], ANSWER_SECONDS).done:
        if rows_before == len(rows):  # A backend that is slow but still answers may go on.
            _unanswered[key] = request
            raise TimeoutError(f"The result backend has not answered for {ANSWER_SECONDS:g} seconds.")
        rows_before = len(rows)
    request.result()
    return rows


def _fetch(backend: Any, ids: list[str]) -> Iterator[tuple[str, str, Any]]:
    """Yield the id, state and value of the stored results, with one request if the backend allows that."""
    if isinstance(backend, DisabledBackend | RPCBackend):  # Reading an RPC result would take it from its sender.
        return
    # Celery's `get_many()` waits for results, and only some backends have it. So these branches read the storage.
    # Test: test_live.py::test_progress_and_value_come_from_the_backend
    if hasattr(backend, "TaskModel"):  # django-celery-results
        manager = backend.TaskModel.objects
        # A replica could still lack the result of a job that has ended.
        for row in manager.using(manager.connection_for_write().alias).filter(task_id__in=ids):
            yield row.task_id, row.status, _decoded_or_none(row.task_id, backend.decode_content, row, row.result)
        return
    if isinstance(backend, BaseKeyValueStoreBackend):
        with suppress(NotImplementedError):
            # Test: test_live.py::test_a_result_is_read_from_its_own_backend_which_may_fail
            keys = [backend.get_key_for_task(id) for id in ids]
            values = backend.mget(keys)
            if hasattr(values, "get"):  # Some backends return a mapping by key, and others a list.
                values = map(values.get, keys)
            for id, value in zip(ids, values, strict=True):
                if value and (meta := _decoded_or_none(id, backend.decode, value)):
                    yield id, meta["status"], meta["result"]
            return
    for id in ids:
        meta = backend.get_task_meta(id, cache=False)
        yield id, meta["status"], meta.get("result")


def _decoded_or_none(id: str, decode: Callable[..., Any], *args: Any) -> Any:
    """Return None for a value that this process cannot decode, so that it does not hide the other results."""
    try:
        return decode(*args)
    except Exception as error:
        _log_undecodable(id, repr(error))
        return None


@lru_cache(maxsize=1000)  # Each poll reads the value again.
def _log_undecodable(id: str, error: str) -> None:
    logger.error("Could not decode the result of the Celery task %r: %s", id, error)


def _without_backend(job: Any) -> Reading:
    """Return the reading of an id during a short outage of the backend. An id without a job is taken to be waiting."""
    if job is None:
        status = "READY"
    elif job.status in {"READY", "FAILED"}:
        status = job.status
    else:
        status = "RUNNING"  # A success has to wait for its value.
    return Reading(status, _STATE_OF_STATUS[status], job and job.job_id)


def _reading(job: Any, state: str, value: Any) -> Reading | None:
    """Combine an id's newest job, if it has one, with the backend's state and value. Return None if neither knows the id."""
    backend_status = _STATUS_OF_STATE.get(state, "RUNNING")  # A task that reports progress may name any state.
    if job is None and state == states.PENDING:
        return None
    # The job succeeds even if its task has stored another end itself, or has left its end to a replacement.
    if job is None or (job.status in {"SUCCESSFUL", "REPLACED"} and state in states.READY_STATES):
        status = backend_status
    else:
        status = "RUNNING" if job.status == "REPLACED" else job.status
    job_id = job.job_id if job and job.status != "REPLACED" else None

    if status != backend_status:  # The backend is behind the job or ahead of it, so its value is ignored.
        return Reading(status, _STATE_OF_STATUS[status], job_id)
    if status != "RUNNING":
        return Reading(status, state, job_id, value=value if state == states.SUCCESS else None)

    # The value of a running task is the `meta` of `update_state()`. Celery prescribes no keys, so try the usual ones.
    meta = value if isinstance(value, dict) else {}
    message = next((meta[key] for key in ("message", "description", "status") if isinstance(meta.get(key), str)), "")
    done = _number(meta, "current", "done")
    total = _number(meta, "total")
    percent = _number(meta, "percent")
    return Reading(status, state, job_id, done, total, percent, message, info=value)


def _number(meta: dict[Any, Any], *keys: str) -> int | None:
    for key in keys:
        value = meta.get(key)
        if isinstance(value, int | float) and 0 <= value < 2**63:
            return int(value)
    return None
