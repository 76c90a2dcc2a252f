"""
Load a task or handler by its path, and wrap it in the interface that the executor uses to run jobs.

A `Runnable` supplies what differs between the kinds of job. Tasks are implemented here. For each other kind, a feature
lists a function that turns a path into a `Runnable` in the `LOADERS` of its `running` module.

A `Runnable` is loaded once per process, and shared by all jobs and threads. What belongs to one run, such as the arguments,
is in an `Invocation`, which the methods receive.
"""

from __future__ import annotations

import contextlib
import copy
import inspect
import logging
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from enum import Enum, auto
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

from django.core.signals import setting_changed
from django.dispatch import Signal
from django.utils import timezone

from django_pgbus import features
from django_pgbus.compat import (
    AnyTask,
    AnyTaskResult,
    TaskContext,
    TaskError,
    TaskResultStatus,
    task_finished,
    task_started,
)
from django_pgbus.conf import get_settings
from django_pgbus.exceptions import InvalidPayload, InvalidPayloadType
from django_pgbus.signals import asend_to_each, send_to_each
from django_pgbus.storage.formats import payload
from django_pgbus.storage.formats.document import PLAIN_PREFIX, JobOptions, options_in
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.postgres.values import first_unstorable, server_encoding
from django_pgbus.storage.queues.message import Delivery, current_job, handler_job
from django_pgbus.storage.releases import call_shapes
from django_pgbus.storage.releases.known import has_own_release
from django_pgbus.storage.releases.needs import Need
from django_pgbus.tasks import late_binding, on_failure, results
from django_pgbus.tasks.calls import arguments_error
from django_pgbus.tasks.job_credentials import JobCredentials
from django_pgbus.tasks.listeners import has_effect, only_django_listens, receivers_without_effect
from django_pgbus.tasks.lookup import find_task
from django_pgbus.tasks.masking import MASK, secrets_of, without
from django_pgbus.tasks.policy import Policy, SensitiveSteps, policy_of, sensitive_of
from django_pgbus.tasks.quoted_credentials import without_quoted
from django_pgbus.tasks.rules import Rule, rules_of
from django_pgbus.tasks.scrubbing import Scrubber
from django_pgbus.tasks.task import as_stored, with_options

if TYPE_CHECKING:
    from django_pgbus.tasks.middleware import Middleware


class Fate(Enum):
    """What will become of a run's outcome when the worker stores it. Only an outcome that is stored is reported."""

    STORED = auto()
    DISCARDED = auto()  # The job was cancelled, and is archived as such.
    SUPERSEDED = auto()  # The run has lost its claim, so nothing is stored.


