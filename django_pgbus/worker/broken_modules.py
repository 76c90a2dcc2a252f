"""
Keep a worker process from being ready if it cannot import a module that held tasks of its queues.

Say a deploy brings a syntax error into `shop/tasks.py`. The new workers must fail their health checks, so that the old
ones are kept. A module that cannot be imported does not tell which queues its tasks use, so the process looks that up in
what earlier releases of the project have stored.
"""

from __future__ import annotations

from collections.abc import Mapping
from importlib import import_module

from django_pgbus import signals
from django_pgbus.storage.releases import task_modules
from django_pgbus.storage.releases.known import is_in_apps
from django_pgbus.storage.releases.needs import Need, describe_import_error
from django_pgbus.worker.config import ProcessPlan


class BrokenModules:
    """The task modules that this process needs and could not import. `import_errors` are those of its start, by module."""

    def __init__(self, plan: ProcessPlan, import_errors: Mapping[str, BaseException]) -> None:
        self._plan = plan
        self._unchecked_errors = import_errors  # They count as broken until the stored releases show otherwise.
        self.names: set[str] = set()
        self.postponed_job_count = 0
        self._broken_at_start: set[str] = set()

    def check(self) -> None:
        """Find the task modules that the failed imports affect. If none has failed, this runs no statement."""
        if not self._unchecked_errors:
            return

        # A module is needed if it belongs to the same app as a failed import, and an earlier release had tasks in it for a
        # queue that this process serves.
        affected_apps = [module.rpartition(".")[0] for module in self._unchecked_errors]  # `shop` for `shop.tasks`
        for module, queues in task_modules.queues_by_module().items():
            is_needed = is_in_apps(module, affected_apps) and any(self._plan.serves(queue) for queue in queues)
            if not is_needed:
                continue

            # The module may not have been tried at the start, as when `shop.tasks` failed before it could import
            # `shop.billing`, which has the tasks. Import it now to find out whether it is broken too.
            error = self._unchecked_errors.get(module) or _import_error(module)
            if error:
                self._broken_at_start.add(module)
                self._add(module, describe_import_error(error))

        # The failed imports that have led to no needed module stop counting as broken.
        self._unchecked_errors = {}

    def note(self, need: Need | None) -> None:
        """
        Count a module as broken if a job was parked because its import failed. `need` is the code that the job lacks.

        This finds what `check()` misses: a module that is imported only on first use, or whose task was enqueued on a
        queue other than its own.
        """
        if need is not None and need.broken_module:
            self.postponed_job_count += 1  # This makes a `--burst` exit with a failure.
            self._add(need.broken_module, need.import_error)

    def note_success(self, task: str) -> None:
        """Learn from a job that has succeeded that its module can be imported again."""
        # A module that failed at the start stays broken, because only a restart would declare its schedules and rules.
        for module in self.names - self._broken_at_start:
            if task.startswith(f"{module}."):
                self.names.discard(module)

    def troubles(self) -> list[str]:
        """Return the reasons for `/ready`. They omit the errors, because that endpoint is public."""
        # An import that has failed at the start counts too, until `check()` has shown whether the process needs it.
        return [f"cannot import {module}" for module in sorted({*self._unchecked_errors, *self.names})]

    def _add(self, module: str, error: str) -> None:
        if module not in self.names:
            self.names.add(module)
            signals.task_module_broken.send_robust(sender=None, module=module, error=error)


def _import_error(module: str) -> BaseException | None:
    """Import a module, and return what that raises. A module that was deleted is not broken."""
    try:
        import_module(module)
    except ModuleNotFoundError as error:
        # If the missing module is neither this one nor a package above it, this one exists and has a broken import.
        was_deleted = f"{module}.".startswith(f"{error.name}.")
        return None if was_deleted else error
    except (Exception, SystemExit) as error:  # Importing runs the project's code, which may raise anything.
        return error
    return None
