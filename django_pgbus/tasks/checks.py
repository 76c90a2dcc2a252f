"""
System checks for the `TASKS` setting and the project's tasks.

They are defined here rather than in `django_pgbus.checks`, which registers the other checks, because
`PgbusBackend.check()` needs to call one of them.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from django.apps import apps
from django.core.checks import CheckMessage, Error, Warning
from django.db import router

from django_pgbus import features
from django_pgbus.compat import AnyTask
from django_pgbus.conf import database_alias
from django_pgbus.exceptions import InvalidQueue
from django_pgbus.reprs import first_few
from django_pgbus.tasks import key_arguments, key_decorators, key_mistakes, key_source, unused_rules
from django_pgbus.tasks.lookup import loaded_task
from django_pgbus.tasks.policy import checked_queue
from django_pgbus.tasks.registry import task_modules
from django_pgbus.tasks.rules import Rule, rules_of
from django_pgbus.tasks.task import transactional_paths


def check_backend(backend: Any) -> Iterator[CheckMessage]:
    """Yield the problems with one entry of TASKS. Django calls this through `PgbusBackend.check()`."""
    setting = f"TASKS[{backend.alias!r}]"
    if not apps.is_installed("django_pgbus"):
        yield Error(
            f"{setting} uses PgbusBackend, but its app is not installed.",
            hint='Add "django_pgbus" to INSTALLED_APPS and run migrate.',
            id="pgbus.E006",
        )
    for name in sorted(backend.queues, key=str):
        try:
            checked_queue(name)
        except InvalidQueue as error:
            yield Error(f"{setting}['QUEUES']: {error}", hint="Rename the queue.", id="pgbus.E011")
    if backend.options:
        yield Warning(
            f"{setting}['OPTIONS'] has no effect: {', '.join(map(str, backend.options))}.",
            hint="Configure pgbus in the PGBUS setting.",
            id="pgbus.W006",
        )


def check_transactional() -> Iterator[CheckMessage]:
    """
    Yield a message if the pgbus tables and the project's models use different databases.

    A transaction covers one database, so enqueues and transactional tasks would not be atomic with those models' writes.
    """
    alias = database_alias()
    models = [model for model in apps.get_models() if model._meta.managed and model._meta.app_label != "pgbus"]
    other_models = sorted(model._meta.label for model in models if router.db_for_write(model) != alias)
    if not other_models:
        return

    tasks = first_few(sorted(transactional_paths))
    if not transactional_paths:
        yield Warning(
            f"Jobs and events are stored in the database {alias!r}, but these models are not: {first_few(other_models)}. "
            "Rolling back a transaction on their database does not undo the jobs that were enqueued during it.",
            hint="Use the same database for pgbus, or enqueue in transaction.on_commit() and silence this check.",
            id="pgbus.W011",
        )
    elif len(other_models) == len(models):
        yield Error(
            f"Transactional tasks ({tasks}) run in a transaction on {alias!r}, where the project has no models.",
            hint="Use the same database for pgbus and the models, or remove transactional=True.",
            id="pgbus.E010",
        )
    else:
        yield Warning(
            f"Transactional tasks ({tasks}) run in a transaction on {alias!r}. Their writes to {first_few(other_models)} "
            "are not part of that transaction.",
            hint="Make sure that these tasks do not write to those models, then silence this check.",
            id="pgbus.W003",
        )


def check_imported() -> Iterator[CheckMessage]:
    """Yield the warnings about what any module may declare. Call this after importing the project's tasks."""
    for check in (check_rules, *features.collect("checks", "CHECKS_AFTER_IMPORTS")):
        yield from check()


def check_rules() -> Iterator[CheckMessage]:
    """Yield a warning for each imported rule that has no effect, or whose key function does not fit its task."""
    for unused in unused_rules.find():
        yield Warning(
            f"@{unused.decorator} on {unused.path} has no effect, because that function is not a @task.",
            hint="Move the work and the decorator to a @task function, and enqueue it from the handler or Celery task. "
            "If order matters, enqueue it where you publish the event or send the Celery task, because those run in "
            "any order. In a stream handler, use consume(key=...) for order. "
            "A decorator between this one and @task must use functools.wraps().",
            id="pgbus.W038",
        )
    for path, module in sorted(task_modules.items()):
        if task := loaded_task(module, path):
            for rule in rules_of(task):
                yield from _check_key_function(task, rule)


def _check_key_function(task: AnyTask, rule: Rule) -> Iterator[CheckMessage]:
    """
    Yield a warning if the rule's key function could fail, or get the wrong argument, in a valid call of the task.

    The key function is the `key=` of a rule such as `@limits_concurrency`. It is called with the task's arguments.
    """
    if not callable(rule.key):
        return
    key_signature = key_arguments.signature_of(rule.key)
    if key_signature is None:
        return
    task_signature = key_arguments.signature_of_task(task)
    # A default that differs from the task's is harmless if the function never reads that parameter, so hide it.
    key_signature = key_source.align_unused_defaults(rule.key, key_signature, task_signature)

    # Under a decorator that may add or consume arguments, callers may pass other arguments than the function takes.
    # `candidates` are the signatures that they may have to follow. Without such a decorator, there are none.
    if candidates := key_decorators.candidate_signatures(task):
        if not key_decorators.is_certain(key_signature, task_signature, candidates):
            remedy = key_decorators.remedy(key_signature, task_signature, candidates)
            yield Warning(
                f"The key function of {rule.decorator} on {task.module_path} may get the wrong argument, because "
                "a decorator of the task's function may add or consume arguments.",
                hint="Name the arguments in the order in which callers pass them to enqueue(). "
                f"Write {remedy}. Stored jobs keep their keys.",
                id="pgbus.W039",
            )
    elif problem := key_mistakes.problem(key_signature, task_signature):
        suggestion = key_mistakes.suggestion(key_signature, task_signature)
        yield Warning(
            f"The key function of {rule.decorator} on {task.module_path} does not fit the task: it {problem}.",
            hint=f"Write `key={suggestion}: ...`. Stored jobs keep their keys.",
            id="pgbus.W039",
        )
