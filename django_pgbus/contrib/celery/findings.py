"""
The differences that a Celery project meets on pgbus. The system checks and `pgbus celery-check` both report this list.

Everything here also works before the project switches its broker to `pgbus://`: on any broker, without this package's app,
and without a connection. `project.sources` has what a search of the source has found, with files and lines.
"""

from __future__ import annotations

import os
import re
import sys
import weakref
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.util import find_spec
from typing import Any, Final

from celery import signals
from celery.app import backends
from celery.app.defaults import DEFAULTS
from celery.app.routes import MapRoute
from django.apps import apps
from django.conf import settings
from django.db import connections, router
from kombu.common import Broadcast

from django_pgbus.conf import THREAD, database_alias, get_settings
from django_pgbus.contrib.celery import bootsteps, caller, planning, sending, task_classes
from django_pgbus.contrib.celery.discovery import follows_setting, loaded_apps, transport_of
from django_pgbus.contrib.celery.lookup import rate_of
from django_pgbus.contrib.celery.sources import Sources
from django_pgbus.contrib.celery.url import url_problem
from django_pgbus.exceptions import InvalidQueue
from django_pgbus.storage.postgres.tenants import in_tenant_schema

OTHER_SETTINGS: Final = "(worker|broker)_.*"
# The settings of Celery's worker and broker, with the hint for each. The first pattern that matches applies.
# None marks those that are honoured, or that tune something that pgbus does not need. Celery applies all other settings.
SETTINGS: Final = {
    "worker_concurrency": "The tasks run in threads, because of worker_pool. Use `runworker -c`.",
    "worker_pool": "Use 'prefork', 'solo' or 'threads'. With a pool of your own, the tasks run as with 'prefork'.",
    "worker_pool_start_method": "Use PGBUS['POOL_START_METHOD'].",
    "worker_autoscaler": "The number of children is fixed. Set worker_concurrency.",
    "worker_max_tasks_per_child": "Threads have no children. Use `runworker --max-jobs`.",
    "worker_max_memory_per_child": "Threads have no children. Use `runworker --max-memory`, with the suffix K.",
    "worker_soft_shutdown_timeout": "Use `runworker --grace`.",
    "worker_prefetch_multiplier": "Only 1 has an effect: it turns prefetching off. Otherwise run times decide.",
    "task_protocol": "Remove the setting. Sending fails with any protocol but 2.",
    "worker_direct": "Give each worker a queue of its own with `runworker --queues`.",
    "worker_send_task_events|task_send_sent_event": "Flower gets no events. Use the admin and the metrics.",
    "worker_enable_remote_control": "Remove the setting. revoke() and inspect() work through the database.",
    "worker_(disable_rate_limits|deduplicate_successful_tasks|hijack_root_logger|(task_)?log_.*|state_db)": None,
    "worker_(.*prefetch.*|.*_on_connection_loss|enable_soft_shutdown_on_idle|lost_wait)": None,
    "worker_(pool_.*|proc_alive_timeout|timer.*|eta_task_limit|detect_quorum_queues|redirect_stdouts.*)": None,
    "broker_((read_|write_)?url|transport.*|connection_.*|channel_error_retry|failover_strategy|heartbeat.*|pool_.*)": None,
    "broker_(use_ssl|login_method|native_delayed_delivery_queue_type|host|port|user|password|vhost)": None,
    OTHER_SETTINGS: "Remove the setting. See `runworker --help` for the options of workers.",
}
BREAKING_SETTINGS: Final = frozenset({"task_protocol", "worker_direct"})
HARMLESS_SETTINGS: Final = frozenset(
    {"worker_send_task_events", "task_send_sent_event", "worker_enable_remote_control", "worker_prefetch_multiplier"}
)
REDIS_ORDER_OPTIONS: Final = frozenset({"priority_steps", "queue_order_strategy"})
PREFIX_OPTIONS: Final = frozenset({"global_keyprefix", "queue_name_prefix"})
UNSENT_SIGNALS: Final = r"heartbeat_sent|beat_embedded_init|eventlet_.*"
# The modules of the result backends that notice a missing library only in their constructor, and do not connect there.
BACKENDS_SAFE_TO_BUILD: Final = frozenset({"celery.backends.redis", "celery.backends.cache"})


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """
    One difference. The letter in its id is its level as a system check.

    names: the tasks, queues or places that it concerns.
    blocks: whether work would fail, be lost or run in another order. Such a project is not ready.
    is_check: whether the system checks report it too. They run before most commands, so they omit what needs no change.
    is_local: whether the cause may be a library that only this machine lacks. Such an error does not stop `migrate`.
    """

    id: str
    message: str
    hint: str
    names: Sequence[str] = ()
    blocks: bool = True
    is_check: bool = True
    is_local: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Project:
    """What is known about a project. Only some commands fill `tasks`, and only `celery-check` fills `sources`."""

    app: Any
    tasks: Mapping[str, Any] = field(default_factory=dict)
    # False if the tasks were not loaded or an import has failed. A name that `tasks` lacks may then still be the project's.
    has_all_tasks: bool = False
    sources: Sources = field(default_factory=Sources)

    @property
    def has_switched(self) -> bool:
        """Return whether the app sends to pgbus."""
        return transport_of(self.app) == "pgbus"


