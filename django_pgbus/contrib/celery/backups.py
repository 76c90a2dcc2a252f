"""
Keep the call of an errback in a delayed job, its backup, so that another worker makes the call if this one is killed.

An errback is a task that Celery calls when another has failed. The worker postpones the backup while the errback runs, and
deletes it afterwards. Running the failed task again would also repeat the errback, but the task might then succeed and send
its links as well.

A backup's arguments are the errback's name and `packed`: [body in Base64, content type, encoding]. The body is
[args, kwargs] in the failed task's serializer. Each of the args is a pair of a kind and a value.
"""

from __future__ import annotations

import base64
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from functools import partial
from typing import Any, Final

from celery.app.task import Context
from celery.utils.serialization import get_pickled_exception
from django.db import Error, connections
from kombu import serialization
from kombu.exceptions import EncodeError
from kombu.utils.encoding import safe_repr, str_to_bytes

from django_pgbus.compat import TASK_MAX_PRIORITY
from django_pgbus.conf import get_settings
from django_pgbus.contrib.celery import BACKUPS, CALL_ERRBACK, payloads, sending, sql
from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.signals import report_error
from django_pgbus.storage.formats.document import Document, context_in
from django_pgbus.storage.jobs.constraints import Constraints
from django_pgbus.storage.jobs.outcomes import Enqueued, NewJob
from django_pgbus.tasks import create

MAX_ATTEMPTS: Final = 5  # A low MAX_ATTEMPTS in the settings is meant for native tasks.


def store(call: partial[Any], payload: str, queue: str, time_limit: float | None) -> int:
    """Create the backup of a call, and return its id. `payload` is that of the job whose end has led to the call."""
    errback: Any = call.func
    serializer = serialization.registry.type_to_name.get(payloads.envelope(payload)["content-type"], "json")
    args = [_pack_argument(argument, serializer) for argument in call.args]
    kwargs = _storable_values(call.keywords, serializer)
    content_type, encoding, body = serialization.dumps([args, kwargs], serializer)
    packed = [base64.b64encode(str_to_bytes(body)).decode(), content_type, encoding]

    middleware_context = context_in(payload)
    document = Document(
        options={"sensitive": ["packed"], "timeout": time_limit, "max_attempts": MAX_ATTEMPTS},
        context=json.dumps(middleware_context) if middleware_context else "",
    )
    job = NewJob(
        task=CALL_ERRBACK,
        payload=document.around(json.dumps({"args": [errback.name, packed], "kwargs": {}})),
        queue=queue,
        priority=TASK_MAX_PRIORITY,
        due=_delay(),
        constraints=Constraints(requires=frozenset({BACKUPS})),  # Only a worker that knows backups may run it.
    )
    # A backup is not the project's own job, so it joins no batch and sends no signal.
    [outcome] = create.create([job], create.PLACEHOLDER)
    assert isinstance(outcome, Enqueued)
    return outcome.id


def load(name: str, packed: list[str]) -> partial[Any]:
    """Return the call that a backup stands for. Raise kombu's ContentDisallowed unless the app accepts its serializer."""
    app = celery_app()
    body, content_type, encoding = packed
    accept = serialization.prepare_accept_content(app.conf.accept_content)
    args, kwargs = serialization.loads(base64.b64decode(body), content_type, encoding, accept=accept)
    return partial(app.tasks[name], *(_unpack_argument(kind, value) for kind, value in args), **kwargs)


@contextmanager
def kept_delayed(ids: list[int]) -> Iterator[None]:
    """Keep backups from becoming due during the block."""
    is_over = threading.Event()

    def postpone() -> None:
        while not is_over.wait(_delay().total_seconds() / 4):
            with suppress(Error):  # The heartbeat reports an outage.
                sql.POSTPONE_BACKUPS.execute(ids=ids, delay=_delay())
            connections.close_all()

    try:
        if ids:
            threading.Thread(target=postpone, name="pgbus-errbacks", daemon=True).start()
        yield
    finally:
        is_over.set()


def delete(id: int) -> None:
    """Delete the backup of a call that has ended. If that fails, the errback runs again."""
    try:
        sending.close_broken_connections()
        sql.DELETE_BACKUP.execute(id=id)
    except Error as error:
        report_error("end of an errback", error)


def _delay() -> timedelta:
    return timedelta(seconds=get_settings().VISIBILITY_TIMEOUT)


def _pack_argument(value: Any, serializer: str) -> tuple[str, Any]:
    """
    Return the kind of an errback's argument, and a form of it that the serializer accepts.

    Celery passes the failed task's `Context`, its exception and its traceback. A `Context` can be rebuilt from its public
    attributes. Test: test_errbacks.py::test_an_errback_finishes_once
    """
    if isinstance(value, Context):
        attributes = {name: attribute for name, attribute in vars(value).items() if not name.startswith("_")}
        return "request", _storable_values(attributes, serializer)
    if isinstance(value, BaseException):
        error = celery_app().backend.prepare_exception(value, serializer)
        return "error", _storable_values(error, serializer) if isinstance(error, dict) else error
    return "value", _storable(value, serializer)


def _unpack_argument(kind: str, value: Any) -> Any:
    if kind == "error":
        return get_pickled_exception(celery_app().backend.exception_to_python(value))
    return Context(value) if kind == "request" else value


def _storable_values(values: dict[str, Any], serializer: str) -> dict[str, Any]:
    return {name: _storable(value, serializer) for name, value in values.items()}


def _storable(value: Any, serializer: str) -> Any:
    try:
        serialization.dumps(value, serializer)
    except EncodeError:
        return safe_repr(value)
    return value
