"""Find the tasks that this code has lost while their jobs still wait, so that `migrate` can warn of them."""

from __future__ import annotations

from typing import Final

from django.apps import apps

from django_pgbus.storage.releases import call_shapes, known, sql
from django_pgbus.tasks.declarations import TASKS
from django_pgbus.tasks.lookup import has_broken_module, task_at

# No index leads to the jobs of a task, so only this many rows of each table are read.
MAX_READ_JOBS: Final = 100_000
MAX_TASKS: Final = 1000


def warnings() -> list[str]:
    """Return a warning for each such task. Call this after `migrate` has stored its release. Locks: none."""
    view = known.view()
    return [
        f"The task {row.task} no longer exists, but at least {row.jobs:,} of its jobs "
        f"{'waits' if row.jobs == 1 else 'wait'}. Any that the old workers do not finish will fail.\n"
        "  If you renamed or moved it, leave an alias at the old path. Otherwise let the jobs finish, or cancel them."
        for row in sql.WAITING_TASKS.rows(rows=MAX_READ_JOBS, limit=MAX_TASKS)
        # Ask whose task it is first, because importing another service's module would declare its tasks here.
        if _was_ours(row.task, view) and task_at(row.task) is None and not has_broken_module(row.task)
    ]


def _was_ours(path: str, view: known.View) -> bool:
    """Return whether the task comes from earlier code of this service."""
    installed_apps = [config.name for config in apps.get_app_configs()]
    declaring = [
        (release, declaration.module)
        for release in view.releases
        # A feature's task may be among the signatures only.
        if (declaration := release.declared(TASKS.name).get(path) or release.declared(call_shapes.KIND).get(path))
    ]
    if not declaring:  # Its module is one that neither `migrate` nor a starting worker imports.
        return known.is_in_apps(path, installed_apps)

    # Say a container with old code runs `migrate` again. It lacks the tasks of newer releases, but has not lost them, so
    # only releases that are no newer than this code count. `migrate` has just stored this code as the latest deployment.
    own_release = max(view.releases, key=lambda release: release.deployed_at)
    return any(
        release.deployed_at <= own_release.dates_from and release.is_same_service(installed_apps, module)
        for release, module in declaring
    )
