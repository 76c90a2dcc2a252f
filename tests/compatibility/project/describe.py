"""Migrate the loaded dump, and print the public surface of the installed package as JSON: {name: [facts]}."""

import argparse
import contextlib
import dataclasses
import io
import json
import logging
import tomllib
from importlib.metadata import EntryPoint
from pathlib import Path
from types import SimpleNamespace

import call_sites
import django
import python_api
from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management import BaseCommand, CommandError, call_command, get_commands, load_command_class
from django.db import connection
from django.dispatch import Signal
from django.test import RequestFactory, override_settings
from django.urls import URLResolver, resolve

import django_pgbus
from django_pgbus import signals

# Labels whose values the package chooses. The values of the others are names of the user's queues, tasks and streams.
FIXED_LABELS = ("health", "outcome", "reason", "section", "state")
TOKEN = "token-for-tests-0123456789abcdef"
MEMORY = "django_pgbus.brokers.transports.memory.MemoryTransport"
# The keys of the nested settings, in groups that are valid together.
NESTED_SETTINGS = [
    ("BROKERS", {"SERVERS": ["tls://broker.invalid:4222"], "STREAM": "jobs", "PREFIX": "jobs", "REPLICAS": 1}),
    ("BROKERS", {"MAX_AGE": 60, "TIMEOUT": 1, "ACK_WAIT": 1, "USE_IN_TESTS": True, "TRANSPORT": MEMORY}),
    ("BROKERS", {"USER": "user", "PASSWORD": "password"}),
    ("BROKERS", {"TOKEN": TOKEN}),
    ("BROKERS", {"TLS_CA": "ca.pem", "TLS_CERT": "cert.pem", "TLS_KEY": "key.pem"}),
    ("BROKERS", {"CREDENTIALS_FILE": "user.creds"}),
    ("REMOTES", {"BROKER": "default", "SHARDS": 2, "DATABASES": {"east": [0], "west": [1]}}),
    ("INBOXES", {"BROKER": "default", "SUBJECT": "pgbus.>", "TASKS": ["a.b"], "TOPICS": ["a.#"], "STREAMS": ["a"]}),
]


def task_attributes():
    from upgrade_app.tasks import echo

    yield from python_api.members("django_pgbus.task().result", type(echo))


def stored_exception_paths():
    from django_pgbus import exceptions

    for value in vars(exceptions).values():
        if isinstance(value, type) and issubclass(value, Exception) and python_api.is_ours(value):
            yield f"stored-exception {value.__module__}.{value.__qualname__}", []


def stored_middleware_names():
    from django_pgbus.contrib.tenants import TenantMiddleware
    from django_pgbus.middleware import LanguageMiddleware, TimeZoneMiddleware

    for cls in (LanguageMiddleware, TimeZoneMiddleware, TenantMiddleware):
        yield f"stored-middleware {cls.name or f'{cls.__module__}.{cls.__qualname__}'}", []


def setting_keys():
    from django_pgbus.conf import get_settings

    yield from ((f"setting {field.name}", []) for field in dataclasses.fields(get_settings()))


def nested_setting_keys():
    from django_pgbus.brokers.transports import get_transport

    for section, keys in NESTED_SETTINGS:
        pgbus = {"ORIGIN": "shop", "BROKERS": {"default": {"TRANSPORT": MEMORY}}}
        pgbus.setdefault(section, {"default": {}})["default"].update(keys)
        with override_settings(PGBUS=pgbus), contextlib.suppress(ImproperlyConfigured):
            config = get_transport().config  # This validates all three settings, and does not connect.
            yield from ((f"setting {section}.{key}", []) for key in keys)
            yield from python_api.members("django_pgbus.brokers.transports.Transport().config", type(config))


def commands():
    common = {action.dest for action in BaseCommand().create_parser("", "")._actions}

    def arguments(name, parser):
        yield f"command {name}", []
        for action in parser._actions:
            if isinstance(action, argparse._SubParsersAction):
                for subcommand, subparser in action.choices.items():
                    yield from arguments(f"{name} {subcommand}", subparser)
            elif action.dest not in common:
                # call_command() accepts the destination as a keyword argument.
                facts = [f"dest={action.dest}", "switch" if action.nargs == 0 else "value"]
                facts += [f"choice={choice}" for choice in action.choices or ()]
                is_optional = not action.required or action.nargs == "*"  # Before Python 3.12, "*" counts as required.
                for flag in action.option_strings or [action.dest]:
                    yield f"command {name}({flag})", [*facts, "optional"] if is_optional else facts

    for name in (name for name, app in get_commands().items() if app == "django_pgbus"):
        yield from arguments(name, load_command_class("django_pgbus", name).create_parser("", name))