@dataclass(slots=True, weakref_slot=True)
class Invocation:
    """
    A task or handler with the state of one run: its arguments, its middleware, and what is to be reported about its end.

    The repr omits the arguments, because error trackers send the repr of local variables.
    """

    delivery: Delivery
    runnable: Runnable | None  # None if the function could not be imported
    began: float  # the monotonic time from which the length of the run is measured

    # `Runnable.open()` decodes the arguments from the job's payload.
    args: Sequence[Any] = field(default=(), repr=False)
    kwargs: dict[str, Any] = field(default_factory=dict, repr=False)
    # The Event or Entry of a handler, or the TaskResult of a task, which `Runnable.result_or_event_of()` creates on demand.
    result_or_event: Any = None
    # A task's `open()` sets this after decoding the arguments, so for a task, None means that they have not been decoded.
    worker: str | None = None

    # The middleware that a sync job runs in, each with the context that it captured when the job was enqueued.
    layers: Sequence[tuple[Middleware, Any]] = field(default=(), repr=False)
    # The executor subtracts this from the function's timeout.
    seconds_entering_middleware: float = 0.0

    # Whether the job has passed every check before its start, so that an error counts as the function's own, and the task's
    # retry rules apply to it.
    has_reached_function: bool = False

    # The middleware that defines `on_outcome()`, each with its context. The function's return value and its exception are
    # kept only if there is such middleware to receive them.
    observers: Sequence[tuple[Middleware, Any]] = field(default=(), repr=False)
    value: Any = field(default=None, repr=False)
    error: BaseException | None = field(default=None, repr=False)

    # The task has logged the failure itself, or regards it as routine, so the worker raises no second alarm.
    is_failure_logged: bool = False
    # The task declares its exception as routine, so the job is archived with its error instead of becoming a dead letter.
    is_expected: bool = False
    # The previous attempt was lost with its worker, and the task must not run again. This claim only records that failure,
    # and uses no attempt of its own.
    ends_lost_attempt: bool = False

    # This stays true if a middleware raises or hangs on entry, so that the report does not enter it again.
    is_entering_middleware: bool = False

    # The functions that send the signals for a timeout and for the run's ending. `concluding.py` calls and clears them.
    send_timeout: Callable[[], None] | None = field(default=None, repr=False)
    send_ending: Callable[[], None] | None = field(default=None, repr=False)
    # None until `concluding.py` has found it out. The ending is reported only if the fate is STORED.
    fate: Fate | None = None

    def defer_ending(self, send: Callable[..., None], *args: Any, **kwargs: Any) -> None:
        """
        Have `send` called with these arguments later, to send the signals for the run's ending.

        The job may have been cancelled or lost its lease meanwhile, so `concluding.py` first checks that the outcome will
        be stored. A run has one ending, so this replaces the report of an earlier decision.
        """
        self.send_ending = partial(send, *args, **kwargs)

    def defer_timeout(self, send: Callable[..., None], *args: Any, **kwargs: Any) -> None:
        """Have `send` called later to report a timeout. Unlike the ending, it is sent even if the outcome is not stored."""
        self.send_timeout = partial(send, *args, **kwargs)

    @property
    def scrub(self) -> Callable[[str], str] | None:
        """Return the function that masks the job's secrets in a text, or None if it has none."""
        runnable = self.runnable
        if runnable is None or not runnable.has_secrets(self.delivery):
            return None
        return partial(runnable.scrubbed, invocation=self)

    @property
    def readable(self) -> Sequence[str]:
        """Return the names whose values the job shows, although they are named like credentials."""
        return self.runnable.policy.readable if self.runnable else ()


