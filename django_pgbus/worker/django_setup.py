"""
Set up Django in a worker process with the same settings as in the supervisor.

A spawned process imports the settings module again, which misses three things:

- Whatever `manage.py` does in `main()` to prepare the settings. If the settings cannot be loaded, the process reruns
  that script up to the point where `runworker` would start.
- The arguments of `settings.configure()` in any other program. The supervisor sends them to the process.
- Changes made by a test runner. The supervisor always sends its database names, so that both processes use the same
  databases. In a test, it also sends the overridden settings.

The supervisor collects all this in a `Project` with `describe()`, and the worker process applies it with `set_up()`.
"""

from __future__ import annotations

import pickle
import runpy
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import django
from django.apps import apps
from django.conf import UserSettingsHolder, global_settings, settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.db import connections

from django_pgbus.conf import database_alias
from django_pgbus.worker import under_test

LOCMEM_EMAIL_BACKEND: Final = "django.core.mail.backends.locmem.EmailBackend"
SERVER_KEYS: Final = ("HOST", "PORT", "USER", "PASSWORD")

# True while `set_up()` reruns the entry point: `manage.py`, or whichever script or module has started `runworker`.
_running_entry_point = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Project:
    """The configuration that the supervisor sends to a worker process. Its repr omits settings, which may hold secrets."""

    # What to rerun if the settings do not load: usually manage.py, or the module of `python -m`. At most one is set.
    script: str | None = None
    module: str | None = None
    database_settings: dict[str, dict[str, Any]] = field(default_factory=dict, repr=False)
    forbidden_aliases: tuple[str, ...] = ()  # Under a test, these have real data, so connecting to them raises.
    # Each setting is pickled separately, because unpickling a value may import code that needs the settings.
    configured: dict[str, bytes] = field(default_factory=dict, repr=False)  # from `settings.configure()`
    overridden: dict[str, bytes] = field(default_factory=dict, repr=False)  # from `override_settings()`


class _EntryPointReached(BaseException):
    """Raised to exit the project's `manage.py` once that script has set up Django."""


def describe(*, from_command_line: bool) -> Project:
    """Collect this process's configuration for its worker processes. May raise ImproperlyConfigured."""
    # A test either starts the worker in its own process, or runs `runworker` as a subprocess.
    is_test_process = under_test.is_test_run()
    if is_test_process:
        under_test.check_test_can_start_worker()
    is_subprocess_of_test = under_test.adopt_test_databases()
    for_test = is_subprocess_of_test or is_test_process

    # Rerunning a test runner, or a program that has used `call_command()`, would do more than load the settings.
    can_rerun_entry_point = from_command_line and not is_test_process
    script, module = _entry_point() if can_rerun_entry_point else (None, None)

    configured, overridden = _settings_set_in_code()

    # A test may also have changed the server and its credentials. Outside tests, each process reads those from the
    # settings, because the credentials may have been rotated.
    database_keys = ("NAME", *SERVER_KEYS) if for_test else ("NAME",)
    return Project(
        script=script,
        module=module,
        database_settings={
            alias: {key: connections[alias].settings_dict[key] for key in database_keys} for alias in connections
        },
        # Under a test, the worker must not connect to an alias that has no test database, and so has real data.
        forbidden_aliases=tuple(under_test.real_aliases()) if for_test else (),
        configured={} if script or module else _pickled(configured),  # The entry point configures them again.
        # Like the test itself, its jobs keep their emails in memory, unless the test has overridden that.
        overridden=_pickled({**_test_mail(), **overridden}) if for_test else {},
    )


def _entry_point() -> tuple[str | None, str | None]:
    """Return the path of the script and the name of the module that this process runs. At most one of them is set."""
    main = sys.modules["__main__"]
    if spec := getattr(main, "__spec__", None):  # started with `python -m`
        return None, spec.name
    return getattr(main, "__file__", None), None


def _settings_set_in_code() -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the settings from `settings.configure()`, and those from `override_settings()`."""
    # Each of these calls puts a `UserSettingsHolder` around the settings. Collect the layers from the outside in.
    layers: list[Any] = [vars(settings)["_wrapped"]]
    while isinstance(layers[-1], UserSettingsHolder):
        layers.append(layers[-1].default_settings)
    base = layers.pop()

    # Without a settings module, the base is the `default_settings` of `configure()`, and the next layer its arguments.
    configured = {}
    if not getattr(base, "SETTINGS_MODULE", None):
        defaults = {} if base is global_settings else {name: getattr(base, name) for name in dir(base)}
        configured = {**defaults, **vars(layers.pop())}

    # The remaining layers are overrides, of which the outermost wins.
    overridden = {name: value for layer in reversed(layers) for name, value in vars(layer).items()}
    return configured, overridden


def _test_mail() -> dict[str, Any]:
    """Return the settings that Django's test runner uses to stop emails from being sent."""
    mailers = getattr(settings, "MAILERS", None) if django.VERSION >= (6, 1) else None
    if mailers is not None:
        return {"MAILERS": {alias: {"BACKEND": LOCMEM_EMAIL_BACKEND} for alias in mailers}}
    return {"EMAIL_BACKEND": LOCMEM_EMAIL_BACKEND}