def not_loaded(error: BaseException) -> Finding:
    """Return the finding for an app or a task module that cannot be imported."""
    return Finding(
        id="pgbus.E020",
        message="Workers cannot run Celery tasks, because the Celery app cannot be loaded: "
        f"{type(error).__name__}: {error}",
        hint="Set PGBUS['CELERY_APP'] to what you pass to `celery -A`, and check that its task modules import.",
    )


def findings(project: Project) -> Iterator[Finding]:
    """Yield each difference that the project meets, or would meet once its app sends to pgbus."""
    for part in (
        _broker_url,
        _result_backend,
        _routers,
        _other_apps,
        _settings,
        _transport_options,
        _priorities,
        _tasks,
        _queues,
        _foreign_tasks,
        _transactions,
        _singleton_locks,
        _serializers,
        _extensions,
        _control,
        _settings_module,
        _broker_clients,
        _driver,
    ):
        yield from part(project)


def _broker_url(project: Project) -> Iterator[Finding]:
    urls = project.app.conf.broker_write_url or ()
    for url in urls.split(";") if isinstance(urls, str) else urls:
        if url.startswith("pgbus:") and (problem := url_problem(url)):
            yield Finding(
                id="pgbus.E024", message=f"Every send fails. {problem}", hint="Set CELERY_BROKER_URL = 'pgbus://'."
            )


def _result_backend(project: Project) -> Iterator[Finding]:
    app = project.app
    backend_setting = app.backend_cls or app.conf.result_backend
    # A later assignment may have replaced the copy that the source shows.
    copies_broker = (
        project.sources.copied_brokers
        and backend_setting
        and backend_setting in (app.conf.broker_url, app.conf.broker_write_url)
    )
    if re.match(r"rpc\b|.*\bRPCBackend$", str(backend_setting)):
        yield Finding(
            id="pgbus.E021",
            message="Celery's result backend is rpc://, which needs reply queues that pgbus lacks. Results would be lost.",
            hint="Install django-celery-results and set CELERY_RESULT_BACKEND = 'django-db', or remove the setting.",
        )
    elif str(backend_setting).startswith("pgbus:") or (copies_broker and not project.has_switched):
        yield Finding(
            id="pgbus.E023",
            message="Celery's result backend copies the broker's URL, but pgbus:// stores no results. Every send fails.",
            hint="Set CELERY_RESULT_BACKEND to the URL of Redis, or install django-celery-results and set it to "
            "'django-db'.",
            names=project.sources.copied_brokers,
        )
    elif error := _backend_error(app, backend_setting):
        yield Finding(
            id="pgbus.E023",
            message=f"Celery's result backend cannot be loaded, so every send fails: {error}",
            hint="Correct CELERY_RESULT_BACKEND, or install what it needs. 'django-db' needs 'django_celery_results' in "
            "INSTALLED_APPS.",
            is_local=True,
        )
    elif backend_setting and backend_setting == app.conf.broker_write_url:
        yield Finding(
            id="pgbus.I020",
            message="Celery's result backend has the same URL as the broker. It needs that server after the switch too.",
            hint="Keep that URL in CELERY_RESULT_BACKEND. Later, install django-celery-results and set it to 'django-db'.",
            blocks=False,
            is_check=False,
        )


