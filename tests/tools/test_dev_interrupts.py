"""Ctrl-C at each stage of dev.py. One small program stands in for conda and for the environment's Python."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys

import pytest

from tests.support.waiting import TIMEOUT_SECONDS, until
from tests.tiers import ROOT

PROGRAM = """
import os, pathlib, sys, time
home, arguments = pathlib.Path(os.environ["HOME"]), sys.argv[1:]
with (home / "calls").open("a") as calls:
    print(*arguments, file=calls)
if "venv" in arguments:
    (home / "env/bin").mkdir(parents=True)
    (home / "env/bin/python").symlink_to(home / "conda")
if "--prefix" in arguments:
    os.mkdir(arguments[arguments.index("--prefix") + 1])
if os.environ["WAIT_AT"] in arguments:
    try:
        (home / "waiting").touch()
        while True:
            time.sleep(0.01)
    except KeyboardInterrupt:
        if "create" not in arguments:  # conda's exit code must not be trusted.
            raise
if "--fail" in arguments:
    sys.exit("It failed.")
"""
DEV = """
import os, signal, sys, dev
signal.signal(signal.SIGINT, signal.default_int_handler)
dev.ROOT_POSTGRES_PREFIX = dev.VENV
dev.base_python = lambda: os.environ["HOME"] + "/conda"
sys.exit(dev.main(sys.argv[1:]))
"""


@pytest.fixture
def start(tmp_path):
    (tmp_path / "conda").write_text(f"#!{sys.executable} -S{PROGRAM}")
    (tmp_path / "conda").chmod(0o755)
    started = []

    def start(*arguments, wait_at=""):
        (tmp_path / "calls").write_text("")
        variables = {"PATH": tmp_path, "HOME": tmp_path, "PGBUS_VENV": tmp_path / "env", "WAIT_AT": wait_at}
        command = [sys.executable, "-c", DEV, *arguments]
        process = subprocess.Popen(command, cwd=ROOT, env=variables, text=True, stderr=subprocess.PIPE, process_group=0)
        started.append(process)
        if wait_at:
            until((tmp_path / "waiting").exists)
        return process

    yield start
    for process in started:
        if not process.stderr.closed:
            with process, contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def ending(process):
    """Return the exit code and the lines of stderr, once every process that shares stderr has ended."""
    lines = process.communicate(timeout=TIMEOUT_SECONDS)[1].splitlines()
    return process.returncode, [line for line in lines if not line.startswith("PostgreSQL:")]


@pytest.mark.parametrize(
    ("command", "stage", "creates_venv_again"),
    [
        ("demo", "create", None),  # conda runs beside the other stages.
        ("docs", "venv", True),
        ("docs", "--group", True),
        ("docs", "sphinx", False),
        ("lint", "codespell_lib", False),
    ],
)
def test_ctrl_c_prints_one_line_and_the_next_run_repeats_the_stage(start, tmp_path, command, stage, creates_venv_again):
    process = start(command, wait_at=stage)
    os.killpg(process.pid, signal.SIGINT)
    code, lines = ending(process)
    assert code == -signal.SIGINT
    assert len(lines) == 1

    assert ending(start(command)) == (0, [])
    calls = (tmp_path / "calls").read_text().split()
    assert stage in calls
    assert creates_venv_again in (None, "venv" in calls)


def test_a_program_keeps_its_errors_and_exit_code(start):
    assert ending(start("docs", "--fail")) == (1, ["It failed."])


def test_an_interrupted_installation_keeps_an_environment_of_the_user(start, tmp_path):
    (tmp_path / "env/bin").mkdir(parents=True)
    (tmp_path / "env/bin/python").symlink_to(tmp_path / "conda")
    (tmp_path / "env/mine").touch()
    process = start("docs", wait_at="--group")
    os.killpg(process.pid, signal.SIGINT)
    ending(process)

    assert ending(start("docs")) == (0, [])
    assert "--group" in (tmp_path / "calls").read_text().split()
    assert (tmp_path / "env/mine").exists()


@pytest.mark.parametrize(("command", "argument"), [("run", "mine.py"), ("test", "--pdb"), ("test", "-qs")])
def test_an_interactive_program_keeps_its_traceback(start, command, argument):
    process = start(command, argument, wait_at=argument)
    os.killpg(process.pid, signal.SIGINT)
    assert "KeyboardInterrupt" in ending(process)[1]
