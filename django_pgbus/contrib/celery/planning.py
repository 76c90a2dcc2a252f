"""Translate the settings of Celery's worker into defaults for `runworker`. See `worker.config.make_plan()`."""

from __future__ import annotations

from typing import Any, Final

from django.core.exceptions import ImproperlyConfigured

from django_pgbus.conf import PROCESS, THREAD, get_settings
from django_pgbus.contrib.celery import sending
from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.worker.config import CELERY_POOLS, PoolDefaults
from django_pgbus.worker.cpus import usable_cpus

# The pool for each alias and module of Celery's pools. "solo" needs a main thread too, so it gets a single child.
KINDS: Final = CELERY_POOLS | dict.fromkeys(("thread", "gevent", "eventlet"), THREAD)
POOL_SETTINGS: Final = ("worker_concurrency", "worker_max_tasks_per_child", "worker_max_memory_per_child")

queue_name: Final = sending.queue_name


def pool_name(conf: Any) -> str:
    """Return the short name of `worker_pool`, which may be an alias, a class or its path."""
    setting = conf.worker_pool or "prefork"
    path = setting if isinstance(setting, str) else setting.__module__
    return path.removeprefix("celery.concurrency.").replace(":", ".").partition(".")[0]


def chosen_pool(option: str | None) -> str:
    """Return THREAD or PROCESS for Celery's tasks. As in Celery, the option `--pool` overrides `worker_pool`."""
    return KINDS.get(option or pool_name(celery_app().conf), PROCESS)


def prefetches(conf: Any) -> bool:
    """Return whether Celery's settings let a worker prefetch its tasks. An environment variable gives a string."""
    return str(conf.worker_prefetch_multiplier).strip() != "1" and not conf.get("worker_disable_prefetch")


def pool_defaults(option: str | None) -> PoolDefaults | None:
    """Return the defaults that Celery's settings give the pools, or None if none apply. `option` is that of `--pool`."""
    if not get_settings().CELERY_APP:
        return None
    # `--pool threads` is Celery's spelling, so the pool gets its size from `worker_concurrency`, as in `celery worker`.
    if option == "threads":
        return PoolDefaults(threads=_count(celery_app().conf, "worker_concurrency"))
    # If pgbus's own `--pool thread` or the setting `worker_pool` selects threads, the worker keeps its usual number of them.
    if chosen_pool(option) == THREAD:
        return None
    app = celery_app()
    children, max_jobs, max_kibibytes = (_count(app.conf, name) for name in POOL_SETTINGS)
    is_solo = option is None and pool_name(app.conf) == "solo"
    return PoolDefaults(
        tasks=frozenset(app.tasks),
        children=1 if is_solo else children,
        max_jobs=max_jobs,
        max_memory=max_kibibytes * 1024 if max_kibibytes else None,
    )


def _count(conf: Any, name: str) -> int | None:
    """Return a setting as a positive number, or None if it is unset or 0. An environment variable gives a string."""
    if name == "worker_concurrency" and str(conf.get(name)).strip().lower() == "auto":
        return usable_cpus()
    try:
        if (number := int(conf.get(name) or 0)) >= 0:
            return number or None
    except (TypeError, ValueError, OverflowError):
        pass
    raise ImproperlyConfigured(f"The Celery setting {name} must be a positive number, got {conf.get(name)!r}.")