def command_output():
    """Yield the keys that `pgbus --json` prints, by their path. Run this last, because it changes jobs and queues."""

    def keys(path, value):
        if isinstance(value, list):
            for item in value:
                yield from keys(path, item)
        elif isinstance(value, dict):
            yield path, value
            for key in value.keys() - {"arguments", "result", "value"}:  # These hold the user's data.
                yield from keys(f"{path}.{key}", value[key])

    with connection.cursor() as cursor:
        cursor.execute("SELECT jobs FROM app_dump")
        [jobs] = cursor.fetchone()
    for subcommand, *arguments in (
        *([name] for name in ("status", "jobs", "errors", "locks", "workers", "schedules")),
        *(["show", jobs[name]] for name in ("dead", "receiving", "gathering", "chain", "running")),
        *([name, jobs["archived"]] for name in ("retry", "cancel")),
        ["rerun", jobs["archived"]],
        ["rerun", jobs["archived"], jobs["quote 1"], "--dry-run"],
        *([name, "--stream", "ledger/totals"] for name in ("pause", "resume")),
        *([name, "--stream", "ledger/totals", "--dry-run"] for name in ("retry", "cancel")),
        ["rewind", "--stream", "ledger/totals", "--position", "0", "--dry-run"],
        *([name, "mail"] for name in ("pause", "resume")),
        ["purge", "mail", "--yes"],
        ["enqueue", "app_0_2_0.tasks.leap_day"],
    ):
        output = io.StringIO()
        with contextlib.suppress(CommandError):  # `retry` and `cancel` list the finished job as a problem, and fail.
            call_command("pgbus", subcommand, *arguments, "--json", stdout=output, stderr=io.StringIO())
        yield from keys(f"json pgbus {subcommand}", json.loads(output.getvalue() or "null"))


def signals_and_log_fields():
    found = dict(call_sites.describe())
    yield from found.items()
    yield from ((f"signal {name}", []) for name, value in vars(signals).items() if isinstance(value, Signal))

    # Every log record takes its fields from the arguments of its signal, so one signal with all arguments shows them all.
    arguments = {argument: 1 for name, facts in found.items() if name.startswith("signal ") for argument in facts}
    delivery = SimpleNamespace(
        task="task", id=1, queue="queue", delivery=1, attempts=1, batch=1, event="1", topic="topic"
    )
    records = []
    handler = logging.Handler()
    handler.emit = records.append
    logging.getLogger("django_pgbus").addHandler(handler)
    signals.task_superseded.send(None, **{**arguments, "delivery": delivery})
    yield from ((f"log-field {name}", []) for record in records for name in record.pgbus)


def models():
    from django_pgbus import models

    for model in apps.get_app_config("pgbus").get_models():
        meta = model._meta
        importable = ["importable"] if getattr(models, model.__name__, None) is model else []
        yield f"model {meta.label}", [f"table={meta.db_table}", *importable]
        for field in meta.concrete_fields:
            yield f"model {meta.label}.{field.name}", [f"choice={value}" for value, _ in field.flatchoices]
        for name in (*(f"{action}_{meta.model_name}" for action in meta.default_permissions), *dict(meta.permissions)):
            yield f"permission pgbus.{name}", []


def schema():
    with connection.cursor() as cursor:
        cursor.execute(r"""
            SELECT 'table ' || relname || '.' || attname, replace(format_type(atttypid, NULL), ' ', '-')
            FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid
            WHERE relname LIKE 'pgbus\_%' AND relkind IN ('r', 'p') AND NOT relispartition AND attnum > 0
              AND NOT attisdropped
            UNION ALL
            SELECT 'index ' || indexname, 'on=' || tablename
            FROM pg_indexes
            WHERE tablename LIKE 'pgbus\_%' AND tablename !~ '_p\d+$'
            UNION ALL
            SELECT 'sql-function ' || proname, replace(pg_get_function_arguments(oid), ' ', '-')
            FROM pg_proc
            WHERE proname = 'pgbus_append'
        """)
        yield from ((name, [fact]) for name, fact in cursor.fetchall())


