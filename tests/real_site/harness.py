"""Run the site's workload on a new database, with real web and worker processes."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import re
import secrets
import signal
import subprocess
import sys
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest
from django.db import connection
from psycopg import sql

from tests.real_site.collector import HOST, Collector, collecting
from tests.real_site.expected import EFFECTS
from tests.support.waiting import until

ROOT = Path(__file__).resolve().parents[2]
NEIGHBOURS = ("sentry", "opentelemetry", "newrelic", "elastic", "datadog", "structlog", "replica", "comments")
PATIENCE = float(os.environ.get("PGBUS_SITE_PATIENCE", 150))  # seconds without progress
# Any other variable could point an agent at a real account or a proxy.
INHERITED = ("PATH", "HOME", "LANG", "LC_ALL", "TMPDIR", "LD_LIBRARY_PATH")
CLOUDS = ("aws", "azure", "azurefunction", "azureappservice", "docker", "gcp", "kubernetes", "pcf")
DATADOG_OFF = ("INSTRUMENTATION_TELEMETRY", "REMOTE_CONFIGURATION", "CRASHTRACKING", "SYMBOL_DATABASE_UPLOAD")
JOBS = """
    SELECT outcome, task, attempts FROM pgbus_archive
    UNION ALL SELECT 'dead', task, attempts FROM pgbus_dead_letters
    UNION ALL SELECT 'unfinished', task, attempts FROM pgbus_messages
    UNION ALL SELECT 'unfinished', task, attempts FROM pgbus_delayed
    UNION ALL SELECT 'unfinished', task, attempts FROM pgbus_blocked_executions
    ORDER BY 1, 2, 3
"""


@dataclass
class Outcome:
    effects: dict[str, list[Any]]
    jobs: list[tuple[str, str, int]]  # state, task and attempts
    collector: Collector
    worker_log: str
    web_log: str


def connect(name: str) -> psycopg.Connection[Any]:
    server = connection.settings_dict
    login = {key.lower(): server[key] for key in ("HOST", "PORT", "USER", "PASSWORD") if server[key]}
    return psycopg.connect(dbname=name, autocommit=True, **login)


@contextlib.contextmanager
def new_database(template: str = "template0") -> Iterator[str]:
    name = f"site_{secrets.token_hex(4)}"
    with connect("postgres") as server:
        server.execute(f"CREATE DATABASE {name} TEMPLATE {template}")
        try:
            yield name
        finally:
            server.execute(f"DROP DATABASE {name} WITH (FORCE)")


@contextlib.contextmanager
def limited_role(connections: int) -> Iterator[dict[str, str]]:
    """Yield the login of a role that has the rights of the tables' owner. A superuser would ignore the limit."""
    login = {"USER": f"site_{secrets.token_hex(4)}", "PASSWORD": secrets.token_hex(8)}
    with connect("postgres") as server:
        if server.info.parameter_status("is_superuser") == "off":
            pytest.skip("Needs a superuser to create a role.")
        role, owner = sql.Identifier(login["USER"]), sql.Identifier(server.info.user)
        create = sql.SQL("CREATE ROLE {} LOGIN PASSWORD {} CONNECTION LIMIT {} IN ROLE {}")
        server.execute(create.format(role, login["PASSWORD"], connections, owner))
        try:
            yield login
        finally:
            server.execute(sql.SQL("DROP ROLE {}").format(role))