def _backend_error(app: Any, backend_setting: Any) -> str | None:
    """Return the error that loading the result backend raises, or None if it loads."""
    try:
        backend, url = backends.by_url(backend_setting, app.loader)
        # Importing the class does not reveal that the client library of Redis or memcached is missing, but building it
        # does. Any other backend is only imported, because its constructor might connect or write.
        if backend.__module__ in BACKENDS_SAFE_TO_BUILD:
            backend(app=app, url=url)
    except Exception as error:  # Each backend has its own errors.
        # The error may quote a URL, so mask its user and password.
        return re.sub(r"[^\s'\"/]*@", "***@", f"{type(error).__name__}: {' '.join(str(error).split())}")
    return None


def _routers(project: Project) -> Iterator[Finding]:
    alias = database_alias()
    hints = {}
    if apps.is_installed("django_pgbus.contrib.celery"):
        hints["model"] = apps.get_model("pgbus_celery", "CeleryId")
    elif hasattr(settings, "SHARED_APPS"):
        # The project uses django-tenants, whose router raises when it is asked about an app that is not installed.
        return
    # django-tenants runs the checks again in each tenant's schema. The routers rightly refuse the table there, because it
    # belongs in the public schema only.
    if not in_tenant_schema(connections[alias]) and not router.allow_migrate(
        alias, "pgbus_celery", model_name="celeryid", **hints
    ):
        yield Finding(
            id="pgbus.E009",
            message=f"The routers do not allow the table of the app 'pgbus_celery' to be created on {alias!r}.",
            hint="Route this app like 'django_pgbus'. With django-tenants, list both in SHARED_APPS.",
        )


def _other_apps(project: Project) -> Iterator[Finding]:
    """Report the other apps that stay on another broker, and their tasks that the workers' app would not know."""
    # `tasks` is empty only in a command that has not loaded the tasks, because a loaded app has Celery's built-in ones.
    # Such a command has not imported the modules that may hold other apps either, so it looks for none.
    app_paths = loaded_apps() if project.tasks else {}
    app_creations = project.sources.app_creations
    paths_that_copy_setting = {
        f"{creation.module}:{creation.variable}" for creation in app_creations if creation.copies_setting
    }
    on_other_brokers = []
    missing_tasks = set()
    for app, path in app_paths.items():
        # An eager app runs its tasks in the caller, so its broker does not matter.
        if app is project.app or app.conf.task_always_eager:
            continue
        will_switch_too = not project.has_switched and (path in paths_that_copy_setting or follows_setting(app))
        if transport_of(app) != "pgbus" and not will_switch_too:
            on_other_brokers.append(f"{path} on {transport_of(app)}")
        elif app.finalized and project.has_all_tasks:
            missing_tasks |= app.tasks.keys() - project.tasks.keys()

    # Only the source shows an app that is created in a function, or whose module is not imported.
    loaded_modules = {path.partition(":")[0] for path in app_paths.values()}
    for creation in app_creations:
        if creation.module not in loaded_modules and not (creation.copies_setting or creation.reads_settings):
            on_other_brokers.append(creation.place)

    if on_other_brokers:
        yield Finding(
            id="pgbus.W027",
            message="Another Celery app has a broker of its own. `runworker` does not receive the tasks that it sends.",
            hint="Remove its broker, and call config_from_object('django.conf:settings', namespace='CELERY') on it. If "
            "it serves another system, silence this check.",
            names=on_other_brokers,
        )
    if missing_tasks:
        yield Finding(
            id="pgbus.W031",
            message="Another Celery app has tasks that the app of the workers lacks, so their jobs would fail.",
            hint="Declare them with @shared_task, or run workers whose PGBUS['CELERY_APP'] is that app on their queues.",
            names=sorted(missing_tasks),
        )


