"""The checks of `test_patches.py` that need a new process, because patches cannot be removed."""

from __future__ import annotations

import contextlib
import importlib
import inspect
import pkgutil
import subprocess
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import wraps
from importlib.util import find_spec
from multiprocessing.pool import ThreadPool
from unittest import TestCase, mock

import django
import wrapt
from django.conf import settings

from django_pgbus.runtime import patches
from tests.architecture import foreign
from tests.support.installed_apps import PGBUS_APPS

SECONDS = 30
calls = Counter()

if not find_spec("django_tenants"):  # Only the environment with the real site's libraries has it.
    patches.PATCHES = tuple(patch for patch in patches.PATCHES if patch.when is not patches.When.TENANTS)


def set_up(*apps, **pgbus):
    contrib = [f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes", "sessions", "messages")]
    settings.configure(
        INSTALLED_APPS=[*contrib, *PGBUS_APPS, *apps],
        DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "unused"}},
        TASKS={"default": {"BACKEND": "django_pgbus.PgbusBackend"}},
        PGBUS=pgbus,
        TENANT_MODEL="auth.User",  # Importing the models of django-tenants reads it.
    )
    django.setup()


def imports():
    set_up("django_pgbus.contrib.celery")
    for module in pkgutil.walk_packages([str(foreign.PACKAGE)], "django_pgbus."):
        if not module.name.endswith("__main__"):
            importlib.import_module(module.name)
    assert foreign.replaced_attributes() == set()
    for when in patches.When:
        assert patches.install(when)
        assert not patches.install(when)
    listed = {
        (id(pkgutil.resolve_name(patch.owner)), name) for patch in patches.PATCHES for name in patch.names.split()
    }
    assert foreign.replaced_attributes() == listed


def disabled(process, *groups):
    set_up("django_pgbus.contrib.celery", DISABLED_PATCHES=groups)
    patches.is_pool_child = process == "child"
    for when in patches.When:
        patches.install(when)
    for patch in patches.PATCHES:
        is_wanted = patch.group not in groups and (patch.also_in_pool_child or not patches.is_pool_child)
        for name in patch.names.split():
            assert reaches_pgbus(patches.find_owner(patch), name) == is_wanted, patch


def wrap(owner, name, layer):
    """Wrap a method as a library might: pass arguments by name, and pass an option that the inner layer removes."""
    original = getattr(owner, name)
    signature = inspect.signature(original)

    @wraps(original)
    def wrapper(self, /, *args, **kwargs):
        calls[layer, owner.__name__, name] += 1
        if name == "start":  # Wrappers of `run` call its function with the thread.
            function = self.run.__func__
            self.run = (lambda thread: function(thread)).__get__(self)
        if name == "submit":
            return original(self, *args, **kwargs)
        if layer == "inner":
            del kwargs["option"]
            return original(self, *args, **kwargs)
        by_name = dict(list(signature.bind(self, *args, **kwargs).arguments.items())[1:])
        return original(self, **by_name, option=True)

    setattr(owner, name, wrapper)


def neighbour():
    layer = "outer" if patches.When.JOBS in patches._installed else "inner"
    for patch in patches.PATCHES:
        if patch.when in {patches.When.JOBS, patches.When.WORKER} and not patch.owner.startswith(("psycopg", "django")):
            for name in set(patch.names.split()) - {"daemon"}:
                wrap(pkgutil.resolve_name(patch.owner), name, layer)


def subclass():
    """Wrap an inherited method in a subclass, as OpenTelemetry does."""
    start = threading.Timer.start
    threading.Timer.start = wraps(start)(lambda timer: start(timer))


def forward(wrapped, instance, args, kwargs):
    return wrapped(*args, **kwargs)


class Meta:
    app_label = "auth"  # A subclass of a model needs an app.


STAND_INS = {
    "proxy": lambda original: wrapt.FunctionWrapper(original, forward),
    "function": lambda original: wraps(original, updated=())(lambda *args, **kwargs: original(*args, **kwargs)),
    "subclass": lambda original: type(original.__name__, (original,), {"__module__": __name__, "Meta": Meta}),
}


def proxies():
    """Put a proxy in the place of every attribute of the table."""
    for patch in patches.PATCHES:
        for name in patch.names.split():
            wrap_attribute(patches.find_owner(patch), name, "proxy")


