"""
Define and validate the keys of the `PGBUS` setting.

Durations are given in seconds or as timedeltas, and are stored as seconds. Any value may be a string, so that it can come
from an environment variable. An empty string means the default.
"""

from __future__ import annotations

import contextlib
import difflib
import sys
from collections.abc import Iterator, Mapping
from dataclasses import Field, dataclass, field, fields
from functools import cache
from typing import Any

from django.conf import settings as django_settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.db import connections, router

from django_pgbus.utils.durations import as_seconds, parse_seconds
from django_pgbus.utils.reprs import short_repr

ANY_QUEUE = "*"
EVENT_QUEUE = "@"  # as in "@default"
ANY_EVENT_QUEUE = EVENT_QUEUE + ANY_QUEUE
EVERYTHING = f"{ANY_QUEUE}, {ANY_EVENT_QUEUE}"
THREAD, PROCESS = POOLS = ("thread", "process")
TENANT_MIDDLEWARE = "django_pgbus.contrib.tenants.TenantMiddleware"
KEEP_LOG_CHOICES = ("failed", "always", "never")
PATCH_GROUPS = ("threads", "processes", "logging")
_CHOICES_BY_KIND = {"pool": POOLS, "start_method": ("fork", "spawn"), "keep_log": KEEP_LOG_CHOICES}

_FLAGS = dict.fromkeys(("true", "yes", "on", "1"), True) | dict.fromkeys(("false", "no", "off", "0"), False)


class _Sections(Mapping[str, Any]):
    """A read-only dict of dicts. Its repr shows only the keys, because the values can hold credentials."""

    def __init__(self, sections: Mapping[str, Any]) -> None:
        self._sections = dict(sections)

    def __getitem__(self, key: str) -> Any:
        return self._sections[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self._sections)

    def __len__(self) -> int:
        return len(self._sections)

    def __hash__(self) -> int:
        return hash(frozenset(self))

    def __repr__(self) -> str:
        return "{" + ", ".join(f"{key!r}: ..." for key in self) + "}"