def _settings(project: Project) -> Iterator[Finding]:
    conf = project.app.conf
    prefix = conf.prefix or ""  # such as "CELERY_", if the app reads Django's settings
    set_names = {
        key.removeprefix(prefix).lower() for key in conf if key.islower() or (prefix and key.startswith(prefix))
    }
    pool = planning.KINDS.get(planning.pool_name(conf))  # None for a pool of the project's own
    honoured_names = {"worker_pool"} if pool else set()
    # These settings configure the pool's children, so only a pool of threads ignores them.
    if pool != THREAD:
        honoured_names.update(planning.POOL_SETTINGS)
    if not planning.prefetches(conf):
        honoured_names.add("worker_prefetch_multiplier")
    for name in sorted((set_names | set(DEFAULTS)) - honoured_names):
        hint = next((hint for pattern, hint in SETTINGS.items() if re.fullmatch(pattern, name)), None)
        if hint == SETTINGS[OTHER_SETTINGS] and name not in DEFAULTS:
            continue  # Celery does not know it either, so it is the project's own.
        # No hint means that the setting is honoured or unneeded. A setting that has its default is no difference either.
        if hint and conf.get(name) not in (None, DEFAULTS.get(name)):
            yield Finding(
                id="pgbus.W022",
                message=f"The Celery setting {name} has no effect on `runworker`.",
                hint=hint,
                blocks=name in BREAKING_SETTINGS,
                is_check=name not in HARMLESS_SETTINGS,
            )
    if os.environ.get("REMAP_SIGTERM"):
        yield Finding(
            id="pgbus.W022",
            message="Celery's environment variable REMAP_SIGTERM has no effect on `runworker`.",
            hint="Remove it. To requeue tasks with acks_late before the platform kills the worker, use `runworker --grace`.",
            blocks=False,
        )
    if find_spec("flower") and not (conf.worker_send_task_events or conf.task_send_sent_event):
        yield Finding(
            id="pgbus.I021",
            message="Flower is installed, but gets no events from `runworker`.",
            hint="Use the admin and the metrics.",
            blocks=False,
            is_check=False,
        )


def _transport_options(project: Project) -> Iterator[Finding]:
    options = project.app.conf.broker_transport_options or {}
    for name in sorted(filter(options.get, PREFIX_OPTIONS)):
        yield Finding(
            id="pgbus.E032",
            message=f"The transport option {name} has no effect. Deployments that share a database run each other's tasks.",
            hint="Give each deployment its own database, or its own task_default_queue and `runworker -Q`. Then remove "
            "the option.",
        )
    if "visibility_timeout" in options:
        yield Finding(
            id="pgbus.I022",
            message="The transport option visibility_timeout has no effect. A worker renews its leases, so neither a "
            "long task nor a distant eta is delivered twice.",
            hint="PGBUS['VISIBILITY_TIMEOUT'] sets how soon a lost worker is noticed. It need not exceed your longest task.",
            blocks=False,
            is_check=False,
        )
    if options.get("queue_order_strategy") in {"priority", "sorted"}:
        yield Finding(
            id="pgbus.I022",
            message="The transport option queue_order_strategy does not rank the queues of `runworker -Q`.",
            hint="Use `runworker --queues a,b`, which empties the first queue first.",
            blocks=False,
            is_check=False,
        )
    # `sep` only accompanies `priority_steps`, as part of the names of Redis's lists.
    if other_options := sorted(options.keys() - PREFIX_OPTIONS - REDIS_ORDER_OPTIONS - {"visibility_timeout", "sep"}):
        yield Finding(
            id="pgbus.I022",
            message="Some transport options tune only the old broker.",
            hint="Remove them after the switch. DATABASES configures the connection.",
            names=other_options,
            blocks=False,
            is_check=False,
        )


