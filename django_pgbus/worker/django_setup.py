"""
Setting up Django in a worker process as it is set up in the supervisor.

A spawned process imports the settings module anew. Three things do not reach it that way:

- What `manage.py` does in `main()` to prepare the settings. If they cannot be loaded, the process runs that script
  again, up to the point where `runworker` would begin.
- The arguments of `settings.configure()` in any other program. They are sent along.
- What a test runner has changed. The names of the databases are always sent along, so that a process never works on
  another database than its supervisor; under a test, so are the overridden settings.
"""

from __future__ import annotations

import pickle
import runpy
import sys
from dataclasses import dataclass, field
from typing import Any, Final

import django
from django.apps import apps
from django.conf import UserSettingsHolder, global_settings, settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.db import connections

from django_pgbus.worker import under_test

MEMORY_MAIL: Final = "django.core.mail.backends.locmem.EmailBackend"
# Outside tests these are read anew by each process: credentials may be rotated.
ADDRESS: Final = ("HOST", "PORT", "USER", "PASSWORD")

_running_entry_point = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Project:
    """What a worker process cannot read from the settings module. It may hold secrets, so it shows no values."""

    script: str | None = None  # path of the program whose command line started the worker
    module: str | None = None  # its name instead, if it was run with `python -m`
    databases: dict[str, dict[str, Any]] = field(default_factory=dict, repr=False)
    forbidden: tuple[str, ...] = ()  # aliases
    # Pickled one by one: loading a value may import code that needs the settings.
    configured: dict[str, bytes] = field(default_factory=dict, repr=False)
    overridden: dict[str, bytes] = field(default_factory=dict, repr=False)


class _EntryPointReached(BaseException):
    """Leaves the project's script once it has set Django up."""


def describe(*, from_command_line: bool) -> Project:
    """Return the project as this process has it; raises ImproperlyConfigured."""
    in_test = under_test.is_test_run()
    if in_test:
        under_test.check_test_can_start_worker()
    for_test = under_test.adopt_test_databases() or in_test
    script, module = _entry_point() if from_command_line and not in_test else (None, None)
    configured, overridden = _set_in_code()
    keys = ("NAME", *ADDRESS) if for_test else ("NAME",)
    return Project(
        script=script,
        module=module,
        databases={alias: {key: connections[alias].settings_dict[key] for key in keys} for alias in connections},
        forbidden=tuple(under_test.real_aliases()) if for_test else (),
        configured={} if script or module else _pickled(configured),
        overridden=_pickled({**_test_mail(), **overridden}) if for_test else {},
    )


def _entry_point() -> tuple[str | None, str | None]:
    main = sys.modules["__main__"]
    if spec := getattr(main, "__spec__", None):
        return None, spec.name
    return getattr(main, "__file__", None), None


def _set_in_code() -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the settings from `settings.configure()`, and those from `override_settings()`."""
    layers: list[Any] = [vars(settings)["_wrapped"]]
    while isinstance(layers[-1], UserSettingsHolder):
        layers.append(layers[-1].default_settings)
    base = layers.pop()
    configured = {}
    if not getattr(base, "SETTINGS_MODULE", None):
        defaults = {} if base is global_settings else {name: getattr(base, name) for name in dir(base)}
        configured = {**defaults, **vars(layers.pop())}
    overridden = {name: value for layer in reversed(layers) for name, value in vars(layer).items()}
    return configured, overridden


def _test_mail() -> dict[str, Any]:
    """Return the settings with which Django's test runner keeps mail from being sent."""
    if django.VERSION >= (6, 1) and (mailers := getattr(settings, "MAILERS", None)) is not None:
        return {"MAILERS": {alias: {"BACKEND": MEMORY_MAIL} for alias in mailers}}
    return {"EMAIL_BACKEND": MEMORY_MAIL}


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
    """Set up Django in a worker process."""
    project = project or Project()
    if not settings.configured:
        _load_settings(project)
    for name, pickled in project.overridden.items():
        value = pickle.loads(pickled)  # noqa: S301  (from our own supervisor)
        setattr(settings, name, value)
        setting_changed.send(set_up, setting=name, value=value, enter=True)
    for alias, values in project.databases.items():
        entry = settings.DATABASES.get(alias)
        if entry is not None and any(entry.get(key, "") != value for key, value in values.items()):
            entry.update(values)
            for connection in connections.all(initialized_only=True):  # The script may have connected already.
                connection.close()
                if hasattr(connection, "close_pool"):
                    connection.close_pool()
    under_test.forbid(project.forbidden)
    if not apps.ready:
        django.setup()


def _load_settings(project: Project) -> None:
    if project.configured:
        settings.configure(**{name: pickle.loads(value) for name, value in project.configured.items()})  # noqa: S301
        return
    try:
        settings.INSTALLED_APPS  # noqa: B018
    except Exception:
        if not _run_entry_point(project):
            raise


def _run_entry_point(project: Project) -> bool:
    """Run the project's script with the supervisor's arguments, and return whether it got as far as `runworker`."""
    global _running_entry_point
    _running_entry_point = True
    try:
        if project.module:
            runpy.run_module(project.module, run_name="__main__", alter_sys=True)
        elif project.script:
            runpy.run_path(project.script, run_name="__main__")
    except _EntryPointReached:
        return True
    except SystemExit:  # Django's answer to settings that do not load; the caller has the reason.
        return False
    finally:
        _running_entry_point = False
    return False


def leave_entry_point() -> None:
    """Return to `set_up` if it is running the project's script; otherwise do nothing."""
    if _running_entry_point:
        raise _EntryPointReached