def _setting(default: Any, text: str, *, unit: str = "", kind: str = "text", low: float | None = None) -> Any:
    """
    Declare a key. The manual and the system check show its `text` and `unit`.

    `kind` tells `_read()` what is valid, and a final "?" also allows None. `low` is a number's least value.
    """
    return field(default=default, metadata={"text": text, "unit": unit, "kind": kind, "low": low})


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """Every key of `PGBUS`, with its default."""

    DATABASE: str | None = _setting(
        None, "Database alias for the pgbus tables. None uses the alias that the database routers choose for writes."
    )
    VISIBILITY_TIMEOUT: float = _setting(
        30.0,
        "Length of a job's lease. If a worker sends no heartbeat for this long, its jobs are requeued.",
        unit="s",
        kind="duration",
        low=1,
    )
    BEAT_INTERVAL: float | None = _setting(
        None,
        "Time between heartbeats. None means a third of VISIBILITY_TIMEOUT, which is also the maximum.",
        unit="s",
        kind="duration?",
        low=0.1,
    )
    POLL_INTERVAL: float = _setting(
        1.0,
        "Longest time between polls for jobs when a worker receives no notification.",
        unit="s",
        kind="duration",
        low=0.05,
    )
    MAX_ATTEMPTS: int = _setting(
        5, "Number of attempts before a failing job becomes a dead letter.", kind="count", low=1
    )
    BACKOFF_BASE: float = _setting(5.0, "Delay before the first retry.", unit="s", kind="duration", low=0)
    BACKOFF_FACTOR: float = _setting(
        4.0,
        "Factor by which the delay grows after each further failure. If you set BACKOFF_BASE, the default is 2.",
        kind="number",
        low=1,
    )
    BACKOFF_CAP: float = _setting(
        300.0,
        "Longest default delay between two attempts, before the jitter is applied.",
        unit="s",
        kind="duration",
        low=0,
    )
    BACKOFF_JITTER: float = _setting(
        0.15, "Fraction by which each retry delay is varied at random.", kind="share", low=0
    )
    KEEP_LOG: str = _setting(
        "failed", "Which attempts keep what they have logged, unless the task sets `keep_log`.", kind="keep_log"
    )
    ARCHIVE_RETENTION: float = _setting(
        7 * 86400.0, "How long finished jobs and their results are kept.", unit="s", kind="duration", low=0
    )
    DEAD_LETTER_RETENTION: float = _setting(
        90 * 86400.0, "How long dead letters are kept.", unit="s", kind="duration", low=0
    )
    IDEMPOTENCY_TTL: float = _setting(
        7 * 86400.0,
        "How long pgbus remembers that a handler has processed an event, in order to skip duplicates.",
        unit="s",
        kind="duration",
        low=0,
    )
    MAX_PAYLOAD_BYTES: int = _setting(
        1 << 20,
        "Maximum size, as JSON, of a job's arguments, the payload of an event or stream entry, or a workflow step's value.",
        unit="bytes",
        kind="count",
        low=1,
    )
    MAX_WORKFLOW_STEPS: int = _setting(10_000, "Maximum number of steps in one workflow job.", kind="count", low=1)
    WORKFLOW_MESSAGE_RETENTION: float = _setting(
        7 * 86400.0, "How long a workflow message is kept if no job awaits it.", unit="s", kind="duration", low=1
    )
    LISTEN_DATABASE: str | None = _setting(
        None, "Database alias that bypasses a pooler such as PgBouncer. Workers use it for LISTEN and internal queries."
    )
    QUEUES: str = _setting(
        EVERYTHING, "Default for `runworker --queues`. `*` means all task queues, and `@*` all event queues."
    )
    STREAMS: str = _setting(
        ANY_QUEUE,
        "Default for `runworker --streams`: a consumer group (`ledger/totals`), a stream (`ledger`), or all (`*`).",
    )
    THREADS: int = _setting(
        10,
        "Default for `runworker --threads`: the job threads of each queue group in each worker process. "
        "If you set it, it also sizes the process pool.",
        kind="count",
        low=1,
    )
    POOL: str = _setting(
        THREAD,
        "Default for `runworker --pool`: whether a sync job runs in a `thread` or has a `process` to itself. "
        "Celery tasks follow `worker_pool` instead.",
        kind="pool",
    )
    PROCESSES: int = _setting(1, "Default number of worker processes that `runworker` starts.", kind="count", low=1)
    POOL_START_METHOD: str = _setting(
        "fork",
        "How a child of the process pool starts. With `spawn`, it imports the project itself and shares no memory. "
        "macOS always uses `spawn`.",
        kind="start_method",
    )
    PRELOAD: bool | None = _setting(
        None,
        "Default for `runworker --preload`: whether worker processes share the imported project. With None, they do on "
        "Linux if Celery tasks run in forked children of the process pool.",
        kind="flag",
    )
    IDLE_CONNECTION_TIMEOUT: float = _setting(
        3.0,
        "How long an idle job thread keeps its PostgreSQL and cache connections for the next job, "
        "if CONN_MAX_AGE is 0. With 0, no two jobs share a database session.",
        unit="s",
        kind="duration",
        low=0,
    )
    SHUTDOWN_GRACE: float = _setting(
        20.0,
        "How long running jobs have to finish after SIGTERM. Celery tasks get unlimited time, "
        "unless they have `acks_late` and you set this or `--grace`.",
        unit="s",
        kind="duration",
        low=0,
    )
    DISABLED_PATCHES: tuple[str, ...] = _setting(
        (),
        "The groups of patches that pgbus does not install: a list with any of `threads`, `processes` and `logging`.",
        kind="patch_groups",
    )
    HEALTH_PORT: int | None = _setting(
        None, "Port of the worker's health endpoint. None disables it.", kind="count?", low=0
    )
    LIVE_MAX_CLIENTS: int = _setting(
        2000, "Maximum number of open live responses in one ASGI process. More are told to retry.", kind="count", low=1
    )
    METRICS_TOKEN: str | None = _setting(
        None, "Bearer token for the metrics endpoint. Staff users with the permission `pgbus.view_worker` need none."
    )
    MCP_TOKEN: str | None = _setting(None, "Bearer token for the MCP server over HTTP. None disables HTTP access.")
    MCP_PAYLOADS: bool = _setting(
        False,
        "Whether MCP clients can request arguments, results, tracebacks and payloads with `include_payload`. "
        "Sensitive values stay masked.",
        kind="flag",
    )
    SCHEDULABLE_TASKS: tuple[str, ...] = _setting(
        (),
        "Dotted paths of the tasks that can be scheduled in the admin: a list, or a comma-separated string.",
        kind="paths",
    )
    ENQUEUEABLE_TASKS: tuple[str, ...] = _setting(
        (),
        "Dotted paths of the tasks that can be enqueued in the admin: a list, or a comma-separated string.",
        kind="paths",
    )
    MIDDLEWARE: tuple[str, ...] = _setting(
        (),
        "Dotted paths of the middleware classes that wrap tasks and event handlers, outermost first. With "
        "django-tenants, `TenantMiddleware` is put first, unless the list has it or a subclass.",
        kind="paths",
    )
    NOT_RENAMED: tuple[str, ...] = _setting(
        (),
        "The names of removed handlers, consumer groups and schedules that `migrate` must not take for renamed ones. A "
        "final `*` matches any ending.",
        kind="names",
    )
    CELERY_APP: str | None = _setting(
        None, "The Celery app whose tasks the workers run, as for `celery -A`. It needs `django_pgbus.contrib.celery`."
    )
    CELERY_BEAT: bool = _setting(
        False, "Whether workers fire the Celery app's `beat_schedule`, in place of `celery beat`.", kind="flag"
    )
    CELERY_SEND_AT_ONCE: bool = _setting(
        False,
        "Whether a Celery task that is sent inside a transaction is committed at once, so that a rollback does not drop "
        "it. The option `send_at_once` of a task or a call overrides this.",
        kind="flag",
    )
    ORIGIN: str | None = _setting(
        None, "This database's unique name among those that share a broker. It is required with BROKERS."
    )
    BROKERS: Mapping[str, Any] = _setting(
        _Sections({}), "The message brokers that connect this database to others, by alias.", kind="sections"
    )
    REMOTES: Mapping[str, Any] = _setting(
        _Sections({}), "The destinations of `remote()` by alias, each with its databases and shards.", kind="sections"
    )
    INBOXES: Mapping[str, Any] = _setting(
        _Sections({}), "The inboxes that read from a broker by alias, each with its allow-lists.", kind="sections"
    )
    INBOX_RETENTION: float = _setting(
        30 * 86400.0,
        "How long an inbox keeps message ids to recognise duplicates. It must exceed the broker's retention.",
        unit="s",
        kind="duration",
        low=1,
    )

    @property
    def beat_interval(self) -> float:
        """The seconds between heartbeats. By default three fit into a lease, so that a late one does not lose it."""
        return self.VISIBILITY_TIMEOUT / 3 if self.BEAT_INTERVAL is None else self.BEAT_INTERVAL