def _routes(app: Any) -> Iterator[tuple[Any, Mapping[str, Any]]]:
    """
    Yield each pattern of `task_routes` with its options. A router that is a function has no patterns.

    Celery's `MapRoute` keeps exact names in `map`, and compiled patterns in `patterns`.
    Test: test_checks.py::test_settings_that_would_misdirect_work_are_reported
    """
    for route in app.amqp.routes:
        if isinstance(route, MapRoute):
            for pattern, options in (route.map | route.patterns).items():
                yield pattern, options if isinstance(options, Mapping) else {"queue": options}


def _beat_entries(app: Any) -> Iterator[tuple[str, str, Mapping[str, Any]]]:
    """Yield the name, task and options of each entry of `beat_schedule`."""
    for name, entry in (app.conf.beat_schedule or {}).items():
        if isinstance(entry, Mapping) and "task" in entry:
            yield name, entry["task"], entry.get("options") or {}


def _priorities(project: Project) -> Iterator[Finding]:
    app = project.app
    default = app.conf.task_default_priority
    if project.has_switched:
        # The old broker is unknown. RabbitMQ has priorities only in queues with these options, so assume Redis without them.
        arguments = {name for queue in app.amqp.queues.values() for name in queue.queue_arguments or ()}
        is_redis = not (app.conf.task_queue_max_priority or arguments & {"x-max-priority", "x-queue-type"})
    else:
        is_redis = transport_of(app) in {"redis", "rediss", "redis+socket", "sentinel"}
    # With one of these options, the transport keeps the order of Redis, so nothing changes.
    if not is_redis or REDIS_ORDER_OPTIONS & (app.conf.broker_transport_options or {}).keys():
        return
    uses = [
        *(["task_default_priority"] if default else ()),
        *(name for name, task in sorted(project.tasks.items()) if task.priority not in {None, default}),
        *(["task_routes"] if any(options.get("priority") for _, options in _routes(app)) else ()),
        *(f"the beat entry {name}" for name, _, options in _beat_entries(app) if options.get("priority")),
        *project.sources.priorities,
    ]
    if uses:
        yield Finding(
            id="pgbus.W029",
            message="Redis runs the lowest priority first, but pgbus runs the highest first, as RabbitMQ does.",
            hint="To keep the order of Redis, add 'priority_steps': [0, 3, 6, 9] to CELERY_BROKER_TRANSPORT_OPTIONS. To "
            "confirm the other order, set CELERY_TASK_QUEUE_MAX_PRIORITY after the switch.",
            names=uses,
        )


def _tasks(project: Project) -> Iterator[Finding]:
    problems: dict[str, list[str]] = defaultdict(list)
    batched_tasks = []
    rate_limited_tasks = []
    for name, task in sorted(project.tasks.items()):
        if task_classes.is_batched(task):
            batched_tasks.append(name)
        elif task.Strategy != task_classes.DEFAULT_STRATEGY:
            problems["A custom Strategy is not used."].append(name)
        try:
            if rate_of(task):
                rate_limited_tasks.append(f"{name} ({task.rate_limit})")
        except ValueError as error:
            problems[str(error)].append(name)
    for problem, names in problems.items():
        yield Finding(id="pgbus.W023", message=problem, hint="Correct or remove the option.", names=names)
    if batched_tasks:
        yield Finding(
            id="pgbus.W023",
            message="Workers refuse the jobs of celery-batches, because they run each message on its own.",
            hint="Make each a plain task that takes the arguments of one call.",
            names=batched_tasks,
        )
    if rate_limited_tasks:
        yield Finding(
            id="pgbus.I023",
            message="A rate_limit applies to all workers together, not to each.",
            hint="Multiply each rate_limit by the number of Celery workers that run the task.",
            names=rate_limited_tasks,
            blocks=False,
            is_check=False,
        )


def named_queues(app: Any, tasks: Mapping[str, Any]) -> set[str]:
    """Return Celery's names of the queues in the app's settings, routes and beat entries, and in the tasks' options."""
    names = [*app.amqp.queues, *(options.get("queue") for _, options in _routes(app))]
    names += [options.get("queue") for _, _, options in _beat_entries(app)]
    names += [getattr(task, "queue", None) for task in tasks.values()]
    return set(map(_name_of, names)) - {""}