class Runnable:
    """A function that the executor can run. By default it sends no signals and stores no result."""

    func: Callable[..., Any]
    is_async: bool
    policy: Policy

    # A deploy may give a task a rule, such as a concurrency limit, or an `on_failure` task. Jobs that were enqueued earlier
    # lack them, so the executor compares each job with the next two attributes, and adds what is missing.
    rules: Sequence[Rule] = ()
    has_failure_task = False
    # Whether the worker computes the key of every new job, as for an event handler with a limit. That needs a job thread.
    computes_keys = False

    has_middleware = False  # `load_path()` sets it from the MIDDLEWARE setting.

    # The function stores records of its run, which no rollback may undo, so middleware must not put it in a transaction.
    needs_autocommit = False
    # The function may store its job's outcome itself. If it does, it sets `Delivery.ended`, and nothing is left to store.
    may_commit_outcome = False

    def for_topic(self, topic: str) -> Runnable:
        """Return the runnable for this topic. A stream handler may have different options in each consumer group."""
        return self

    def for_options(self, options: JobOptions) -> Runnable:
        """Return a `Runnable` that applies the options stored with one job, such as its timeout. Only task jobs have any."""
        raise NotImplementedError

    def open(self, invocation: Invocation, worker: str) -> None:
        """Decode the job's payload into `invocation`, or raise if it is invalid. A task also records the `worker` there."""
        raise NotImplementedError

    def missing_code(self, invocation: Invocation, error: BaseException | None) -> Need | None:
        """
        Return the code that this worker lacks for the job and that another release may have, or None if it lacks nothing.

        During a deploy, such a job can wait for another worker instead of failing. The executor asks after `open()`, and
        passes what that has raised, if anything, as `error`.
        """
        raise NotImplementedError

    def bind_new_rules(self, invocation: Invocation) -> str | None:
        """Bind the `rules` that the job lacks. Return its new constraints if it must be requeued with them, or else None."""
        task = self.task if isinstance(self, RunnableTask) else None
        return late_binding.gained_constraints(
            invocation.delivery, invocation.args, invocation.kwargs, self.rules, task
        )

    def result_or_event_of(self, invocation: Invocation) -> Any:
        """Return the run's TaskResult, Event or Entry, or None if the payload could not be decoded."""
        return invocation.result_or_event

    def positional(self, invocation: Invocation) -> Sequence[Any]:
        """A kind of job may pass its function more than the payload's arguments, such as a TaskContext."""
        return invocation.args

    def enter(self, invocation: Invocation) -> None:
        """Set the context variable by which code inside the function finds its job. Tasks and handlers each have one."""
        handler_job.set(invocation.delivery)

    def send_started(self, invocation: Invocation) -> None:
        """The executor calls this before a sync function and its middleware, once `enter()` has set the current job."""

    async def asend_started(self, invocation: Invocation) -> None:
        """Do the same as `send_started()` without blocking the event loop."""

    def encoded(self, value: Any) -> str:
        """Return the JSON to store as the result: by default null. Reject a returned awaitable or generator."""
        _require_finished(value)
        return "null"

    def has_success_receivers(self) -> bool:
        """Return whether `send_succeeded()` calls the project's code, which must hear only of a success that is stored."""
        return False

    def send_succeeded(self, invocation: Invocation, value: Any) -> None:
        """
        Send the signals for a sync function that has returned `value`.

        Without receivers of the project, the signals can at most log a line about the run's TaskResult or Event. The
        executor may therefore skip this if the run has built no such object.
        """

    async def asend_succeeded(self, invocation: Invocation, value: Any) -> None:
        """Do the same as `send_succeeded()` without blocking the event loop."""

    def record_failure(self, invocation: Invocation, exception_path: str, traceback: str) -> None:
        """Add a failure to the run's TaskResult, if it has one, for the backoff function and the signals' receivers."""

    def send_final_failure(self, invocation: Invocation) -> bool:
        """
        Send the signals for the final failure, which is in sys.exc_info().

        Return whether they include Django's `task_finished`, whose own receiver logs the failure.
        """
        return False

    def sensitive_names(self, delivery: Delivery) -> tuple[str, ...]:
        """Return the names that are declared sensitive for a job, also by other readers of its event or stream."""
        return self.policy.sensitive

    def scrubbed(self, text: str, invocation: Invocation) -> str:
        """Return `text`, such as a traceback, with the job's sensitive values masked."""
        return without(text, self.secrets(invocation))

    def has_secrets(self, delivery: Delivery) -> bool:
        """Return whether the job may have sensitive values. This reads its payload, so ask only to mask a text."""
        return bool(self.sensitive_names(delivery) or self._credentials(delivery))

    def secrets(self, invocation: Invocation) -> list[Any]:
        """Return the job's sensitive values."""
        return [*self.secret_arguments(invocation), *self._credentials(invocation.delivery)]

    def secret_arguments(self, invocation: Invocation) -> list[Any]:
        """Return the sensitive values among those that the function receives."""
        raise NotImplementedError

    def _credentials(self, delivery: Delivery) -> list[Any]:
        """Read the stored payload and steps, because the function may have removed a credential from its own copy."""
        stored_values = [delivery.payload, *(delivery.step_state.stored_values() if delivery.step_state else ())]
        return JobCredentials.of(delivery).search(stored_values, self.policy.readable)


