"""A real RabbitMQ server that listens only on loopback."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from tests.support.waiting import until

PREFIX = Path(os.environ.get("PGBUS_RABBITMQ_PREFIX") or Path(__file__).parents[2] / ".venv-rabbitmq")
SERVER = PREFIX / "lib/rabbitmq/sbin/rabbitmq-server"


def _install() -> None:
    fcntl = pytest.importorskip("fcntl")
    with Path(f"{PREFIX}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Tests run in parallel.
        if SERVER.exists():
            return
        if not (micromamba := shutil.which("micromamba")):
            pytest.skip("micromamba is needed to install RabbitMQ.")
        options = ["--yes", "--quiet", "--prefix", PREFIX, "--override-channels", "--channel", "conda-forge"]
        subprocess.run([micromamba, "create", *options, "rabbitmq-server"], check=True)


def _kill(process: subprocess.Popen) -> None:
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


@contextmanager
def rabbitmq_server() -> Iterator[str]:
    """Start a server with its own epmd, and yield its URL. The first call installs it from conda-forge."""
    _install()
    with ExitStack() as stack:
        free = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
        port, epmd_port, node_port = (str(one.getsockname()[1]) for one in free)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder, ExitStack() as stack:
        Path(folder, "plugins").write_text("[].")
        Path(folder, "rabbit.conf").write_text(f"listeners.tcp.1 = 127.0.0.1:{port}\n")
        variables = {
            "PATH": f"{PREFIX}/bin:{os.environ['PATH']}",
            "HOME": folder,
            "LANG": "C.UTF-8",
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": epmd_port,
            "ERL_AFLAGS": "-kernel inet_dist_use_interface {127,0,0,1}",
            "RABBITMQ_DIST_PORT": node_port,
            "RABBITMQ_NODENAME": "test@localhost",
            "RABBITMQ_CONFIG_FILE": f"{folder}/rabbit.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": f"{folder}/plugins",
            "RABBITMQ_MNESIA_BASE": f"{folder}/data",
            "RABBITMQ_LOG_BASE": f"{folder}/logs",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+S 1 +sbwt none",
        }
        log = Path(folder, "output")
        output = stack.enter_context(log.open("w"))
        for program in (PREFIX / "bin/epmd", SERVER):  # The server would start an epmd that outlives it.
            process = subprocess.Popen(
                [program], env=variables, cwd=folder, stdout=output, stderr=output, start_new_session=True
            )
            stack.callback(_kill, process)
        until(lambda: process.poll() is not None or "completed" in log.read_text(), seconds=180, pause=0.1)
        assert process.poll() is None, log.read_text()
        yield f"amqp://guest:guest@127.0.0.1:{port}//"
