"""The tutorial does what it says, command by command."""

from __future__ import annotations

import html
import os
import re
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from http.cookiejar import CookieJar
from pathlib import Path
from urllib.error import URLError
from urllib.parse import urlencode, urljoin
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

import pytest

from tests.support.pages import ROOT, Block, blocks_of, text_of

pytestmark = [pytest.mark.processes, pytest.mark.release, pytest.mark.timeout(300)]

PATIENCE = 60.0
PASSWORD = "only for this test"
# The parts of the page's log lines that differ between runs
VARIABLE = re.compile(r"myhost|(?<=pid )\d+|2f6c\.\.\.|\d+\.\d(?= s\.)")


def commands(block: Block) -> Iterator[tuple[str, list[str]]]:
    """Yield each command with the lines the page shows below it."""
    for part in re.split(r"^\$ ", block.text, flags=re.MULTILINE)[1:]:
        command, *output = part.rstrip("\n").split("\n")
        yield command, output


def shows(expected: list[str], output: str) -> bool:
    """Return whether the output has these lines in their order; dots stand for other lines, or the rest of one."""
    lines = iter(output.splitlines())
    return all(
        any(line.startswith(wanted[:-3]) if wanted.endswith(" ...") else line == wanted for line in lines)
        for wanted in expected
        if wanted != "..."
    )


def attempts(seconds: float = PATIENCE) -> Iterator[None]:
    """Yield at least once, and then again until the time is over."""
    deadline = time.monotonic() + seconds
    yield
    while time.monotonic() < deadline:
        time.sleep(0.2)
        yield