class RunnableTask(Runnable):
    """Runs a task: sends Django's task signals, stores the return value and masks sensitive arguments."""

    def __init__(self, task: AnyTask) -> None:
        self.task = task
        self.func = task.func
        self.is_async = inspect.iscoroutinefunction(task.func)
        self.policy = policy_of(task)
        self.rules = rules_of(task)
        self.has_failure_task = on_failure.task_of(task) is not None
        self._sender = type(task.get_backend())  # Django sends its task signals with the backend's class as the sender.

    def for_options(self, options: JobOptions) -> Runnable:
        """Return a copy for one job, in which the options that the job got from `using()` replace those of the task."""
        for_job = copy.copy(self)
        for_job.task = with_options(self.task, options)

        for_job.policy = replace(self.policy, sensitive=sensitive_of(for_job.task), **options.overrides())
        return for_job

    def open(self, invocation: Invocation, worker: str) -> None:
        """A task's payload holds its positional and keyword arguments."""
        invocation.args, invocation.kwargs = payload.decode(invocation.delivery.payload)
        invocation.worker = worker

    def missing_code(self, invocation: Invocation, error: BaseException | None) -> Need | None:
        """
        Return the signature that the job needs if this worker's function rejects its arguments, otherwise None.

        Say a deploy adds a parameter, and an old worker claims a job that passes it. The enqueue has checked the arguments
        against the sender's function, so another release accepts them, and the job can wait for a worker of that release.
        """
        if error is not None:  # The payload could not be decoded, so there are no arguments to check.
            return None
        if not arguments_error(self.task, invocation.args, invocation.kwargs):
            return None

        # The shape is the number of positional arguments and the names of the others. Another release must accept it.
        shape = call_shapes.shape_of(len(invocation.args), invocation.kwargs)
        return Need(kind=call_shapes.KIND, name=invocation.delivery.task, detail=shape)

    def result_or_event_of(self, invocation: Invocation) -> Any:
        """
        Return the job's TaskResult, or None if its arguments could not be decoded.

        The TaskResult is created on first use, because most runs never need it.
        """
        if invocation.result_or_event is not None:
            return invocation.result_or_event
        if invocation.worker is None:  # `open()` sets it after decoding the arguments.
            return None

        # A job can be enqueued with another queue, priority or backend than its task declares. Show the job's own.
        delivery = invocation.delivery
        task = self.task
        if (task.queue_name, task.priority, task.backend) != (delivery.queue, delivery.priority, delivery.backend):
            task = as_stored(task, delivery, task.backend)

        # The run may have begun long before this first use.
        started_at = timezone.now() - timedelta(seconds=time.monotonic() - invocation.began)
        invocation.result_or_event = results.running(
            task=task,
            id=delivery.id,
            backend=delivery.backend,
            enqueued_at=delivery.enqueued_at,
            now=started_at,
            args=list(invocation.args),
            kwargs=invocation.kwargs,
            errors=delivery.errors,
            attempts=delivery.attempts,
            worker=invocation.worker,
        )
        return invocation.result_or_event

    def positional(self, invocation: Invocation) -> Sequence[Any]:
        """Django passes a TaskContext first to a task that is declared with `takes_context=True`."""
        if self.task.takes_context:
            return (TaskContext(task_result=cast(AnyTaskResult, self.result_or_event_of(invocation))), *invocation.args)
        return invocation.args

    def enter(self, invocation: Invocation) -> None:
        """Set `current_job`, which functions such as current_slot() read."""
        current_job.set(invocation.delivery)

    def send_started(self, invocation: Invocation) -> None:
        """Django's own receiver only logs at INFO. If nobody would notice the signal, save building a TaskResult."""
        if has_effect(task_started, logging.INFO):
            _send(task_started, self._sender, self.result_or_event_of(invocation))

    async def asend_started(self, invocation: Invocation) -> None:
        """Do the same as `send_started()` without blocking the event loop."""
        if has_effect(task_started, logging.INFO):
            await _asend(task_started, self._sender, self.result_or_event_of(invocation))

    def encoded(self, value: Any) -> str:
        """Return the return value as JSON. Raises InvalidPayload if the database could not store it."""
        try:
            text = payload.encode_result(value)
        except InvalidPayload:
            _require_finished(value)  # If the cause is a missing `await` or a `yield`, raise an error that says so.
            raise
        if text.isascii():  # Every encoding has these characters.
            return text

        # A database with an encoding such as LATIN1 cannot store every character.
        if missing_character := first_unstorable(text):
            raise InvalidPayload(
                f"The return value contains U+{ord(missing_character):04X}, "
                f"which the database's encoding {server_encoding()} lacks.",
                path="result",
            )
        return text

    def has_success_receivers(self) -> bool:
        """Return whether `task_finished` has other receivers than the one by which Django logs it."""
        return not only_django_listens(task_finished)

    def send_succeeded(self, invocation: Invocation, value: Any) -> None:
        """
        A TaskResult that exists must be updated, because the project may hold it.

        A new one is worth building only if the project has a receiver, or if Django's line at INFO would be logged.
        """
        if invocation.result_or_event is not None or has_effect(task_finished, logging.INFO):
            _send(task_finished, self._sender, self._mark_successful(invocation, value))

    async def asend_succeeded(self, invocation: Invocation, value: Any) -> None:
        """Do the same as `send_succeeded()` without blocking the event loop."""
        if invocation.result_or_event is not None or has_effect(task_finished, logging.INFO):
            await _asend(task_finished, self._sender, self._mark_successful(invocation, value))

    def record_failure(self, invocation: Invocation, exception_path: str, traceback: str) -> None:
        """The backoff function and the receivers read `TaskResult.errors`. An undecodable job has no TaskResult."""
        result = self.result_or_event_of(invocation)
        if result is not None:
            result.errors.append(TaskError(exception_class_path=exception_path, traceback=traceback))

    def send_final_failure(self, invocation: Invocation) -> bool:
        """Send `task_finished`, and return whether it was sent. Django's receiver logs the exception in sys.exc_info()."""
        result = self.result_or_event_of(invocation)
        if result is None:  # The arguments could not be decoded, so there is no TaskResult to send.
            return False

        _set_finished(result, TaskResultStatus.FAILED, value=None)
        send_to_each(task_finished, self._sender, task_result=result)
        return True

    def secret_arguments(self, invocation: Invocation) -> list[Any]:
        """The option `sensitive` can name arguments, and also steps, whose results are then secrets."""
        secrets = secrets_of(self.task, invocation.args, invocation.kwargs)

        step_state = invocation.delivery.step_state
        if step_state is not None:
            secrets += step_state.values_of(SensitiveSteps.of(self.policy.sensitive))
        return secrets

    def _mark_successful(self, invocation: Invocation, value: Any) -> Any:
        """Update the TaskResult in place, because the task may have a reference to it."""
        result = self.result_or_event_of(invocation)
        _set_finished(result, TaskResultStatus.SUCCESSFUL, value)
        return result