def urls():
    from django.contrib import admin

    from django_pgbus.observability import urls

    def routes(patterns, prefix=""):
        for pattern in patterns:
            if isinstance(pattern, URLResolver):
                yield from routes(pattern.url_patterns, f"{prefix}{pattern.pattern}")
            elif pattern.name:
                yield pattern.name, f"{prefix}{pattern.pattern}"

    yield from ((f"url admin:{name}", [route]) for name, route in routes(admin.site.get_urls()) if "pgbus_" in name)
    yield from ((f"url {urls.app_name}:{name}", [route]) for name, route in routes(urls.urlpatterns))


def get(path):
    view = resolve(path, "django_pgbus.observability.urls").func
    with override_settings(PGBUS={**settings.PGBUS, "METRICS_TOKEN": TOKEN}):
        return view(RequestFactory().get(path, headers={"Authorization": f"Bearer {TOKEN}"})).content.decode()


def health():
    for path in ("/api/health/live", "/api/health/ready"):
        yield f"health {path}", json.loads(get(path))


def metrics():
    from prometheus_client.parser import text_string_to_metric_families

    from django_pgbus.observability.metrics import declared

    for metric in (family.metric for family in declared()):
        yield f"metric {metric.name}", [str(metric.kind), *(f"label={label}" for label in metric.labels)]
    for family in text_string_to_metric_families(get("/api/metrics")):
        for sample in family.samples:
            values = [f"{label}={value}" for label, value in sample.labels.items() if label in FIXED_LABELS]
            yield f"metric {sample.name}", ["exported", *values]


def mcp_tools():
    from django_pgbus.observability.mcp.tools import TOOLS

    def fields(path, schema, definitions):
        """Yield the fields by their path in the JSON document, because clients do not see the names of classes."""
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            schema, definitions = definitions[name], {**definitions, name: {}}  # A recursive type ends here.
        values = schema.get("enum") or ([schema["const"]] if "const" in schema else [])
        yield path, [*([schema["type"]] if "type" in schema else []), *(f"enum={value}" for value in values)]
        for option in schema.get("anyOf", []):
            yield from fields(path, option, definitions)
        if "items" in schema:
            yield from fields(path, schema["items"], definitions)
        for name, inner in schema.get("properties", {}).items():
            yield from fields(f"{path}.{name}", inner, definitions)

    for tool in TOOLS.values():
        given, returned = tool.input_schema, tool.output_schema
        yield f"mcp {tool.name}", []
        for name, inner in given["properties"].items():
            yield f"mcp {tool.name}({name})", [] if name in given.get("required", []) else ["optional"]
            yield from fields(f"mcp {tool.name}({name})", inner, given.get("$defs", {}))
        yield from fields(f"mcp {tool.name}().result", returned, returned.get("$defs", {}))


def doctor():
    output = io.StringIO()
    with contextlib.suppress(SystemExit):  # No worker is running, which the doctor reports as a failure.
        call_command("pgbus_doctor", "--json", stdout=output)
    document = json.loads(output.getvalue())
    yield "doctor document", [*document, f"format={document['format']}"]
    for finding in document["findings"]:
        yield "doctor finding", finding
        yield f"doctor subject {finding['subject']}", []


def entry_points():
    project = tomllib.loads((Path(django_pgbus.__file__).parents[1] / "pyproject.toml").read_text("utf-8"))["project"]
    yield from ((f"extra {name}", []) for name in project["optional-dependencies"])
    for group, entries in project["entry-points"].items():
        for name, target in entries.items():
            loaded = EntryPoint(name, target, group).load()
            yield f"entry-point {group}.{name}", [target]
            if group == "pytest11":
                yield from (
                    (f"pytest-fixture {fixture}", []) for fixture in vars(loaded) if fixture.startswith("pgbus_")
                )


def main():
    call_command("migrate", "pgbus", verbosity=0, skip_checks=True)
    surface = {}
    for describe in (
        *(python_api.describe, task_attributes, stored_exception_paths, stored_middleware_names),
        *(setting_keys, nested_setting_keys, commands, signals_and_log_fields),
        *(models, schema, urls, health, metrics, mcp_tools, doctor, entry_points, command_output),
    ):
        for name, facts in describe():
            surface.setdefault(name, set()).update(facts)
    print(json.dumps(surface, default=sorted))


if __name__ == "__main__":
    settings.INSTALLED_APPS += [f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes")]
    django.setup()
    main()
