"""
`gather()`: run child jobs in parallel and wait for their results.

The first run stores the children, their batch and the step in one transaction, and suspends. The transaction that
finishes the batch posts a message that wakes the parent, which then reads the children's states and stores their results.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NoReturn

from django_pgbus.batches import counts, finish
from django_pgbus.batches.batch import Batch
from django_pgbus.conf import get_settings
from django_pgbus.exceptions import ChildFailed, FailedChild, InvalidPayload, WorkflowError
from django_pgbus.jobs import constraints, create
from django_pgbus.postgres import retrying
from django_pgbus.tasks import rules
from django_pgbus.tasks.execution.failures import path_of
from django_pgbus.tasks.execution.runnable import scrubber_of
from django_pgbus.tasks.masking import receiving_secrets
from django_pgbus.tasks.payload import decode_result
from django_pgbus.workflows import children, mailbox
from django_pgbus.workflows.calls import Call, CallLike, checked_call, count_for_schedule
from django_pgbus.workflows.chains import Chain
from django_pgbus.workflows.children import PENDING, SUCCEEDED
from django_pgbus.workflows.run import WorkflowRun, current_run, decode, in_thread
from django_pgbus.workflows.store import DONE, FAILED, WAITING, Checkpoint

MAX_CHILDREN: Final = 10_000
# A worker of an older release finishes a batch without waking the parent, so the parent also checks at this interval.
RECHECK_SECONDS: Final = 3600.0
# A redriven child has left its batch and cannot wake the parent, which polls for it instead.
REDRIVEN_POLL_SECONDS: Final = 10.0
MAX_FAILURES_IN_MESSAGE: Final = 5
# The attributes in which two copies of a task from using() can differ.
USING_OPTIONS: Final = (
    "priority",
    "queue_name",
    "run_after",
    "backend",
    "max_attempts",
    "timeout",
    "expires",
    "overridden",
)


def gather(name: str, calls: Iterable[CallLike]) -> list[Any]:
    """
    Run each call as a child job, wait until all have ended, and return their results in the order of `calls`.

    A call is `task`, `(task, args)` or `(task, args, kwargs)`. Only the first run reads `calls`: a replay waits for the
    children that were enqueued then. There may be 10,000 calls, and the list of results may take MAX_PAYLOAD_BYTES.

    Raises ChildFailed if a child did not succeed. If a uniqueness key or a limit rejects a child, none is enqueued, and
    JobNotUnique or ConcurrencyLimitExceeded is raised whatever the task's `on_conflict` option is.
    """
    run = current_run("gather")
    step = run.begin(name, "gather")
    if step is None:
        if checked := _checked_calls(run, name, calls):
            run.suspend(RECHECK_SECONDS, children.wake_key(retrying(lambda: _enqueue(run, name, checked))), step=name)
        step = run.write(name, value="[]")
    elif step.state == WAITING or (step.state == FAILED and _may_change(run, step)):
        step = _collect(run, step)
    if step.state == FAILED:
        _raise_failure(step)
    results: list[Any] = decode(step)
    return results


async def agather(name: str, calls: Iterable[CallLike]) -> list[Any]:
    """Asynchronous version of `gather()`. `calls` is read in a thread, so a generator may use the ORM."""
    return await in_thread(gather, name, calls)


def _checked_calls(run: WorkflowRun, name: str, calls: Any) -> list[Call]:
    if not isinstance(calls, Iterable) or isinstance(calls, (str, bytes, Mapping, set, frozenset)):
        raise TypeError(
            f"gather({name!r}) expects a list of calls, as in [(resize, [url]) for url in urls], got "
            f"{type(calls).__name__}."
        )
    given = list(islice(calls, MAX_CHILDREN + 1))
    if len(given) > MAX_CHILDREN:
        raise WorkflowError(
            f"gather({name!r}) got more than the {MAX_CHILDREN:,} calls that it allows. Give each child several items, "
            "or call gather() several times."
        )
    for index, one in enumerate(given):
        if isinstance(one[0] if isinstance(one, (tuple, list)) and one else one, Chain):
            raise WorkflowError(
                f"gather({name!r}): calls[{index}] is a chain, which cannot be a child. Pass a task that runs the chain's "
                "functions as its steps."
            )
    checked = [checked_call(one, f"calls[{index}]") for index, one in enumerate(given)]
    if (held := constraints.readable(run.delivery.constraints).exclusive) and held.is_held_from_enqueue:
        for index, call in enumerate(checked):
            key = rules.bind(call.task, call.payload.args, call.payload.kwargs).exclusive
            if key is not None and key.key == held.key:
                raise WorkflowError(
                    f"gather({name!r}): calls[{index}] needs the uniqueness key that its parent holds while it waits, so "
                    f"it could never run. Use a different key for {call.path}."
                )
    return checked


def _enqueue(run: WorkflowRun, name: str, calls: Sequence[Call]) -> int:
    """Store the children, their batch and the step in one transaction, and return the batch's id."""
    by_task: dict[tuple[Any, ...], list[int]] = {}  # Jobs with the same task and options share their statements.
    scrub = scrubber_of(run.delivery)
    for index, call in enumerate(calls):
        sensitive = receiving_secrets(call.task, call.payload.args, call.payload.kwargs, scrub) if scrub else ()
        options = (getattr(call.task, option, None) for option in USING_OPTIONS)
        by_task.setdefault((sensitive, call.path, *options), []).append(index)
    ids = [0] * len(calls)
    # Above READ COMMITTED, a heartbeat during this transaction would make the last lock fail.
    with finish.read_committed():
        run.fence()
        # The description omits the step's name, which may contain a sensitive argument.
        with Batch(f"Children of job {run.delivery.id}") as batch:
            assert batch.id is not None
            for (sensitive, *_), indexes in by_task.items():
                first = calls[indexes[0]]
                first.backend.validate_task(first.task)
                payloads = [calls[index].payload for index in indexes]
                stored = first.backend._create_jobs(first.task, payloads, create.CHILD, sensitive=sensitive)
                for index, result in zip(indexes, stored, strict=True):
                    if isinstance(result, Exception):
                        raise result
                    ids[index] = int(result.id)
        count_for_schedule(ids)
        if children.lock_parent(run.delivery.id):
            run.delivery.discard = True
        run.check()
        run.write(name, state=WAITING, value=json.dumps({"children": ids}), batch_id=batch.id)
    return batch.id