def problems(declared: Any) -> Iterator[tuple[str, str]]:
    """Yield (message, hint) for each mistake in a `PGBUS` dict."""
    if not isinstance(declared, dict):
        yield f"PGBUS must be a dict, got {type(declared).__name__}.", "Write PGBUS = {...}."
        return

    fields_by_name = _fields_by_name()
    for name, value in declared.items():
        if name not in fields_by_name:
            near_names = difflib.get_close_matches(str(name).upper(), fields_by_name, n=1)
            valid_names = ", ".join(sorted(fields_by_name))
            hint = f"Did you mean {near_names[0]!r}?" if near_names else f"Valid settings: {valid_names}."
            yield f"PGBUS has no setting {short_repr(name)}.", hint
            continue
        try:
            _read(fields_by_name[name], value)
        except (TypeError, ValueError) as error:
            yield f"PGBUS[{name!r}] {error}", fields_by_name[name].metadata["text"]

    try:
        settings = _load(declared)
    except (TypeError, ValueError):  # The loop above has reported that value.
        return
    rounding_error = 1e-9
    if settings.beat_interval > settings.VISIBILITY_TIMEOUT / 3 + rounding_error:
        yield (
            f"PGBUS['BEAT_INTERVAL'] ({settings.beat_interval:g} s) is more than a third of VISIBILITY_TIMEOUT "
            f"({settings.VISIBILITY_TIMEOUT:g} s): one late heartbeat could make a job run twice.",
            "Leave BEAT_INTERVAL out, or set it to a third of VISIBILITY_TIMEOUT or less.",
        )


def get_settings() -> Settings:
    """Return the current settings. An invalid value raises ValueError or TypeError."""
    return _cached()