class Site:
    """The site's processes, with these neighbours."""

    def __init__(self, folder: Path, database: str, collector: Collector, neighbours: Collection[str]) -> None:
        self.folder = folder
        self.prefix = []
        address, secure_port = f"{HOST}:{collector.http.server_port}", collector.https.server_port
        statsd_port = collector.statsd.getsockname()[1]
        login = {key: connection.settings_dict[key] for key in ("ENGINE", "HOST", "PORT", "USER", "PASSWORD")}
        self.environment = {name: os.environ[name] for name in INHERITED if name in os.environ} | {
            "DJANGO_SETTINGS_MODULE": "tests.real_site.project.settings",
            "PYTHONPATH": os.pathsep.join(filter(None, [os.environ.get("PGBUS_SITE_PACKAGE"), str(ROOT)])),
            "PYTHONUNBUFFERED": "1",
            "SITE_COLLECTOR": address,
            "SITE_DATABASE": json.dumps({**login, "NAME": database}),
            "SITE_DATABASE_HOST": login["HOST"],
            "SITE_NEIGHBOURS": " ".join(neighbours),
            "SITE_PORTS": f"{collector.http.server_port} {secure_port} {statsd_port}",
        }
        if "opentelemetry" in neighbours:
            # This is `opentelemetry-instrument`, whose script may be outside PATH.
            self.prefix = [
                sys.executable,
                "-c",
                "from opentelemetry.instrumentation.auto_instrumentation import run; run()",
            ]
            self.environment |= {
                "OTEL_SERVICE_NAME": "site",
                "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{address}",
                "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf",
            }
        if "datadog" in neighbours:
            self.environment |= {
                "DD_TRACE_AGENT_URL": f"http://{address}",
                # Beside `opentelemetry-instrument`, the tracer would otherwise send its spans to the OTLP collector.
                "DD_TRACE_AGENT_PROTOCOL_VERSION": "v0.4",
                "DD_DOGSTATSD_URL": f"udp://{HOST}:{statsd_port}",
                **{f"DD_{name}_ENABLED": "false" for name in DATADOG_OFF},
            }
        if "newrelic" in neighbours:
            options = {
                "app_name": "site",
                "license_key": "0" * 40,
                "host": HOST,
                "port": secure_port,
                "otlp_host": HOST,
                "otlp_port": secure_port,
                "startup_timeout": 60,  # By default, the agent drops what happens before it has registered.
                "shutdown_timeout": 60,
                "log_file": folder / "newrelic.log",
                "ca_bundle_path": collector.certificate,
                **{f"utilization.detect_{cloud}": "false" for cloud in CLOUDS},
            }
            lines = [f"{name} = {value}\n" for name, value in options.items()]
            (folder / "newrelic.ini").write_text("".join(["[newrelic]\n", *lines]))

    def configure_database(self, entries: dict[str, Any]) -> None:
        """Change the DATABASES entry of the commands that start from now on."""
        self.environment["SITE_DATABASE"] = json.dumps(json.loads(self.environment["SITE_DATABASE"]) | entries)

    def log(self, command: str) -> str:
        return (self.folder / f"{command}.log").read_text(errors="replace")

    def manage(self, command: str, *arguments: str) -> contextlib.AbstractContextManager[subprocess.Popen[bytes]]:
        return self.start(command, "tests.real_site.project.manage", command, *arguments)

    @contextlib.contextmanager
    def start(self, command: str, module: str, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
        """Run a module, with a log named `command`. When the block ends, kill what is left of it and print the log."""
        with (self.folder / f"{command}.log").open("w") as log:
            process = subprocess.Popen(
                [*self.prefix, sys.executable, "-m", module, *arguments],
                cwd=self.folder,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            print(f"--- {self.folder / command}.log\n{self.log(command)[-8000:]}")


@contextlib.contextmanager
def migrated_database(folder: Path) -> Iterator[str]:
    with new_database() as name, collecting(folder) as collector:
        with Site(folder, name, collector, ["comments"]).manage("migrate", "--run-syncdb") as process:
            assert process.wait() == 0
        yield name


def request(port: int, method: str, path: str) -> tuple[int, bytes]:
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=PATIENCE)) as client:
        client.request(method, path)
        response = client.getresponse()
        return response.status, response.read()


def in_order(effects: dict[str, list[Any]]) -> dict[str, list[Any]]:
    return {feature: sorted(values, key=json.dumps) for feature, values in effects.items()}


def run(
    folder: Path,
    template: str,
    neighbours: Collection[str],
    *,
    pool: str = "",
    options: Collection[str] = (),
    worker_database: dict[str, Any] | None = None,
) -> Outcome:
    """
    Start each feature through a view, wait for the jobs, and stop the site so that the agents send what they hold.

    `pool` is "thread" or "process" to run every sync job there, Celery's included. `options` are those of `runworker`, and
    `worker_database` changes its DATABASES entry.
    """
    with new_database(template) as name, connect(name) as database, collecting(folder) as collector:
        site = Site(folder, name, collector, neighbours)
        site.environment["SITE_POOL"] = pool

        def effects() -> dict[str, list[Any]]:
            return in_order(
                dict(database.execute("SELECT feature, jsonb_agg(value) FROM shop_effect GROUP BY 1").fetchall())
            )

        def jobs() -> list[Any]:
            return database.execute(JOBS).fetchall()

        def listening() -> re.Match[str] | None:
            assert web.poll() is None, f"runserver exited with code {web.returncode}."
            return re.search(r"server at http://[\d.]+:(\d+)/", site.log("runserver"))

        def done() -> bool:
            assert worker.poll() is None, f"runworker exited with code {worker.returncode}."
            found = effects()
            recorded = all(len(found.get(feature, ())) >= len(values) for feature, values in EFFECTS.items())
            return recorded and all(state != "unfinished" for state, _, _ in jobs())

        with contextlib.ExitStack() as stack:
            web = stack.enter_context(site.manage("runserver", "--noreload", f"{HOST}:0"))
            site.configure_database(worker_database or {})
            worker = stack.enter_context(site.manage("runworker", *options))
            port = int(until(listening, seconds=max(PATIENCE, 60), pause=0.1)[1])
            assert request(port, "POST", "/broken/")[0] == 500
            for feature in json.loads(request(port, "GET", "/features/")[1]):
                assert request(port, "POST", f"/start/{feature}/")[0] == 200, feature
            web.send_signal(signal.SIGINT)
            try:
                until(done, seconds=PATIENCE, pause=0.1, progress=lambda: (effects(), jobs()))
            except AssertionError as error:
                found = effects()
                wrong = {key: found.get(key) for key, values in in_order(EFFECTS).items() if found.get(key) != values}
                error.add_note(
                    f"Wrong effects: {wrong}\nOther jobs: {[job for job in jobs() if job[0] != 'succeeded']}"
                )
                raise
            worker.terminate()
            assert worker.wait(PATIENCE) == 0
            assert web.wait(PATIENCE) == 0
        return Outcome(effects(), jobs(), collector, site.log("runworker"), site.log("runserver"))