def _collect(run: WorkflowRun, step: Checkpoint) -> Checkpoint:
    """Store the step's outcome and return its row, or suspend if a child has not ended."""
    assert step.batch_id is not None
    key = children.wake_key(step.batch_id)
    if any(batch.finished_at is None for batch in counts.totals([step.batch_id])):
        run.suspend(RECHECK_SECONDS, key, step=step.name)
    mailbox.clear(key)
    stored = decode(step)
    ids: list[int] = stored["children"]
    # Other members of the batch that had failed are looked up by id too, since a redrive takes them out of the batch.
    states = children.states([*ids, *(one[1] for one in stored.get("failures", ()))], step.batch_id)
    if any(one.state == PENDING for one in states.values()):
        if step.state != WAITING:
            run.write(step.name, state=WAITING, value=step.value)
        run.suspend(REDRIVEN_POLL_SECONDS, step=step.name)
    results = _encoded_results(run, step.name, ids, size=sum(states[id].size for id in ids))
    index_of = {id: index for index, id in enumerate(ids)}
    failures = [
        (index_of.get(one.id), one.id, one.task, one.state, one.error)
        for one in sorted(states.values(), key=lambda one: index_of.get(one.id, len(ids)))
        if one.state != SUCCEEDED
    ]
    if not failures:
        return run.write(step.name, state=DONE, value=results)
    value = json.dumps({"children": ids, "failures": failures, "results": results})
    return run.write(step.name, state=FAILED, value=value)


def _encoded_results(run: WorkflowRun, name: str, ids: Sequence[int], *, size: int) -> str:
    # Check the size first, because the results could add up to gigabytes.
    if size > (limit := get_settings().MAX_PAYLOAD_BYTES):
        raise WorkflowError(
            f"The results of gather({name!r}) take {size:,} bytes, and PGBUS['MAX_PAYLOAD_BYTES'] allows {limit:,}. "
            "Let the children store their data and return its key."
        )
    results = children.results(ids)
    try:
        return run.encode(name, [decode_result(results.get(id)) for id in ids])
    except InvalidPayload as error:
        raise WorkflowError(f"The results of gather({name!r}) cannot be stored. {error}") from None


def _may_change(run: WorkflowRun, step: Checkpoint) -> bool:
    """
    Return whether the job ended at this failed step, with whichever exception, and has been redriven since.

    Only then may the step get a new outcome. If the workflow went on, or stored a step such as a refund before it raised
    the error again, a replay must take the same path.
    """
    assert step.finished_at is not None
    if any(other.started_at > step.finished_at for other in list(run.steps.values())):
        return False
    errors = json.loads(run.delivery.errors or "[]")
    if errors and run.delivery.attempts <= 1:  # A redrive keeps the errors and resets the attempts.
        return True
    last = errors[-1] if errors else {}
    path = path_of(ChildFailed())
    if last.get("exception") == "builtins.ExceptionGroup":  # from an asyncio.TaskGroup
        return path in last.get("traceback", "")
    return bool(last.get("exception") == path)


def _raise_failure(step: Checkpoint) -> NoReturn:
    stored = decode(step)
    failures = [FailedChild(index, str(id), *rest) for index, id, *rest in stored["failures"]]
    # The message omits the children's error messages, which may contain their sensitive arguments.
    listed = [
        f"job {one.id} ({', '.join(filter(None, (one.task, one.state, one.error)))})"
        for one in failures[:MAX_FAILURES_IN_MESSAGE]
    ]
    if len(failures) > len(listed):
        listed.append(f"and {len(failures) - len(listed):,} more")
    advice = " To continue, redrive the children and then this job." if all(f.state == "dead" for f in failures) else ""
    raise ChildFailed(
        f"Not every child of gather({step.name!r}) succeeded: {', '.join(listed)}.{advice}",
        results=decode_result(stored["results"]),
        failures=failures,
    )
