"""
Read and validate the `ORIGIN`, `BROKERS`, `REMOTES` and `INBOXES` keys of the `PGBUS` setting.

`STREAM` is the broker's own stream, not a pgbus stream. It stores the messages of all subjects that start with `PREFIX`.

No error repeats a credential or a server URL, and no traceback includes a frame that holds one.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import combinations
from os import PathLike, fspath
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from django.core.exceptions import ImproperlyConfigured

from django_pgbus.conf import Settings, get_settings
from django_pgbus.utils.durations import as_seconds
from django_pgbus.utils.reprs import short_repr

NATS_TRANSPORT: Final = "django_pgbus.brokers.transports.nats.NatsTransport"
MAX_SHARDS: Final = 4096
MAX_SUBJECT_BYTES: Final = 1024  # NATS closes a connection whose protocol line exceeds 4,096 bytes.
NAME: Final = re.compile(r"[a-z0-9_-]{1,63}")

_FILE_KEYS: Final = ("CREDENTIALS_FILE", "TLS_CA", "TLS_CERT", "TLS_KEY")
_SECURITY_KEYS: Final = ("USER", "PASSWORD", "TOKEN", *_FILE_KEYS)
_BROKER_KEYS: Final = (
    *("SERVERS", "STREAM", "PREFIX", "REPLICAS", "MAX_AGE", "TIMEOUT", "ACK_WAIT", "TRANSPORT", "USE_IN_TESTS"),
    *_SECURITY_KEYS,
    "TLS_HANDSHAKE_FIRST",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerConfig:
    """One entry of `BROKERS`. Durations are in seconds."""

    alias: str = "default"
    origin: str = ""  # the `ORIGIN` of this database
    servers: tuple[str, ...] = ()
    stream: str = "pgbus"
    prefix: str = "pgbus"
    replicas: int = 3
    max_age: float = 7 * 86400.0  # 0 keeps messages forever
    timeout: float = 5.0  # how long a call waits for the broker
    ack_wait: float = 30.0  # how long the broker waits for an acknowledgement before it delivers a message again
    transport: str = NATS_TRANSPORT
    use_in_tests: bool = False
    user: str | None = field(default=None, repr=False)
    password: str | None = field(default=None, repr=False)
    token: str | None = field(default=None, repr=False)
    credentials_file: str | None = None
    tls_ca: str | None = None
    tls_cert: str | None = None
    tls_key: str | None = None
    tls_handshake_first: bool = False

    def without_credentials(self, text: str, *, mask: str) -> str:
        """Return `text` with `mask` in place of the password and the token."""
        for secret in filter(None, (self.password, self.token)):
            text = text.replace(secret, mask)
        return text


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteConfig:
    """One entry of `REMOTES`. `owners[shard]` is the `ORIGIN` of the database that the shard belongs to."""

    alias: str
    broker: str
    owners: tuple[str, ...] = field(repr=False)

    @property
    def shards(self) -> int:
        """The value of `SHARDS`."""
        return len(self.owners)

    @property
    def databases(self) -> tuple[str, ...]:
        """The `ORIGIN` of each database that has a shard."""
        return tuple(dict.fromkeys(self.owners))


@dataclass(frozen=True, slots=True)
class BrokerSubscription:
    """A read position that the broker keeps under `name`, for the subjects that match `subject`."""

    name: str
    subject: str

    def takes(self, subject: str) -> bool:
        """Return whether a subject matches. In the pattern, `*` is one name and a final `>` is one or more."""
        pattern = self.subject.split(".")
        names = subject.split(".")
        if pattern[-1] == ">":
            pattern[-1:] = ["*"] * max(1, len(names) - len(pattern) + 1)
        if len(pattern) != len(names):
            return False
        return all(part in ("*", name) for part, name in zip(pattern, names, strict=True))

    def overlaps(self, other: BrokerSubscription) -> bool:
        """Return whether any subject matches both patterns."""
        ours = self.subject.split(".")
        theirs = other.subject.split(".")
        for names in zip(ours, theirs, strict=False):
            if ">" in names:
                return True
            if "*" not in names and names[0] != names[1]:
                return False
        return len(ours) == len(theirs)


@dataclass(frozen=True, slots=True, kw_only=True)
class InboxConfig:
    """One entry of `INBOXES`. `tasks`, `topics` and `streams` are its allow-lists."""

    alias: str
    broker: str
    subscription: BrokerSubscription
    tasks: tuple[str, ...] = ()
    topics: tuple[str, ...] = ()
    streams: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerSettings:
    """All broker settings. `origin` is empty only if there are no brokers."""

    origin: str
    brokers: Mapping[str, BrokerConfig]
    remotes: Mapping[str, RemoteConfig]
    inboxes: Mapping[str, InboxConfig]
    inbox_retention: float


class _Cache(NamedTuple):
    settings: Settings
    config_or_error: BrokerSettings | str


_cache: _Cache | None = None


def get_config() -> BrokerSettings:
    """Return the current broker settings. Raise ImproperlyConfigured for the first mistake in them."""
    global _cache
    settings = get_settings()
    cache = _cache
    if cache is None or cache.settings is not settings:
        cache = _cache = _Cache(settings, _read(settings))
    if isinstance(cache.config_or_error, str):
        raise ImproperlyConfigured(cache.config_or_error)
    return cache.config_or_error


def get_broker(alias: str = "default") -> BrokerConfig:
    """Return an entry of `BROKERS`, or raise ImproperlyConfigured."""
    brokers = get_config().brokers
    if not isinstance(alias, str) or alias not in brokers:
        raise ImproperlyConfigured(
            f"PGBUS['BROKERS'] has no broker {short_repr(alias)}. Configured: {', '.join(brokers) or 'none'}."
        )
    return brokers[alias]


def subject_problem(subject: object, *, wildcards: bool = False) -> str | None:
    """Return why `subject` is not a valid subject, or None if it is valid."""
    if not isinstance(subject, str):
        return f"A subject must be a string, got {type(subject).__name__}."
    tokens = subject.split(".")
    if not subject.isprintable() or " " in subject or "" in tokens:
        expected = "consist of names separated by dots, without spaces or control characters"
    elif len(subject.encode()) > MAX_SUBJECT_BYTES:
        expected = f"be at most {MAX_SUBJECT_BYTES} bytes long"
    elif subject.startswith(("$", "_INBOX.")):  # Publishing to these would call the broker's own API.
        expected = "not start with '$' or '_INBOX.', which the broker reserves"
    elif not wildcards and ("*" in tokens or ">" in tokens):
        expected = "not contain the wildcards '*' and '>'"
    elif ">" in tokens[:-1]:
        expected = "have '>' only at its end"
    else:
        return None
    return f"A subject must {expected}, got {short_repr(subject)}."


def _read(settings: Settings) -> BrokerSettings | str:
    """Return the settings or an error message. An exception would carry frames whose locals hold credentials."""
    try:
        origin = settings.ORIGIN or ""
        if settings.BROKERS and not origin:
            raise ImproperlyConfigured("PGBUS['BROKERS'] requires PGBUS['ORIGIN'], a unique name for this database.")
        if origin:
            _check_name(origin, "PGBUS['ORIGIN']")
        brokers = {alias: _broker(alias, value, origin) for alias, value in settings.BROKERS.items()}
        inboxes = {alias: _inbox(alias, value, brokers, origin) for alias, value in settings.INBOXES.items()}
        _require_separate_subjects(inboxes, brokers)
        return BrokerSettings(
            origin=origin,
            brokers=brokers,
            remotes={alias: _remote(alias, value, brokers) for alias, value in settings.REMOTES.items()},
            inboxes=inboxes,
            inbox_retention=settings.INBOX_RETENTION,
        )
    except ImproperlyConfigured as error:
        return str(error)


def _check_name(value: object, where: str) -> None:
    if not isinstance(value, str) or not NAME.fullmatch(value):
        raise ImproperlyConfigured(
            f"{where} must be 1 to 63 lowercase letters, digits, '_' or '-', got {short_repr(value)}."
        )


class _Section:
    """One entry of `BROKERS`, `REMOTES` or `INBOXES`. None and an empty string mean the default."""

    def __init__(self, setting: str, alias: object, values: object, keys: tuple[str, ...]) -> None:
        _check_name(alias, f"Each key of PGBUS[{setting!r}]")
        self.where = f"PGBUS[{setting!r}][{alias!r}]"
        if not isinstance(values, Mapping):
            raise ImproperlyConfigured(f"{self.where} must be a dict, got {type(values).__name__}.")
        for key in values:
            if key not in keys:
                raise ImproperlyConfigured(f"{self.where} has no key {short_repr(key)}. Valid keys: {', '.join(keys)}.")
        self.values: dict[str, Any] = {key: value for key, value in values.items() if value not in (None, "")}

    def error(self, key: str, problem: str) -> ImproperlyConfigured:
        return ImproperlyConfigured(f"{self.where}[{key!r}] {problem}")

    def string(self, key: str) -> str | None:
        value = self.values.get(key)
        if key in _FILE_KEYS and isinstance(value, PathLike):
            value = fspath(value)
        if value is not None and not isinstance(value, str):
            raise self.error(key, f"must be a string, got {type(value).__name__}.")
        return value

    def strings(self, key: str) -> tuple[str, ...]:
        value = self.values.get(key, ())
        if isinstance(value, str):
            value = value.replace(",", " ").split()
        if not isinstance(value, (list, tuple)) or not all(isinstance(item, str) and item for item in value):
            raise self.error(key, "must be a list of non-empty strings, or a comma-separated string.")
        return tuple(dict.fromkeys(value))

    def flag(self, key: str) -> bool:
        value = self.values.get(key, False)
        if not isinstance(value, bool):
            raise self.error(key, f"must be True or False, got {short_repr(value)}.")
        return value

    def count(self, key: str, default: int, *, high: int) -> int:
        value = self.values.get(key, default)
        if isinstance(value, str) and re.fullmatch(r"[0-9]{1,9}", value):
            value = int(value)
        if type(value) is not int or not 1 <= value <= high:
            raise self.error(key, f"must be a whole number from 1 to {high}, got {short_repr(value)}.")
        return value

    def seconds(self, key: str, default: float, *, low: float, high: float) -> float:
        value = self.values.get(key, default)
        if isinstance(value, str) and re.fullmatch(r"[0-9]+(\.[0-9]+)?", value):
            value = float(value)
        seconds = as_seconds(value)
        if seconds is None or not low <= seconds <= high:
            raise self.error(key, f"must be {low:g} to {high:.0f} seconds or a timedelta, got {short_repr(value)}.")
        return float(seconds)

    def broker(self, brokers: Mapping[str, BrokerConfig]) -> BrokerConfig:
        alias = self.string("BROKER") or "default"
        if alias not in brokers:
            raise self.error("BROKER", f"must be a key of PGBUS['BROKERS'] ({', '.join(brokers) or 'which is empty'}).")
        return brokers[alias]


def _broker(alias: str, values: object, origin: str) -> BrokerConfig:
    section = _Section("BROKERS", alias, values, _BROKER_KEYS)
    default = BrokerConfig()
    config = BrokerConfig(
        alias=alias,
        origin=origin,
        servers=section.strings("SERVERS"),
        stream=section.string("STREAM") or default.stream,
        prefix=section.string("PREFIX") or default.prefix,
        replicas=section.count("REPLICAS", default.replicas, high=5),
        max_age=section.seconds("MAX_AGE", default.max_age, low=0, high=100 * 365 * 86400),
        timeout=section.seconds("TIMEOUT", default.timeout, low=0.1, high=300),
        ack_wait=section.seconds("ACK_WAIT", default.ack_wait, low=0.1, high=3600),
        transport=section.string("TRANSPORT") or default.transport,
        use_in_tests=section.flag("USE_IN_TESTS"),
        tls_handshake_first=section.flag("TLS_HANDSHAKE_FIRST"),
        **{key.lower(): section.string(key) for key in _SECURITY_KEYS},
    )
    _check_servers(section, config)
    _check_stream(section, config)
    _check_security(section, config)
    return config


def _check_servers(section: _Section, config: BrokerConfig) -> None:
    for number, server in enumerate(config.servers, 1):
        if "@" in server:
            raise section.error(
                "SERVERS",
                f"has credentials in URL {number}. Move them to USER and PASSWORD, or to TOKEN: "
                "Django's error reports hide those keys, but show URLs.",
            )
        if config.transport == NATS_TRANSPORT and not _is_nats_url(server):
            raise section.error("SERVERS", f"expects nats://host:port or tls://host:port, but URL {number} is neither.")
    if config.transport == NATS_TRANSPORT and not config.servers:
        raise section.error("SERVERS", "must list at least one server, such as 'nats://broker.internal:4222'.")


def _check_stream(section: _Section, config: BrokerConfig) -> None:
    if not re.fullmatch(r"[A-Za-z0-9_-]{1,63}", config.stream):
        raise section.error("STREAM", f"must be 1 to 63 letters, digits, '_' or '-', got {short_repr(config.stream)}.")
    if problem := subject_problem(config.prefix):
        raise section.error("PREFIX", f"is invalid. {problem}")
    if 0 < config.max_age < 1:
        raise section.error("MAX_AGE", "must be at least 1 second, or 0 to keep messages forever.")


def _check_security(section: _Section, config: BrokerConfig) -> None:
    if bool(config.user) != bool(config.password):
        raise ImproperlyConfigured(f"{section.where} must have both USER and PASSWORD, or neither.")
    if sum(map(bool, (config.user, config.token, config.credentials_file))) > 1:
        raise ImproperlyConfigured(f"{section.where} must have only one of USER, TOKEN and CREDENTIALS_FILE.")
    if config.tls_key and not config.tls_cert:
        raise section.error("TLS_KEY", "requires TLS_CERT.")
    for key in _FILE_KEYS:
        if "-----" in (section.string(key) or ""):  # as in "-----BEGIN CERTIFICATE-----"
            raise section.error(key, "must be the path of a file, not its contents.")


def _is_nats_url(server: str) -> bool:
    try:
        url = urlsplit(server)
        has_address = bool(url.hostname) and url.port != 0  # Reading an invalid port raises ValueError.
    except ValueError:
        return False
    return has_address and url.scheme in {"nats", "tls"} and not (url.path.strip("/") or url.query or url.fragment)


def _remote(alias: str, values: object, brokers: Mapping[str, BrokerConfig]) -> RemoteConfig:
    section = _Section("REMOTES", alias, values, ("BROKER", "SHARDS", "DATABASES"))
    owners = _shard_owners(section, shards=section.count("SHARDS", default=64, high=MAX_SHARDS))
    return RemoteConfig(alias=alias, broker=section.broker(brokers).alias, owners=owners)


def _shard_owners(section: _Section, shards: int) -> tuple[str, ...]:
    """Read `DATABASES`, which either maps each database to its shards, or names the one database that has them all."""
    databases = section.values.get("DATABASES")
    if isinstance(databases, (str, list, tuple)) and len(names := section.strings("DATABASES")) == 1:
        databases = {names[0]: range(shards)}
    if not isinstance(databases, Mapping):
        raise section.error(
            "DATABASES",
            "must be a list of one database, or give each database its shards: "
            "{'east': range(0, 32), 'west': range(32, 64)}.",
        )
    owners: dict[int, str] = {}
    for name, its_shards in databases.items():
        _check_name(name, f"Each name in {section.where}['DATABASES']")
        if not isinstance(its_shards, (range, list, tuple, set, frozenset)):
            raise section.error(
                "DATABASES", f"expects a range or list of shards for {name!r}, got {short_repr(its_shards)}."
            )
        for shard in its_shards:
            if type(shard) is not int or not 0 <= shard < shards:
                raise section.error("DATABASES", f"expects shards from 0 to {shards - 1}, got {short_repr(shard)}.")
            if owners.setdefault(shard, name) != name:
                raise section.error("DATABASES", f"gives shard {shard} to both {owners[shard]!r} and {name!r}.")
    if missing := [shard for shard in range(shards) if shard not in owners]:
        raise section.error("DATABASES", f"must assign all {shards} shards. Unassigned: {short_repr(missing)}.")
    return tuple(owners[shard] for shard in range(shards))


def _inbox(alias: str, values: object, brokers: Mapping[str, BrokerConfig], origin: str) -> InboxConfig:
    section = _Section("INBOXES", alias, values, ("BROKER", "SUBJECT", "TASKS", "TOPICS", "STREAMS"))
    broker = section.broker(brokers)
    subject = section.string("SUBJECT") or f"{broker.prefix}.{origin}.>"
    if problem := subject_problem(subject, wildcards=True):
        raise section.error("SUBJECT", f"is invalid. {problem}")
    if not subject.startswith(f"{broker.prefix}."):
        raise section.error("SUBJECT", f"must start with the broker's PREFIX {broker.prefix!r}, got {subject!r}.")
    for path in section.strings("TASKS"):
        if "." not in path or not all(name.isidentifier() for name in path.split(".")):
            raise section.error(
                "TASKS", f"must contain dotted paths such as 'shop.tasks.ship', got {short_repr(path)}."
            )
    return InboxConfig(
        alias=alias,
        broker=broker.alias,
        # Neither name can contain "~", so two different inboxes never share a subscription.
        subscription=BrokerSubscription(f"{origin}~{alias}", subject),
        tasks=section.strings("TASKS"),
        topics=section.strings("TOPICS"),
        streams=section.strings("STREAMS"),
    )


def _share_stream(first: BrokerConfig, second: BrokerConfig) -> bool:
    return first is second or (first.stream == second.stream and not set(first.servers).isdisjoint(second.servers))


def _require_separate_subjects(inboxes: Mapping[str, InboxConfig], brokers: Mapping[str, BrokerConfig]) -> None:
    """Refuse inboxes that would both get a message. Each records its own ids, so neither would see a duplicate."""
    for first, second in combinations(inboxes.values(), 2):
        if _share_stream(brokers[first.broker], brokers[second.broker]) and first.subscription.overlaps(
            second.subscription
        ):
            raise ImproperlyConfigured(
                f"PGBUS['INBOXES'] has inboxes with overlapping subjects: {first.alias!r} reads "
                f"{first.subscription.subject!r} and {second.alias!r} reads {second.subscription.subject!r}. Both would "
                "receive the same message, so its job could run twice. Merge them, or give each a separate SUBJECT."
            )