def _pickled(values: dict[str, Any]) -> dict[str, bytes]:
    pickled = {}
    for name in filter(str.isupper, values):
        try:
            pickled[name] = pickle.dumps(values[name])
        except Exception as error:
            raise ImproperlyConfigured(
                f"The setting {name} was set in code and cannot be sent to the worker processes ({error}). "
                "Define it in a settings module, or use a value that can be pickled."
            ) from error
    return pickled


def set_up(project: Project | None) -> None:
    """Set up Django in a worker process, which runs the project's code. Without `project`, use the settings module."""
    project = project or Project()
    if not settings.configured:
        _load_settings(project)

    # Under a test, repeat its `override_settings()`. The signal makes Django and pgbus drop what they have cached.
    for name, pickled in project.overridden.items():
        value = pickle.loads(pickled)  # noqa: S301  (from our own supervisor)
        setattr(settings, name, value)
        setting_changed.send(set_up, setting=name, value=value, enter=True)

    for alias, values in project.database_settings.items():
        _use_supervisors_database(alias, values)
    under_test.forbid(project.forbidden_aliases)

    if not apps.ready:  # A rerun of `manage.py` has set Django up already.
        django.setup()


def _use_supervisors_database(alias: str, values: dict[str, Any]) -> None:
    """Update an entry of DATABASES with the supervisor's values, if a test runner has changed them there."""
    entry = settings.DATABASES.get(alias)
    if entry is None or all(entry.get(key, "") == value for key, value in values.items()):
        return
    entry.update(values)

    # `manage.py` may already have connected to the database that the settings named before.
    close_database_connections()


def close_database_connections() -> None:
    """Close this thread's connections. With a psycopg pool, `close()` alone would only return a connection to it."""
    for connection in connections.all(initialized_only=True):
        connection.close()
        if hasattr(connection, "close_pool"):
            connection.close_pool()


def _load_settings(project: Project) -> None:
    """Load the settings from the supervisor's values, else from the settings module, else by rerunning `manage.py`."""
    if project.configured:
        settings.configure(**{name: pickle.loads(value) for name, value in project.configured.items()})  # noqa: S301
        return

    try:
        settings.INSTALLED_APPS  # noqa: B018  (reading any setting imports the settings module)
    except Exception:
        # The module may need something that only `manage.py` does, such as reading a `.env` file.
        if not _run_entry_point(project):
            raise


def _run_entry_point(project: Project) -> bool:
    """Rerun `manage.py` (or its equivalent) with the supervisor's arguments. Return whether it reached `runworker`."""
    global _running_entry_point
    _running_entry_point = True
    try:
        if project.module:
            runpy.run_module(project.module, run_name="__main__", alter_sys=True)
        elif project.script:
            runpy.run_path(project.script, run_name="__main__")
    except _EntryPointReached:  # `runworker` has called `raise_if_rerunning_entry_point()`.
        return True
    except SystemExit:  # Django exits if the settings fail to load. The caller re-raises the original error.
        return False
    finally:
        _running_entry_point = False
    return False


def raise_if_rerunning_entry_point() -> None:
    """Keep a rerun of `manage.py` from starting a second worker. `runworker` calls this before it does anything else."""
    if _running_entry_point:
        raise _EntryPointReached


# --- The `--database` option, which overrides PGBUS["DATABASE"] in the current process ----------------------


def use_database(alias: str) -> None:
    """Make pgbus use the database `alias` in this process. Raise ValueError if the alias is not in DATABASES."""
    if alias not in connections:
        raise ValueError(f"There is no database {alias!r}. DATABASES has {', '.join(sorted(connections))}.")
    if alias == database_alias():
        return
    _replace_setting({**(getattr(settings, "PGBUS", None) or {}), "DATABASE": alias})


@contextmanager
def restoring_database() -> Iterator[None]:
    """Undo `use_database()` at the end of the block, so that the routers choose the alias again if they did before."""
    previous_setting = getattr(settings, "PGBUS", None)
    try:
        yield
    finally:
        if getattr(settings, "PGBUS", None) is not previous_setting:
            _replace_setting(previous_setting or {})


def _replace_setting(value: dict[str, Any]) -> None:
    settings.PGBUS = value
    setting_changed.send(use_database, setting="PGBUS", value=value, enter=True)