def _queues(project: Project) -> Iterator[Finding]:
    app = project.app
    unusable_queues = []
    queues_by_argument: dict[str, list[str]] = defaultdict(list)
    for name, queue in sorted(app.amqp.queues.items()):
        if isinstance(queue, Broadcast) or (queue.exchange and queue.exchange.type == "headers"):
            unusable_queues.append(queue.alias or name)
        # These two lose nothing, because every pgbus queue has priorities and is durable.
        for argument in sorted({*(queue.queue_arguments or ())} - {"x-max-priority", "x-queue-type"}):
            queues_by_argument[argument].append(name)
    if unusable_queues:
        yield Finding(
            id="pgbus.W023",
            message="Sending to a Broadcast queue or headers exchange fails.",
            hint="Use a direct or topic exchange. To reach every worker, give each one a queue, and send to them all.",
            names=unusable_queues,
        )
    for argument, names in queues_by_argument.items():
        yield Finding(
            id="pgbus.W023",
            message=f"The queue argument {argument} has no effect.",
            hint="Remove the argument. Send with expires= to limit a wait. Failed tasks become dead letters.",
            names=names,
        )
    encoded_names = []
    for name in sorted(named_queues(app, project.tasks)):
        try:
            if (pgbus_name := sending.queue_name(name)) != name:
                encoded_names.append(f"{name} as {pgbus_name}")
        except InvalidQueue as error:
            yield Finding(id="pgbus.W023", message=f"Sending to a queue fails: {error}", hint="Rename the queue.")
    if encoded_names:
        yield Finding(
            id="pgbus.I024",
            message="The admin, the metrics and `runworker --queues` use an encoded name for some queues.",
            hint="Pass Celery's names to `runworker -Q`, or rename the queues.",
            names=encoded_names,
            blocks=False,
            is_check=False,
        )


def _foreign_tasks(project: Project) -> Iterator[Finding]:
    """Report the names that the project sends to a queue that none of its own tasks is routed to."""
    if not project.has_all_tasks:
        return
    app = project.app
    own_queues = {app.conf.task_default_queue}
    own_queues.update(_name_of(getattr(task, "queue", None)) for task in project.tasks.values())
    foreign_queues = set()
    for pattern, options in _routes(app):
        queue = _name_of(options.get("queue"))
        if _matches_any(pattern, project.tasks):
            own_queues.add(queue)
        elif not _is_converted(pattern):
            foreign_queues.add(queue)
    beat_sends = [(task, options.get("queue")) for _, task, options in _beat_entries(app)]
    for task, destination in (*project.sources.sent_names, *beat_sends):
        if task not in project.tasks and not _is_converted(task):
            foreign_queues.add(_name_of(destination))
    # The empty name stands for a route or a send that names no queue.
    if queues := sorted(foreign_queues - own_queues - {""}):
        yield Finding(
            id="pgbus.W031",
            message="Some queues get only tasks that this project does not have. Another service receives those only if "
            "it runs `runworker` on this database, and a worker of this project that serves the queue fails them.",
            hint="Unlike `celery worker`, `runworker` serves every queue by default. Pass -Q with your own queues, or "
            "--exclude-queues with these. If the service stays on the old broker, send to it with a second app. Then "
            "silence this check.",
            names=queues,
        )


def _matches_any(pattern: str | re.Pattern[str], tasks: Mapping[str, Any]) -> bool:
    return any(map(pattern.match, tasks)) if isinstance(pattern, re.Pattern) else pattern in tasks


def _name_of(queue: Any) -> str:
    """Return the name of a queue that is given as a name or an object, or "" for None."""
    return str(getattr(queue, "name", queue) or "")


def _is_converted(name: Any) -> bool:
    """Return whether a name is the path of something imported. If it has moved to `@task`, our workers still run it."""
    module, _, attribute = str(name).rpartition(".")
    return hasattr(sys.modules.get(module), attribute)


