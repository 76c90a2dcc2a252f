"""Run a NATS server with JetStream on the loopback interface."""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
from pathlib import Path

from demo.run import DemoError


class Broker:
    """A NATS server that keeps its files in `folder`. Its port is reserved from the start, but closed until `start()`."""

    def __init__(self, folder: Path) -> None:
        # Debian installs the program in /usr/sbin, which is not on an ordinary user's PATH.
        program = shutil.which("nats-server", path=os.pathsep.join([*os.get_exec_path(), "/usr/sbin"]))
        if program is None:
            raise DemoError(
                "--two-databases needs the program nats-server. Install it with `apt-get install nats-server` or "
                "`brew install nats-server`."
            )
        self.program = program
        self.folder = folder
        self._process: subprocess.Popen[bytes] | None = None
        self._reserved = socket.socket()
        self._reserved.bind(("127.0.0.1", 0))
        self.port = self._reserved.getsockname()[1]
        self.url = f"nats://127.0.0.1:{self.port}"

    def start(self, log: Path) -> None:
        """Start the server, and write its output to `log`."""
        self._reserved.close()
        with log.open("wb") as output:
            self._process = subprocess.Popen(
                [self.program, "--addr", "127.0.0.1", "--port", str(self.port), "-js", "-sd", str(self.folder)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,  # Only the demo receives Ctrl-C. It stops the workers first.
            )

    def close(self) -> None:
        """Stop the server."""
        self._reserved.close()
        if self._process is not None:
            self._process.kill()
            self._process.wait()
