"""Run `project.py` under a real web server, and nginx in front of it. Everything listens on 127.0.0.1 only."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from django.conf import settings
from django.db import connection

from django_pgbus import Stream
from tests.compatibility import servers as postgres
from tests.live.sse import EventSource, Response
from tests.processes.support.harness import ROOT, TIMEOUT_SECONDS, subprocess_database_settings, until
from tests.streams.logs import made
from tests.support.pages import blocks_of
from tests.support.sessions import sessions

NGINX = shutil.which("nginx") or "/usr/sbin/nginx"
needs_nginx = pytest.mark.skipif(not os.access(NGINX, os.X_OK), reason="nginx is not installed: apt-get install nginx")

# No response ends or sends a comment during a test, so an event that arrives was not pushed out by either.
DEFAULTS = {
    "LIVE_MAX_CLIENTS": 2000,
    "MAX_RESPONSE_SECONDS": 600,
    "KEEPALIVE_SECONDS": 600,
    "STALLED_SECONDS": 600,
    "IDLE_SECONDS": 0.1,
}
# Buffering is on by default. Compression is on too, as in Debian's configuration, but here for every type.
NGINX_CONFIG = """
daemon off;
master_process off;
pid nginx.pid;
events {{ }}
http {{
    log_format upstream $upstream_status;
    access_log upstream.log upstream;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    scgi_temp_path scgi;
    uwsgi_temp_path uwsgi;
    gzip on;
    gzip_types *;
    server {{
        listen 127.0.0.1:{port};
        location / {{ proxy_pass http://{upstream}; }}
        location /plain/ {{ proxy_pass http://{upstream}/; }}
        {locations}
    }}
}}
"""
GUNICORN_ASGI = "gunicorn:uvicorn_worker.UvicornWorker"
GUIDE_UPSTREAM = "127.0.0.1:8000"


class Server:
    """A process that listens on a port, which stays reserved while the process is restarted."""

    def __init__(self) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="pgbus-live-"))
        self._log = self.folder / "log"
        self._process: subprocess.Popen[bytes] | None = None
        self._reservation = socket.socket()  # It does not listen, so connections are refused without the process.
        self._reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._reservation.bind(("127.0.0.1", 0))
        self.port = self._reservation.getsockname()[1]

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *error: object) -> None:
        if self._process:
            self.stop(signal.SIGKILL)
            print(self.take_log())
        self._reservation.close()
        shutil.rmtree(self.folder)

    def start(self) -> None:
        raise NotImplementedError

    def stop(self, number: int) -> None:
        """Send a signal and wait until the process has exited."""
        if number == signal.SIGKILL and self._process.poll() is None:
            os.killpg(self._process.pid, number)  # gunicorn's workers too
        self._process.send_signal(number)
        self._process.wait(TIMEOUT_SECONDS)

    def take_log(self) -> str:
        """Return the output since the last call."""
        text = self._log.read_text(errors="replace")
        self._log.write_text("")
        return text

    def _run(self, command: list[str], stdin: str = "") -> None:
        environment = {name: text for name, text in os.environ.items() if not name.startswith("DJANGO_")}
        with self._log.open("a") as log:
            self._process = subprocess.Popen(
                command, cwd=ROOT, env=environment, stdin=subprocess.PIPE, stdout=log, stderr=log, process_group=0
            )
        with self._process.stdin as pipe:
            pipe.write(stdin.encode())
        until(self._is_listening)

    def _is_listening(self) -> bool:
        assert self._process.poll() is None, self.take_log()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0


class WebServer(Server):
    """The project under uvicorn ("asgi"), a server with one thread ("wsgi"), or "gunicorn:" and a worker class."""

    def __init__(self, kind: str = "asgi", database: dict[str, Any] | None = None, **options: Any) -> None:
        super().__init__()
        self.kind = kind
        self._options = options
        self._database = database or subprocess_database_settings({**connection.settings_dict, "OPTIONS": {}}, {})

    def start(self) -> None:
        options = {"kind": self.kind, "port": self.port, "database": self._database, "secret_key": settings.SECRET_KEY}
        self._run([sys.executable, "-m", "tests.live.project"], json.dumps(options | {"server": self._options}))
        self.configure()

    def configure(self, **values: float) -> None:
        """Set these limits and intervals, and reset the others."""
        self.post("/configure/", json.dumps(DEFAULTS | values))

    def post(self, path: str, body: str = "") -> str:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_SECONDS)) as client:
            client.request("POST", path, body)
            with client.getresponse() as response:
                assert response.status == 200, self.take_log()
                return response.read().decode()


@contextlib.contextmanager
def own_postgres() -> Iterator[postgres.Server]:
    """Yield a migrated PostgreSQL with the default connection limit, which a test may restart."""
    with postgres.server() as server:
        server.create().start()
        server.database["ENGINE"] = "django.db.backends.postgresql"
        options = {"kind": "migrate", "database": server.database, "secret_key": settings.SECRET_KEY}
        command = [sys.executable, "-m", "tests.live.project"]
        subprocess.run(command, input=json.dumps(options), text=True, cwd=ROOT, check=True)
        yield server


def restart(server: postgres.Server, mode: str) -> None:
    """Restart PostgreSQL. The mode "immediate" is a crash."""
    server.run("pg_ctl", "-D", server.data, "-m", mode, "stop")
    server.start()


class Nginx(Server):
    """nginx with the locations that the guide recommends."""

    def __init__(self, web: WebServer) -> None:
        super().__init__()
        self.web = web

    def start(self) -> None:
        (locations,) = [block.text for block in blocks_of("guides/live-updates.md") if block.language == "nginx"]
        assert GUIDE_UPSTREAM in locations
        upstream = f"127.0.0.1:{self.web.port}"
        config = NGINX_CONFIG.format(
            port=self.port, upstream=upstream, locations=locations.replace(GUIDE_UPSTREAM, upstream)
        )
        (self.folder / "nginx.conf").write_text(config)
        self._run([NGINX, "-p", str(self.folder), "-c", "nginx.conf", "-e", "stderr"])

    def upstream_errors(self, status: int) -> int:
        """Count the finished requests for which the web server gave this status. No connection counts as 502."""
        return (self.folder / "upstream.log").read_text().split().count(str(status))

    def restart_web_server(self, number: int) -> None:
        """Stop the web server with a signal, and start it again once a client has tried to reach it in vain."""
        before = self.upstream_errors(502)
        self.web.stop(number)
        until(lambda: self.upstream_errors(502) > before)
        self.web.start()


class Visitor:
    """A logged-in user, who makes requests."""

    def __init__(self, session_id: str) -> None:
        self._headers = {"Cookie": f"sessionid={session_id}"}
        self._opened = contextlib.ExitStack()

    def get(self, server: Server, path: str, last_id: str = "") -> Response:
        return self._opened.enter_context(contextlib.closing(Response(server.port, path, self._headers, last_id)))

    def follow(self, server: Server, path: str, last_id: str = "") -> EventSource:
        return self._opened.enter_context(contextlib.closing(EventSource(server.port, path, self._headers, last_id)))

    def leave(self) -> None:
        """Close all of the user's connections."""
        self._opened.close()


@pytest.fixture
def visitor(admin_client: Any) -> Iterator[Visitor]:
    visitor = Visitor(admin_client.cookies["sessionid"].value)
    yield visitor
    visitor.leave()


def a_stream(**options: Any) -> Stream:
    """Create a stream with a new name, because a shared server may remember those of earlier tests."""
    return made(f"orders_{secrets.token_hex(4)}", **options)


def path_of(stream: Stream, after: int | str = 0) -> str:
    return f"/events/streams/{stream.name}/?after={after}"


class Producer:
    """Appends 1, 2, 3 and so on in the background, each in its own transaction."""

    def __init__(self, stream: Stream) -> None:
        self.last = 0
        self._stream = stream
        self._stop = threading.Event()

    def _run(self) -> None:
        while not self._stop.wait(0.02):
            self._stream.append(self.last + 1)
            self.last += 1

    @contextlib.contextmanager
    def running(self) -> Iterator[Producer]:
        with sessions() as session:
            appending = session.begin(self._run)
            try:
                yield self
            finally:
                self._stop.set()
                appending.result(TIMEOUT_SECONDS)
