"""
Describe the Python names at the documented import paths: their parameters, members and base classes.

Undocumented members are described too, and `surface.py` leaves them out. A kind that begins with "stored-" marks a name that
rows refer to.
"""

import dataclasses
import dis
import enum
import inspect
import typing
from importlib import import_module
from inspect import Parameter

from asgiref.sync import iscoroutinefunction  # Unlike that of inspect, it recognizes sync_to_async() on Python 3.11.

import django_pgbus

# The import paths that the documentation names, below `django_pgbus`. Add new ones here.
MODULES_WITH_ALL = ("", ".brokers.transports", ".contrib.tenants", ".live", ".middleware", ".testing", ".workflows")
NAMES = {
    ".admin": "register",
    ".brokers.inbox.state": "take_over",
    ".brokers.transports": "MemoryTransport",
    ".brokers.transports.memory": "MemoryTransport",
    ".concurrency": "ajobs discard_parked jobs release",
    ".embedded": "EmbeddedPostgres",
    ".exceptions": "BatchDoesNotExist BatchError BatchFinished ConcurrencyLimitExceeded ConsumeRefused InvalidHandler "
    "InvalidKey InvalidPayload InvalidPayloadType InvalidQueue InvalidStream InvalidTopic JobNotUnique PgbusError Snooze "
    "StreamDoesNotExist TaskSuperseded TaskTimeout WorkerLost BrokerUnavailable ChildFailed FailedChild GiveUp "
    "InvalidSchedule JobCancelled JobExpired MessageRefused ReceiveTimeout ScheduleDoesNotExist TryLater WorkflowError",
    ".insights.stats": "Window by_queue by_task overall rates series totals",
    ".observability.appsignal": "register",
    ".observability.mcp.asgi": "with_mcp",
    ".observability.opentelemetry": "PgbusInstrumentor instrument",
    ".observability.prometheus": "PgbusCollector",
    ".routers": "PgbusRouter",
    ".streams.exceptions": "discard redrive",
    ".streams.groups": "pause repair resume rewind",
    ".streams.logs": "drop",
    ".tasks.lifecycle": "discard discard_dead hand_back_running pause_queue redrive resume_queue run_now",
    ".tasks.tracing": "Hook register",
    ".uniqueness": "aholder holder",
    ".uniqueness.keys": "discard_lock",
}
# Users receive instances of these classes and never create them, so their constructors may change.
RECEIVED = {"": "Delivery", ".tasks.tracing": "Running Sending"}
# Stored errors and workflow steps can name these classes, as well as those in `django_pgbus.exceptions`.
STORED_EXCEPTIONS = {".management.cli.base": "UsageError"}  # raised in a task that calls the `pgbus` command
# A pickled task or result names these.
PICKLED = {".tasks.task": "_unpickle_task", ".tasks.masking": "MaskedTaskResult"}
# The package enqueues jobs of these tasks itself.
STORED_TASKS = {
    ".brokers.inbox.redrive": "receive_again",
    ".contrib.celery.running": "call_errback report_ends",
    ".tasks.batching.hooks": "hooks_not_completed",
}
# Settings can name these, as well as the backend, router, middleware and transport above.
NAMED_IN_SETTINGS = {".apps": "PgbusConfig", ".brokers.transports.nats": "NatsTransport"}
PROTOCOL_METHODS = {"__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__len__", "__bool__", "__call__"}


def describe():
    """Yield (name, facts) pairs."""
    exported = {module: " ".join(import_module(f"django_pgbus{module}").__all__) for module in MODULES_WITH_ALL}
    for path, _ in resolve(exported):
        yield f"python {path}", ["in-__all__"]
    received = dict(resolve(RECEIVED))
    for path, value in (*resolve(exported), *resolve(NAMES)):
        if path in received:
            continue
        if inspect.isclass(value):
            yield from constructor(path, value)
            yield from members(path, value)
        else:
            yield from function(path, value)
    for path, value in received.items():
        yield from members(path, value)
    yield from ((f"python {path}", ["class"]) for path, _ in resolve(NAMED_IN_SETTINGS))
    yield from ((f"stored-exception {path}", []) for path, _ in resolve(STORED_EXCEPTIONS))
    yield from ((f"stored-pickle {path}", [f"module={value.__module__}"]) for path, value in resolve(PICKLED))
    for path, task in resolve(STORED_TASKS):
        yield f"stored-task {path}", [f"stored-as={task.module_path}"]
        yield from ((name.replace("python", "stored-task", 1), facts) for name, facts in function(path, task.func))