def _transactions(project: Project) -> Iterator[Finding]:
    transactional_tasks = {name: task for name, task in sorted(project.tasks.items()) if not caller.sends_at_once(task)}
    if locking_tasks := [name for name, task in transactional_tasks.items() if task_classes.locks_when_sent(task)]:
        yield Finding(
            id="pgbus.E028",
            message="Some tasks take a lock outside PostgreSQL when they are sent. A rollback drops the send but keeps "
            "the lock, and later sends are then skipped as duplicates.",
            hint="Set send_at_once = True on these tasks or their base class, or PGBUS['CELERY_SEND_AT_ONCE'] = True.",
            names=locking_tasks,
        )
    places = [*project.sources.sends_in_transactions]
    if connections[database_alias()].settings_dict.get("ATOMIC_REQUESTS"):
        places.insert(0, "every view, because of ATOMIC_REQUESTS")
    if places and not get_settings().CELERY_SEND_AT_ONCE:
        yield Finding(
            id="pgbus.I025",
            message="A send in a transaction is part of it. The task starts after the commit, a rollback drops it, and "
            "get() on its result raises until the commit.",
            hint="To send at once, set PGBUS['CELERY_SEND_AT_ONCE'] = True, or send_at_once=True for a task or a call.",
            names=places,
            blocks=False,
            is_check=False,
        )


def _singleton_locks(project: Project) -> Iterator[Finding]:
    conf = project.app.conf
    if (url := conf.get("singleton_backend_url")) is not None:
        uses_broker = str(url).startswith("pgbus:")
    else:  # The library prefers the result backend only with this scheme, and not with rediss://.
        uses_broker = not str(conf.get("result_backend")).startswith("redis://")
    names = [name for name, task in sorted(project.tasks.items()) if task_classes.is_singleton(task)]
    if names and uses_broker:
        backend = conf.get("singleton_backend_class")
        needs_url = backend is None or "redis" in str(backend).lower()  # A project's own backend may ignore the URL.
        yield Finding(
            id="pgbus.W041",
            message="celery-singleton keeps its locks at the broker's URL, but pgbus:// is not a Redis server. With the "
            "library's Redis backend, every send of its tasks fails.",
            hint="Set CELERY_SINGLETON_BACKEND_URL to the URL of Redis.",
            names=names,
            blocks=needs_url,
            is_check=needs_url,
        )


def _serializers(project: Project) -> Iterator[Finding]:
    default = project.app.conf.task_serializer
    uses = [f"{name} ({task.serializer})" for name, task in sorted(project.tasks.items()) if task.serializer != default]
    uses = [use for use in (f"task_serializer ({default})", *uses) if not use.endswith("(json)")]
    if uses:
        yield Finding(
            id="pgbus.I026",
            message="For arguments that are not JSON, the admin shows only Celery's short reprs.",
            hint="Set the serializer to 'json' where the arguments allow it.",
            names=uses,
            blocks=False,
            is_check=False,
        )
    if {"pickle", "application/x-python-serialize"} & set(project.app.conf.accept_content or ()):
        yield Finding(
            id="pgbus.I026",
            message="Workers accept pickle, so whoever can write to the job tables can run code in them.",
            hint="Remove pickle from CELERY_ACCEPT_CONTENT, or restrict the database's users.",
            blocks=False,
            is_check=False,
        )


def _extensions(project: Project) -> Iterator[Finding]:
    # A command that has not loaded the tasks skips the bootsteps, so that it imports none that are given as paths.
    steps = [step for steps in project.app.steps.values() for step in steps] if project.tasks else []
    extensions = {f"The bootstep {getattr(step, 'name', step)}" for step in steps if not bootsteps.is_built(step)}
    # A signal's `receivers` are pairs of a key and a function, or a weak reference to it.
    # Test: test_checks.py::test_bootsteps_and_unsent_signals_are_reported
    for name in filter(re.compile(UNSENT_SIGNALS).fullmatch, signals.__all__):
        for _, receiver in getattr(signals, name).receivers:
            function = receiver() if isinstance(receiver, weakref.ref) else receiver
            if function and not (module := getattr(function, "__module__", "")).startswith("celery."):
                extensions.add(f"The receiver of {name} in {module}")
    for extension in sorted(extensions):
        yield Finding(
            id="pgbus.W024",
            message=f"{extension} does not run in `runworker`.",
            hint="Use the signals worker_ready and worker_shutdown. For health probes, use `runworker --health-port`.",
        )