def wrap_attribute(owner, name, kind):
    wrapped, original = STAND_INS["proxy" if kind == "proxy" else "function"], inspect.getattr_static(owner, name)
    if isinstance(original, property):
        setattr(owner, name, property(wrapped(original.fget), wrapped(original.fset)))
    else:
        setattr(owner, name, wrapped(original))


def replace_classes(kind):
    for path in {patch.owner for patch in patches.PATCHES if ":" in patch.owner}:
        module, name = path.split(":")
        setattr(sys.modules[module], name, STAND_INS[kind](pkgutil.resolve_name(path)))


def reaches_pgbus(owner, name):
    """Return whether using the attribute runs the package's code. The arguments need not suit the original."""
    files = set()
    attribute = getattr(owner, name)
    sys.setprofile(lambda frame, *_: files.add(frame.f_globals.get("__file__") or ""))
    with contextlib.suppress(TypeError, AttributeError, RuntimeError):
        getattr(attribute, "fset", attribute)(object(), None)
    sys.setprofile(None)
    return any(file.startswith(str(foreign.PACKAGE)) for file in files)


def table(kind):
    set_up("django_pgbus.contrib.celery")
    entries = [(pkgutil.resolve_name(patch.owner), name) for patch in patches.PATCHES for name in patch.names.split()]
    for patch in patches.PATCHES:
        pkgutil.resolve_name(f"django_pgbus.{patch.replace}")  # No module could inherit from a function later.
    for is_installed in (False, True):
        for entry in entries:
            wrap_attribute(*entry, kind)
        replace_classes(kind)
        assert [entry for entry in entries if reaches_pgbus(*entry) != is_installed] == []
        for when in patches.When:
            patches.install(when)


def log_libraries(moment):
    set_up()
    optional = [patch for patch in patches.PATCHES if patch.when in patches.OPTIONAL]
    if moment == "late":
        pgbus()
        assert not sys.modules.keys() & patches.OPTIONAL.values()
    entries = [(pkgutil.resolve_name(patch.owner), patch.names) for patch in optional]
    if moment == "early":
        pgbus()
    assert [reaches_pgbus(*entry) for entry in entries] == [True, True]


def changed_log_libraries():
    import loguru
    import structlog

    set_up()
    del loguru._handler.Handler, structlog.BoundLoggerBase._proxy_to_logger
    with TestCase().assertLogs(patches.logger, "WARNING") as logged:
        pgbus()
    assert [record.args[0] for record in logged.records] == ["loguru", "structlog"]
    assert reaches_pgbus(threading.Thread, "start")


def sentry():
    import sentry_sdk

    sentry_sdk.init()


def pgbus():
    from django_pgbus.runtime.isolation import interception

    interception.install()


def threads(*order):
    set_up()
    from django_pgbus.runtime.execution import scope
    from django_pgbus.runtime.execution.threads import calling_job, job_began
    from django_pgbus.storage.queues.message import Delivery, current_job

    for library in order:
        globals()[library]()
    job, seen = mock.Mock(Delivery, step_state=None), []
    job_began(job)
    current_job.set(job)
    within = scope.thread_state.scope = scope.Scope(threading.current_thread())

    def look(*_):
        seen.append(calling_job())
        return scope.current()

    def look_in_scope():
        seen.append(scope.current() is within and calling_job())

    for thread in (threading.Thread(target=look_in_scope), threading.Timer(0, look_in_scope)):
        thread.start()
        thread.join(SECONDS)
    with ThreadPoolExecutor(1) as executor:
        future = executor.submit(look, 1)
        future.add_done_callback(look)
        assert future.result(SECONDS) is within
    with ThreadPool(1) as pool:
        pool.apply_async(look, callback=look).get(SECONDS)
        pool.map(look, [1])
        list(pool.imap(look, [1]))
    assert seen == [job] * 8
    program = subprocess.Popen([sys.executable, "-S", "-c", ""])
    assert program.wait(SECONDS) == 0
    assert program.pid in within.programs
    if "neighbour" in order:
        inner, outer = ({key[1:]: n for key, n in calls.items() if key[0] == layer} for layer in ("inner", "outer"))
        assert inner == outer
        assert {("Thread", "start"), ("Pool", "map"), ("Future", "result"), ("Popen", "__init__")} <= set(outer)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