def _require_finished(value: Any) -> None:
    """Raise InvalidPayloadType if a function returned an awaitable or a generator, whose code has not run."""
    if inspect.iscoroutine(value):
        value.close()  # Otherwise Python would also warn that the coroutine was never awaited.
    if inspect.isawaitable(value):
        raise InvalidPayloadType(
            f"The function returned a {type(value).__name__} that was never awaited. Add the missing `await`."
        )
    if inspect.isgenerator(value) or inspect.isasyncgen(value):
        raise InvalidPayloadType(
            "The function returned a generator, whose body has not run. Remove `yield`, or return a list."
        )


def _set_finished(result: AnyTaskResult, status: TaskResultStatus, value: Any) -> None:
    """A TaskResult is a frozen dataclass, so plain assignments would raise."""
    if status == TaskResultStatus.SUCCESSFUL:
        object.__setattr__(result, "_return_value", value)
    object.__setattr__(result, "status", status)
    object.__setattr__(result, "finished_at", timezone.now())


def _send(signal: Signal, sender: type, result: AnyTaskResult) -> None:
    """Send the signal of a start or a success, which Django logs at INFO."""
    send_to_each(signal, sender, skip=receivers_without_effect(signal, logging.INFO), task_result=result)


async def _asend(signal: Signal, sender: type, result: AnyTaskResult) -> None:
    """The project's receivers may use the database, so they run in a thread."""
    if only_django_listens(signal):  # Django's own receiver only logs, which is not worth a thread.
        _send(signal, sender, result)
    else:
        await asend_to_each(signal, sender, skip=receivers_without_effect(signal, logging.INFO), task_result=result)


