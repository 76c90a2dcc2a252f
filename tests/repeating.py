"""
After a failure, print a command that repeats the tests of the failing process in their order. This is a pytest plugin.

Each parallel run divides the tests differently, so a test that fails only after a certain other one would pass the next
time. The command keeps the run's own arguments, because importing a test module can declare tasks and handlers.

If PGBUS_REPEAT_FILE is set, append a command for only the failed tests to that file. `.ci/run` prints the file at its end.
"""

from __future__ import annotations

import os
import shlex
import tempfile
from collections import defaultdict
from pathlib import Path

import pytest

# The variables with which `.ci/run` and tox choose the versions and the kind of connection.
VARIABLES = (
    "PGBUS_VENV",
    "PGBUS_CONSTRAINTS",
    "PGBUS_PG_BIN",
    "PGBUS_TEST_XID_EPOCH",
    "PGBUS_TEST_POOL",
    "PGBUS_TEST_SERVER_SIDE_BINDING",
    "PGBUS_TEST_FULL_DEPTH",
)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--in-order", type=Path, metavar="FILE", help="Run only the tests that FILE lists, in its order.")


def pytest_configure(config: pytest.Config) -> None:
    if not (hasattr(config, "workerinput") or config.option.in_order):
        config.pluginmanager.register(Recorder())


@pytest.hookimpl(wrapper=True, tryfirst=True)  # After every other plugin has sorted the tests.
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    result = yield
    if file := config.option.in_order:
        wanted = file.read_text().splitlines()
        by_id = {item.nodeid: item for item in items}
        if missing := [test for test in wanted if test not in by_id]:
            raise pytest.UsageError(f"{file} lists {missing[0]}, which this run does not collect. Remove that line.")
        items[:] = [by_id[test] for test in wanted]
    return result


class Recorder:
    """Records which tests each process has run."""

    def __init__(self) -> None:
        self.tests: dict[str, list[str]] = defaultdict(list)
        self.count_at_last_failure: dict[str, int] = {}
        self.failed: set[str] = set()
        # Removed from the environment, because some tests start pytest runs that fail on purpose.
        self.repeat_file = os.environ.pop("PGBUS_REPEAT_FILE", None)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.failed.add(report.nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        process = report.node.gateway.id if hasattr(report, "node") else "main"
        tests = self.tests[process]
        if tests[-1:] != [report.nodeid]:  # A test has up to three reports.
            tests.append(report.nodeid)
        if report.failed:
            self.count_at_last_failure[process] = len(tests)
            self.failed.add(report.nodeid)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
        for process, count in self.count_at_last_failure.items():
            with tempfile.NamedTemporaryFile("w", prefix=f"pgbus-{process}-", suffix=".txt", delete=False) as file:
                file.writelines(f"{test}\n" for test in self.tests[process][:count])
            arguments = [*map(str, config.invocation_params.args), "-n0", f"--in-order={file.name}"]
            terminalreporter.write_line(f"To repeat the {count} tests of the process {process} in their order:")
            terminalreporter.write_line(f"  {command_for(arguments)}")
        if self.repeat_file and self.failed:
            options = ["--all"] if config.getoption("all", False) else []
            with Path(self.repeat_file).open("a") as commands:
                commands.write(command_for([*options, *sorted(self.failed)]) + "\n")


def command_for(arguments: list[str]) -> str:
    """Return the shell command that runs pytest with these arguments, on the versions of this run."""
    variables = [f"{name}={shlex.quote(os.environ[name])}" for name in VARIABLES if name in os.environ]
    return " ".join([*variables, "python3 dev.py test", shlex.join(arguments)])