def resolve(names_by_module):
    """Yield (path, object) for the names that can be imported. The comparison reports the others as removed."""
    for suffix, names in names_by_module.items():
        try:
            module = import_module(f"django_pgbus{suffix}")
        except ModuleNotFoundError as error:
            if not error.name.startswith("django_pgbus"):
                raise
            continue
        yield from (
            (f"{module.__name__}.{name}", getattr(module, name)) for name in names.split() if hasattr(module, name)
        )


def is_ours(value):
    return (getattr(value, "__module__", None) or "").startswith("django_pgbus")


def function(path, value, *, bound=False, follow_result=True):
    yield f"python {path}", ["async" if iscoroutinefunction(value) else "sync"]
    found = list(inspect.signature(value).parameters.values())[bound:]
    yield from parameters(path, found)
    # `task()` takes its options as **options and names them in its overloads.
    names = {parameter.name for parameter in found}
    for overload in typing.get_overloads(value):
        options = inspect.signature(overload).parameters.values()
        yield from parameters(path, [option for option in options if option.name not in names])
    if follow_result:
        for result in result_classes(value):
            yield from members(f"{path}().result", result, follow_results=False)


def parameters(path, found):
    for position, parameter in enumerate(found):
        name = {Parameter.VAR_POSITIONAL: "*args", Parameter.VAR_KEYWORD: "**kwargs"}.get(
            parameter.kind, parameter.name
        )
        facts = []
        if parameter.kind in (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD, Parameter.VAR_POSITIONAL):
            facts.append(f"position={position}")
        if parameter.kind in (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY):
            facts.append("keyword")
        if parameter.default is not Parameter.empty or name.startswith("*"):
            facts.append("optional")
        yield f"python {path}({name})", facts


def result_classes(value):
    """Return the classes of this package in a function's return annotation. They are known by use, not by name."""
    value = inspect.unwrap(value)
    annotation = value.__annotations__.get("return")
    try:
        pending = [eval(annotation, value.__globals__) if isinstance(annotation, str) else annotation]
    except (NameError, TypeError):  # Names imported for type checkers only, or generics of the tasks backport.
        return []
    found = []
    while pending:
        hint = pending.pop()
        pending.extend(typing.get_args(hint))
        if inspect.isclass(hint) and is_ours(hint):
            found.append(hint)
    exported = [getattr(django_pgbus, name) for name in django_pgbus.__all__]  # These are listed under their own names.
    return [cls for cls in found if cls not in exported]


def constructor(path, cls):
    owner = next(base for base in cls.__mro__ if "__init__" in vars(base) or "__new__" in vars(base))
    if is_ours(owner) and not issubclass(cls, enum.Enum):
        yield from parameters(path, inspect.signature(cls).parameters.values())


def members(path, cls, *, follow_results=True):
    """Yield the public members that this package defines. Those of Django and Python differ between versions."""
    yield f"python {path}", ["class"]
    if issubclass(cls, BaseException):
        yield f"python {path}", [f"is-{base.__name__}" for base in cls.__mro__[1:-2]]
    if issubclass(cls, enum.Enum):
        yield from ((f"python {path}.{name}", ["attribute"]) for name in cls.__members__)
    if issubclass(cls, tuple):
        yield from ((f"python {path}.{name}", [f"index={index}"]) for index, name in enumerate(cls._fields))
    for base in filter(is_ours, cls.__mro__):
        inherited = {
            field.name
            for parent in base.__mro__
            if dataclasses.is_dataclass(parent) and not is_ours(parent)
            for field in dataclasses.fields(parent)
        }
        for name in {*vars(base), *inspect.get_annotations(base), *assigned_in_init(base)} - inherited:
            if name.startswith("_") and name not in PROTOCOL_METHODS:
                continue
            member = inspect.getattr_static(cls, name, None)
            method = getattr(member, "__func__", member)
            if inspect.isfunction(method):
                bound = not isinstance(member, staticmethod)
                yield from function(f"{path}.{name}", method, bound=bound, follow_result=follow_results)
            else:
                yield f"python {path}.{name}", ["attribute"]


def assigned_in_init(cls):
    init = vars(cls).get("__init__")
    if not inspect.isfunction(init):
        return []
    return [instruction.argval for instruction in dis.get_instructions(init) if instruction.opname == "STORE_ATTR"]