# --- Load by path ---------------------------------------------------------------------------------

Loader = Callable[[str], Runnable]

_runnables_by_kind_and_path: Final[dict[str, dict[str, Runnable]]] = defaultdict(dict)

# For each kind of job, the function that turns a dotted path into a `Runnable`. `load_path()` adds the features' loaders
# when it first meets another kind than "task".
loaders: Final[dict[str, Loader]] = {"task": lambda path: RunnableTask(find_task(path))}


def kind_of(topic: str | None) -> str:
    """Return the kind of job that has this topic: "task", "handler" (an event) or "entry" (a stream entry)."""
    if topic is None:
        return "task"
    # The topic of a stream entry's job is "STREAM/GROUP". Event topics have no slash.
    return "entry" if "/" in topic else "handler"


def _kind_of_job(delivery: Delivery) -> str:
    # Several kinds of job have no topic. But a job's constraints list the features that its worker must have, and if one of
    # them is also the name of a kind, that is the job's kind.
    if delivery.constraints is not None:
        for feature in constraints.parse_or_empty(delivery.constraints).requires:
            if _has_loader(feature):
                return feature
    return kind_of(delivery.topic)


def _has_loader(kind: str) -> bool:
    if kind in loaders:
        return True
    # `loaders` lacks the features' kinds until `load_path()` first needs one.
    return any(kind in feature_loaders for feature_loaders in features.attributes("running", "LOADERS"))


def runnable_if_loaded(delivery: Delivery) -> Runnable | None:
    """Return the job's runnable if this process has already loaded it, otherwise None. This never imports a task."""
    # Most jobs are plain tasks: they have no rules and no topic, and their payload starts with the arguments because it has
    # no options. This is called twice for every job, so they get a shortcut.
    if delivery.constraints is None and delivery.topic is None and delivery.payload.startswith(PLAIN_PREFIX):
        return _runnables_by_kind_and_path["task"].get(delivery.task)

    runnable = _runnables_by_kind_and_path[_kind_of_job(delivery)].get(delivery.task)
    if runnable is None:
        return None
    return _for_job(runnable, delivery)


def load(delivery: Delivery) -> Runnable:
    """Return the job's runnable, importing it if necessary. A failed import raises, and is tried again next time."""
    runnable = runnable_if_loaded(delivery)
    if runnable is not None:
        return runnable
    return _for_job(_load_under_any_name(delivery), delivery)


def need_of(delivery: Delivery) -> Need:
    """Return the task, handler or consumer group that a release must declare for its workers to load this job."""
    kind = _kind_of_job(delivery)
    if kind == "entry":  # The job of a stream entry has its consumer group, "STREAM/GROUP", as its topic.
        return Need(kind="group", name=delivery.topic or "")
    return Need(kind=kind, name=delivery.task)