class Browser:
    """Follow links and submit forms on the reader's site."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.page = ""
        self.opener = build_opener(ProxyHandler({}), HTTPCookieProcessor(CookieJar()))

    def open(self, link: str, form: dict[str, str] | None = None) -> str:
        data = None if form is None else urlencode(form).encode()
        with self.opener.open(urljoin(self.url, link), data, timeout=PATIENCE) as response:
            self.url, self.page = response.url, response.read().decode()
        return self.page

    def click(self, label: str) -> str:
        link = re.search(rf'href="([^"]+)" aria-label="{label}"', self.page)
        assert link, self.page
        return self.open(html.unescape(link[1]))

    def submit(self, **fields: str) -> str:
        hidden = re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)"', self.page)
        return self.open(self.url, {name: html.unescape(value) for name, value in hidden} | fields)


class Reader:
    """Do what the page says, with one terminal for commands and others for the worker and the site."""

    def __init__(self, place: Path, environment: dict[str, str]) -> None:
        self.place = place
        self.environment = environment
        self.log = place.parent / "terminals.log"
        self.worker: subprocess.Popen[bytes] | None = None
        self.site: subprocess.Popen[bytes] | None = None
        self.output = ""

    def follow(self, block: Block) -> None:
        kind, _, argument = block.mark.partition(": ")
        match kind:
            case "file":
                (self.place / argument).write_text(block.text)
            case "append":
                with (self.place / argument).open("a") as file:
                    file.write(f"\n{block.text}")
            case "background":
                ((command, _),) = commands(block)
                self.worker = self.start(command)
            case "run" | "run until" | "run and fail":
                for command, expected in commands(block):
                    self.run(command, expected, PATIENCE if kind == "run until" else 0, int(kind == "run and fail"))
            case "log":
                for line in block.text.splitlines():
                    # The page shortens the start of a line, which has the time, the level and the logger.
                    message = re.sub(r"^(INFO|WARNING|ERROR) ", "", line)
                    self.wait_for_log(".+".join(map(re.escape, VARIABLE.split(message))))
            case "kill":
                self.wait_for_log(argument)
                ((command, _),) = commands(block)
                self.run(command.replace("PID", self.wait_for_log(r"Process \S+ started \(pid (\d+)")[1]), [])
            case "site":
                self.use_the_admin(block)
            case _:
                assert "pip install" in block.text, f"The test does not follow line {block.line}."

    def run(self, command: str, expected: list[str], patience: float = 0, code: int = 0) -> None:
        for _ in attempts(patience):
            done = subprocess.run(
                ["bash", "-c", command],
                cwd=self.place,
                env=self.environment,
                capture_output=True,
                text=True,
                check=False,
                timeout=120,
            )
            output = done.stdout + done.stderr
            if shows(expected, output):
                break
        self.output += output
        assert done.returncode == code, f"$ {command}\n{output}"
        assert shows(expected, output), f"$ {command}\n{output}"

    def start(self, command: str) -> subprocess.Popen[bytes]:
        with self.log.open("ab") as log:
            return subprocess.Popen(
                command.split(), cwd=self.place, env=self.environment, stdout=log, stderr=log, start_new_session=True
            )

    def wait_for_log(self, pattern: str) -> re.Match[str]:
        for _ in attempts():
            if found := re.search(pattern, self.log.read_text()):
                return found
        pytest.fail(f"The log lacks {pattern}:\n{self.log.read_text()}")

    def use_the_admin(self, block: Block) -> None:
        (create_user, _), (serve, _) = commands(block)
        self.run(f"{create_user} --noinput --username reader --email reader@example.com", [])
        with socket.create_server(("127.0.0.1", 0)) as free:
            address = f"127.0.0.1:{free.getsockname()[1]}"
        self.site = self.start(f"{serve} {address}")
        (path,) = re.findall(r"<http://127\.0\.0\.1:8000(\S+)>", text_of(block.page))
        browser = Browser(f"http://{address}")
        for _ in attempts():
            with suppress(URLError):
                browser.open(path)
                break
        self.wait_for_log(r"print_letter #\d+ \(delivery 1, attempt 1\) failed: OSError. Next attempt in")

        locks = browser.submit(username="reader", password=PASSWORD)
        for text in (">Concurrency<", ">Parked<", ">Uniqueness<", ">printer<", ">letter-Bob<", ">letter-Eve<"):
            assert text in locks
        parked = browser.click("1 parked for printer")
        assert "Eve" in parked
        assert "Printed a letter" not in self.log.read_text()

        browser.open(path)
        browser.click("Release printer")
        browser.submit()
        for _ in attempts():
            if ">letter-Eve<" not in browser.open(path):
                break
        assert ">letter-Eve<" not in browser.page
        assert ">letter-Bob<" in browser.page

    def stop(self) -> None:
        """Stop the site, and press Ctrl-C in the worker's terminal."""
        site, worker, self.site, self.worker = self.site, self.worker, None, None
        if site:
            os.killpg(site.pid, signal.SIGTERM)  # It ignores SIGINT if the tests run in the background.
            site.wait(60)
        if worker:
            os.killpg(worker.pid, signal.SIGINT)
            assert worker.wait(60) == 0, self.log.read_text()


@pytest.fixture
def place(tmp_path: Path) -> Path:
    folder = tmp_path / "postroom"
    folder.mkdir()
    return folder


@pytest.fixture
def environment() -> dict[str, str]:
    ours = {name: value for name, value in os.environ.items() if not name.startswith(("DJANGO_", "PGBUS_TEST"))}
    return {
        **ours,
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "PYTHONPATH": str(ROOT),
        "PYTHONWARNINGS": "default",
        "PYTHONUNBUFFERED": "1",  # as in a terminal
        "DJANGO_SUPERUSER_PASSWORD": PASSWORD,
    }


def test_the_tutorial_works_as_written(place: Path, environment: dict[str, str]) -> None:
    reader = Reader(place, environment)
    lines = text_of("tutorial.md").splitlines()
    previous = 0
    try:
        for block in blocks_of("tutorial.md"):
            if any(line.startswith("Stop the worker") for line in lines[previous : block.line]):
                reader.stop()
            reader.follow(block)
            previous = block.line
    finally:
        reader.stop()
    assert (reader.output + reader.log.read_text()).count("Thank you, Ann") == 1
