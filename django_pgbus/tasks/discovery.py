"""Import the modules of the installed apps that declare handlers, streams or schedules."""

from __future__ import annotations

from collections.abc import Sequence
from importlib import import_module
from typing import Final

from django.apps import apps
from django.utils.module_loading import module_has_submodule

from django_pgbus import signals

# The modules to import from each app. Streams come first, because handlers may refer to them.
MODULES: Final = ("streams", "handlers")


def autodiscover(modules: Sequence[str] = MODULES, *, send_signal: bool = True) -> dict[str, Exception]:
    """
    Import these modules from every installed app. Return {module name: exception} for the imports that failed.

    A failed import does not stop the others. It sends the `handlers_not_loaded` signal, unless `send_signal` is false.
    """
    failed: dict[str, Exception] = {}
    for app in apps.get_app_configs():
        for module in modules:
            if app.module is None or not module_has_submodule(app.module, module):
                continue
            name = f"{app.name}.{module}"
            try:
                import_module(name)
            except KeyboardInterrupt:
                raise
            except BaseException as error:  # Importing runs the project's code, which may call sys.exit().
                failed[name] = (
                    error if isinstance(error, Exception) else ImportError(f"Importing the module raised {error!r}.")
                )
                if send_signal:
                    signals.handlers_not_loaded.send_robust(
                        sender=None, app=app.name, module=module, exception=failed[name]
                    )
    return failed
