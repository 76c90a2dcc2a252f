"""
Build the job of a chain's next link from the result of the current one.

This runs in the job's own thread, because it may import a task and call its key functions. The completer only inserts
the job (`lifecycle/chaining.py`).
"""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from django_pgbus.exceptions import InvalidKey, InvalidPayload
from django_pgbus.queues.message import Delivery
from django_pgbus.tasks import constraints, job_options, middleware, payload, tracing
from django_pgbus.tasks.chaining import links
from django_pgbus.tasks.lookup import find_task
from django_pgbus.tasks.outcomes import NewJob


def next_job(delivery: Delivery, result: str) -> NewJob | None:
    """
    Return the job that follows a link whose encoded return value is `result`, or None after the last link.

    Raises InvalidPayload if that job cannot be built.
    """
    chain = links.chain_in(delivery.payload)
    if chain is None or not chain.remaining:
        return None
    link, rest = chain.remaining[0], chain._replace(remaining=chain.remaining[1:])
    try:
        arguments, bound = _call(link, result)
    except (InvalidPayload, InvalidKey, ImportError) as error:
        # `from None`: the cause and its frames hold the next link's arguments, which this job's masking does not cover.
        message = f"The next link of the chain, {link.task}, cannot be enqueued: {error}"
        raise InvalidPayload(message, path="result") from None
    options = {name: value for name, value in job_options.options_in(link.payload)._asdict().items() if value}
    text = job_options.carried(links.carried(arguments.text, rest), options)
    if context := middleware.context_in(delivery.payload):
        text = middleware.carried(text, json.dumps(context, separators=(",", ":")))
    id = rest.ids[rest.position]
    return NewJob(
        task=link.task,
        payload=tracing.carried(text, _trace_headers(delivery, link, id)),
        queue=link.queue,
        priority=link.priority,
        backend=link.backend,
        due=_due(link),
        constraints=bound,
        batch=delivery.batch,
        id=id,
    )


def _call(link: links.Link, result: str) -> tuple[payload.Payload, constraints.Constraints]:
    args, kwargs = payload.decode(link.payload)
    arguments = payload.prepare([payload.decode_result(result), *args] if link.takes_result else args, kwargs)
    return arguments, _limits(link, arguments) if link.limited else constraints.NO_CONSTRAINTS


def _limits(link: links.Link, arguments: payload.Payload) -> constraints.Constraints:
    """Return the link's limits. Options that could reject the job, added since the chain was enqueued, are ignored."""
    try:
        task = find_task(link.task)
    except (Exception, SystemExit) as error:  # Importing runs the project's code, which may raise anything.
        raise ImportError(f"It has a limit, and importing it to compute the key raised {error!r}.") from None
    bound = constraints.bind(task, arguments.args, arguments.kwargs)
    return replace(bound, unique=None, limit=bound.limit and replace(bound.limit, on_conflict="block"))


def _due(link: links.Link) -> datetime | timedelta | None:
    if link.due_at is not None:
        return datetime.fromtimestamp(link.due_at, UTC)
    return None if link.due_in is None else timedelta(seconds=link.due_in)


def _trace_headers(delivery: Delivery, link: links.Link, id: int) -> dict[str, str]:
    """Return the headers that the tracing hooks write for the next link, or else those of the current one."""
    trace = tracing.Sending(operation="create", destination=link.queue, task=link.task)
    with tracing.sending(trace):
        trace.id = str(id)
    return trace.headers or tracing.headers_in(delivery.payload)