def has_readable_settings() -> bool:
    """Return whether `PGBUS` can be read. This caches nothing, because apps can still change it while Django starts."""
    try:
        _load(getattr(django_settings, "PGBUS", {}) or {})
    except (TypeError, ValueError):
        return False
    return True


def is_given(name: str) -> bool:
    """Return whether the project has chosen a value for this setting, even if it equals the default."""
    declared = getattr(django_settings, "PGBUS", None) or {}
    return declared.get(name) not in {None, ""}


@cache
def _cached() -> Settings:
    try:
        return _load(getattr(django_settings, "PGBUS", {}) or {})
    except (TypeError, ValueError) as error:
        # This can stop `django.setup()`, before a system check could name the setting.
        for text, _ in problems(getattr(django_settings, "PGBUS", {})):
            error.add_note(f"(pgbus.E001) {text}")
        # Error reports show the locals of each frame, and those of _load() hold passwords and tokens.
        raise error.with_traceback(None) from None


def _load(declared: object) -> Settings:
    if not isinstance(declared, Mapping):
        raise TypeError(f"must be a dict, not {type(declared).__name__}.")

    fields_by_name = _fields_by_name()
    given = {name: value for name, value in declared.items() if name in fields_by_name and not _is_blank(value)}
    values = {name: _read(fields_by_name[name], value) for name, value in given.items()}
    if "BACKOFF_BASE" in values:  # A project that has tuned its first wait gets gentler growth.
        values.setdefault("BACKOFF_FACTOR", 2.0)

    listed = values.get("MIDDLEWARE", ())
    # Without this middleware, a tenant's job would change the rows that have its ids in the public schema.
    if _has_django_tenants() and TENANT_MIDDLEWARE not in listed:
        values["MIDDLEWARE"] = (TENANT_MIDDLEWARE, *listed)
    return Settings(**values)


def _has_django_tenants() -> bool:
    return any(app.partition(".")[0] == "django_tenants" for app in django_settings.INSTALLED_APPS)


@cache
def lists_tenant_middleware() -> bool:
    """Return whether the project itself names `TenantMiddleware` in `PGBUS["MIDDLEWARE"]`."""
    listed = (getattr(django_settings, "PGBUS", None) or {}).get("MIDDLEWARE") or ()
    return TENANT_MIDDLEWARE in _read(_fields_by_name()["MIDDLEWARE"], listed)


def _fields_by_name() -> dict[str, Field[Any]]:
    return {setting.name: setting for setting in fields(Settings)}


def _is_blank(value: object) -> bool:
    return isinstance(value, str) and not value.strip()


def _read(setting: Field[Any], value: Any) -> Any:
    """Convert and validate the value of one setting. An error's message completes a sentence that names the setting."""
    allows_none = setting.metadata["kind"].endswith("?") or setting.default is None
    if value is None and allows_none:
        return None
    if _is_blank(value):
        return setting.default

    kind = setting.metadata["kind"].rstrip("?")
    if choices := _CHOICES_BY_KIND.get(kind):
        if value not in choices:
            raise ValueError(f"must be {' or '.join(map(repr, choices))}, not {short_repr(value)}.")
        return value

    if isinstance(value, str):
        value = _parse(value, kind)
    match kind:
        case "patch_groups":
            return _patch_groups(value)
        case "paths":
            return _paths(value)
        case "names":
            if not isinstance(value, (list, tuple)) or not all(isinstance(name, str) for name in value):
                raise TypeError(f"must be a list of names, not {short_repr(value)}.")
            return tuple(value)
        case "text":
            if not isinstance(value, str):
                raise TypeError(f"must be a string, not {type(value).__name__}.")
            return value
        case "sections":
            if not isinstance(value, Mapping):
                raise TypeError(f"must be a dict, not {type(value).__name__}.")
            return _Sections(value)
        case "flag":
            if not isinstance(value, bool):
                raise TypeError(f"must be True or False, not {short_repr(value)}.")
            return value
        case _:
            return _number(value, kind, setting.metadata["low"])