def _control(project: Project) -> Iterator[Finding]:
    if project.sources.unsupported_signals:
        yield Finding(
            id="pgbus.W030",
            message="revoke(terminate=True) raises NotImplementedError for any signal but SIGTERM and SIGKILL.",
            hint="Omit the signal. The task then gets an exception, so move its signal handler to a `finally` block.",
            names=project.sources.unsupported_signals,
            is_check=False,
        )
    if project.sources.unsupported_commands:
        yield Finding(
            id="pgbus.W030",
            message="Some control commands raise NotImplementedError.",
            hint="Use `manage.py pgbus` to list delayed jobs and to pause queues, and the options of `runworker`.",
            names=project.sources.unsupported_commands,
            is_check=False,
        )


def _settings_module(project: Project) -> Iterator[Finding]:
    """Report settings that the app's module chooses. `runworker` has loaded its settings before it imports that module."""
    choices = project.sources.settings_choices  # the statements that set DJANGO_SETTINGS_MODULE
    current = project.sources.settings_module
    manage_py_settings = {choice.settings for choice in choices if choice.module == "manage"} or {current}
    # If this command has other settings than its program would choose, the environment overrides every default.
    if project.sources.has_manage_py:
        is_overridden = current not in manage_py_settings
    else:
        is_overridden = all(choice.settings != current for choice in choices)
    app_path = (get_settings().CELERY_APP or "").replace(":", ".")
    creating_modules = {creation.module for creation in project.sources.app_creations}
    for choice in choices:
        # `celery -A proj` imports `proj`, and then `proj.celery`.
        is_of_app = choice.module in creating_modules or f"{app_path}.celery.".startswith(f"{choice.module}.")
        # A `setdefault()` gives way to the environment, so `celery worker` then gets the same settings as this command.
        celery_differs = choice.settings != current and not (is_overridden and choice.is_default)
        # Report a choice that differs from manage.py's, or an assignment that would replace this command's settings.
        if is_of_app and (choice.settings not in manage_py_settings or (celery_differs and not choice.is_default)):
            yield Finding(
                id="pgbus.W035",
                message=f"The module of the Celery app chooses the settings {choice.settings}, but `runworker` uses those "
                "of manage.py.",
                hint=f"Pass --settings={choice.settings} to `runworker` and to this check, unless the environment of your "
                "workers sets DJANGO_SETTINGS_MODULE.",
                names=[choice.place],
                blocks=celery_differs,
                is_check=False,
            )


def _broker_clients(project: Project) -> Iterator[Finding]:
    places = [*project.sources.broker_clients]
    if project.sources.read_keys:
        keys = {"unacked", "unacked_index", *named_queues(project.app, project.tasks)}  # those of kombu in Redis
        places += [place for place, key in project.sources.read_keys if key in keys]
    if places:
        yield Finding(
            id="pgbus.W036",
            message="Some code reads the broker directly. On pgbus:// it raises an error or finds empty queues.",
            hint="Take queue lengths from `manage.py pgbus status --json` or the metrics. Give other uses of Redis, such "
            "as locks, a URL of their own.",
            names=list(dict.fromkeys(places)),
            is_check=False,
        )


def _driver(project: Project) -> Iterator[Finding]:
    if find_spec("psycopg2"):
        yield Finding(
            id="pgbus.W037",
            message="psycopg2 is installed, but pgbus needs psycopg 3, which Django now uses for the whole site.",
            hint="Run your tests. On Django's connections, `IN %s` with a tuple, copy_expert(), psycopg2.extras and "
            "catching psycopg2.errors no longer work. Port that code, then uninstall psycopg2 or silence this check.",
            names=project.sources.psycopg2_uses,
            blocks=bool(project.sources.psycopg2_uses),
            is_check=False,
        )