def _load_under_any_name(delivery: Delivery) -> Runnable:
    """Load a job's function by the path that the job stores, or else by another name that a deploy has given it."""
    kind = _kind_of_job(delivery)
    try:
        return load_path(delivery.task, kind)
    except ImportError:
        # A stream entry's consumer group may have another function by now, so look it up by the group, which is the job's
        # topic. Do not cache it under the old path, because the old function may have served several groups.
        if kind == "entry" and delivery.topic:
            with contextlib.suppress(ImportError):
                return load_path(delivery.topic, kind)

        # Say a deploy renames a task, and is rolled back. Its jobs have the new name, and this worker has only the old one.
        # The releases that are recorded in the database tell which names belong to the same task. Only a worker that has
        # recorded its own release consults them.
        if kind == "task" and has_own_release():
            for other_name in need_of(delivery).other_names():
                with contextlib.suppress(ImportError):
                    # Cache it under the job's name too, so that the next such job finds it at once.
                    return _runnables_by_kind_and_path[kind].setdefault(delivery.task, load_path(other_name, kind))
        raise


def _for_job(runnable: Runnable, delivery: Delivery) -> Runnable:
    if delivery.topic is not None:
        return runnable.for_topic(delivery.topic)
    if delivery.payload.startswith(PLAIN_PREFIX):  # A payload that starts with the arguments has no options.
        return runnable
    return runnable.for_options(options_in(delivery.payload))


def scrubber_of(delivery: Delivery) -> Scrubber | None:
    """
    Return what masks the secrets of a task's running job, or None if it has none.

    It is needed when the job's values are passed on to another job, in which the secrets must stay masked.
    """
    runnable = load(delivery)
    if not isinstance(runnable, RunnableTask) or not runnable.has_secrets(delivery):
        return None

    # Decode the arguments again, because the task may have changed its own copy.
    invocation = Invocation(delivery, runnable, began=0.0)
    runnable.open(invocation, worker="")
    return Scrubber(runnable.secrets(invocation))


def without_secrets(delivery: Delivery, message: str) -> str:
    """Mask the secrets in a line of the job's log or in its progress message. This never imports the task."""
    if not message:
        return message

    runnable = runnable_if_loaded(delivery)
    if runnable is None:  # Only the task's code says which arguments are sensitive.
        return MASK
    if not runnable.has_secrets(delivery):
        return without_quoted(message, runnable.policy.readable)

    # Decode the arguments again, because the task may be changing its own copy in another thread.
    invocation = Invocation(delivery, runnable, began=0.0)
    try:
        runnable.open(invocation, worker="")
        return without_quoted(runnable.scrubbed(message, invocation), runnable.policy.readable)
    except Exception:  # The secrets are unknown, so any part of the message may be one.
        return MASK


def load_path(path: str, kind: str) -> Runnable:
    """Import and cache the runnable of this kind at a dotted path. Import errors propagate."""
    # Import the features' loaders only when they are needed, so that a process with only tasks does without them.
    if kind not in loaders:
        for module in features.modules("running"):
            loaders.update(module.LOADERS)

    runnable = loaders[kind](path)
    runnable.has_middleware = has_middleware(path, kind)
    _runnables_by_kind_and_path[kind][path] = runnable
    return runnable


def has_middleware(path: str, kind: str) -> bool:
    """Return whether the jobs of the task or handler at `path` run inside the project's middleware."""
    return bool(get_settings().MIDDLEWARE) and takes_middleware(path, kind)


def takes_middleware(path: str, kind: str) -> bool:
    """Return whether the jobs of the task or handler at `path` would run inside middleware, if the project had any."""
    # Middleware captures context at the enqueue, such as the current tenant, and restores it around the run.
    if kind == "entry":  # A stream entry stores no such context.
        return False

    return not path.startswith("django_pgbus.")  # pgbus's own jobs must not depend on any context.


def forget() -> None:
    """Clear the cache of loaded tasks and handlers, because settings or declarations have changed."""
    for runnables_by_path in _runnables_by_kind_and_path.values():
        runnables_by_path.clear()


def _on_setting_changed(*, setting: str, **kwargs: Any) -> None:
    """Load everything again after a test has overridden the settings, on which a runnable's options depend."""
    if setting in {"TASKS", "PGBUS"}:
        forget()


setting_changed.connect(_on_setting_changed, dispatch_uid="pgbus.runnable")