def _number(value: Any, kind: str, low: float | None) -> Any:
    """Validate a "duration", a "count", a "number", or a "share" between 0 and 1."""
    if kind == "duration" and (seconds := as_seconds(value)) is not None:
        value = seconds

    is_number = isinstance(value, (int, float)) and not isinstance(value, bool)
    if not is_number or value != value:  # Only NaN differs from itself.
        expected = "a number of seconds or a timedelta" if kind == "duration" else "a number"
        raise TypeError(f"must be {expected}, not {short_repr(value)}.")
    if kind == "count" and not isinstance(value, int):
        raise TypeError(f"must be a whole number, not {short_repr(value)}.")
    if value in (float("inf"), float("-inf")):
        raise ValueError(f"must be finite, not {short_repr(value)}.")
    if low is not None and value < low:
        raise ValueError(f"must be at least {low:g}, not {short_repr(value)}.")
    if kind == "share" and value > 1:
        raise ValueError(f"must be at most 1, not {short_repr(value)}.")
    return value if kind == "count" else float(value)


def _paths(value: Any) -> tuple[str, ...]:
    """Validate a list of dotted paths, and return them in their order without duplicates."""
    if not isinstance(value, (list, tuple)):
        raise TypeError(f"must be a list of dotted paths, not {short_repr(value)}.")
    for path in value:
        if not isinstance(path, str) or "." not in path or not all(name.isidentifier() for name in path.split(".")):
            raise ValueError(f"must contain dotted paths such as 'shop.tasks.send_digest', not {short_repr(path)}.")
    return tuple(dict.fromkeys(value))


def _patch_groups(value: Any) -> tuple[str, ...]:
    if not isinstance(value, (list, tuple)) or any(name not in PATCH_GROUPS for name in value):
        raise ValueError(f"must be a list with any of {', '.join(map(repr, PATCH_GROUPS))}, not {short_repr(value)}.")
    # Without the patch of `Thread.start`, a pool's thread would show one job's context variables to every later job.
    if "threads" in value and getattr(sys.flags, "thread_inherit_context", False):
        raise ValueError(
            "cannot contain 'threads' while threads inherit a context. Set PYTHON_THREAD_INHERIT_CONTEXT=0."
        )
    return tuple(dict.fromkeys(value))


def _parse(text: str, kind: str) -> Any:
    """Parse a string as a boolean, list, duration or number. An invalid boolean or number is returned unchanged."""
    if kind in {"paths", "names", "patch_groups"}:
        return text.replace(",", " ").split()
    if kind == "flag":
        return _FLAGS.get(text.strip().lower(), text)
    if kind == "duration":
        try:
            return parse_seconds(text)
        except ValueError as error:
            raise ValueError(f"must be a number of seconds or a duration. {error}") from None
    if kind != "text":
        for number in (int, float):
            with contextlib.suppress(ValueError):
                return number(text)
    return text


@cache
def database() -> str:
    """
    Return the database alias of the pgbus tables, which is used for both reads and writes.

    Every use of the tables starts here, so this raises ImproperlyConfigured if the database is not PostgreSQL.
    """
    if not has_postgres():
        raise ImproperlyConfigured(
            f"pgbus needs PostgreSQL, but its database alias {database_alias()!r} uses "
            f"{connections[database_alias()].vendor}. Switch to PostgreSQL, or set PGBUS['DATABASE'] to an alias that "
            "uses it."
        )
    return database_alias()


def is_test_run() -> bool:
    """Return whether a test runner has called Django's `setup_test_environment()` in this process."""
    return hasattr(getattr(sys.modules.get("django.test.utils"), "_TestState", None), "saved_data")


def has_postgres() -> bool:
    """Return False if the pgbus alias uses another database, such as SQLite. The app is then installed without tables."""
    alias = database_alias()
    return alias not in connections or connections[alias].vendor == "postgresql"  # E004 reports an unknown alias.


@cache
def database_alias() -> str:
    """Return `PGBUS["DATABASE"]`, or else the alias that the routers choose for writes, whatever database it uses."""
    if alias := get_settings().DATABASE:
        return alias
    from django.apps import apps

    try:
        model = apps.get_model("pgbus", "Message")
    except LookupError:
        raise ImproperlyConfigured(
            'The pgbus app is not installed: add "django_pgbus" to INSTALLED_APPS and run migrate.'
        ) from None
    return str(router.db_for_write(model))


def _clear_caches(*, setting: str, **kwargs: Any) -> None:
    if setting in {"PGBUS", "DATABASE_ROUTERS", "DATABASES"}:
        _cached.cache_clear()
        lists_tenant_middleware.cache_clear()
        database.cache_clear()
        database_alias.cache_clear()


setting_changed.connect(_clear_caches, dispatch_uid="pgbus.conf")
