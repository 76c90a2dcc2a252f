"""Management commands inside jobs."""

from __future__ import annotations

import io
import logging
import re
import subprocess
import sys

import pytest
from django.core.management import BaseCommand, CommandError, call_command

from django_pgbus import run_command, task, workflows
from django_pgbus.runtime.joblogs.commands import MAX_LINE_LENGTH
from django_pgbus.runtime.joblogs.reading import logs_of
from tests.support.queueing import COMMITTED
from tests.support.running import run_burst


class Speaks(BaseCommand):
    def add_arguments(self, parser):
        parser.add_argument("parts", nargs="*")
        parser.add_argument("--code")

    def handle(self, parts, code, **options):
        for part in parts:
            self.stdout.write(part, ending="")
            self.stdout.flush()
        self.stderr.write("careful")
        sys.exit(code)


@task(keep_log="always", sensitive=["secret"])
def speaks(secret):
    run_command(Speaks(), "100%s", " done\r\n\nnext\n", secret, code=0)


@task(max_attempts=1)
def exits():
    call_command(Speaks(), code=0)


@task(max_attempts=1)
async def exits_async():
    sys.exit(0)


@task(max_attempts=1)
def exits_in_a_step():
    workflows.step("exit", lambda: sys.exit(0))


@pytest.fixture(autouse=True)
def _level_of_a_worker(caplog):
    caplog.set_level(logging.INFO, "django_pgbus")


@COMMITTED
def test_the_output_is_in_the_log_of_a_job_that_succeeds():
    job = speaks.enqueue("QZXJ-first-line\nQZXJ-second-line")
    run_burst()
    job.refresh()
    assert (job.status, job.attempts) == ("SUCCESSFUL", 1)
    [log] = logs_of(int(job.id))
    *lines, (_, secret) = re.findall(r"(\w+) django_pgbus\.commands: (.*)", log.head)
    assert lines == [("INFO", "100%s done"), ("INFO", "next"), ("WARNING", "careful")]
    assert "QZXJ" not in secret


@pytest.mark.parametrize(("code", "returncode"), [(3, 3), ("no disk", 1), ("", 1)])
def test_other_exit_codes_raise_after_logging_the_last_line(code, returncode, caplog):
    with pytest.raises(CommandError, match=f"code.*{code}") as raised:
        run_command(Speaks(), "last", code=code)
    assert raised.value.returncode == returncode
    assert "last" in caplog.messages


def test_an_unknown_command_raises():
    with pytest.raises(CommandError):
        run_command("no_such_command")


def test_the_caller_can_take_the_output(caplog):
    run_command(Speaks(), "mine", stdout=(output := io.StringIO()))
    assert (output.getvalue(), caplog.messages) == ("mine", ["careful"])


def test_control_characters_are_escaped(caplog):
    run_command(Speaks(), "a\x1b[2J\u202eb\tc\n")
    assert caplog.messages[0] == "a\\x1b[2J\\u202eb\tc"


def test_a_long_line_is_cut(caplog):
    run_command(Speaks(), "x" * MAX_LINE_LENGTH, "y", "z\n")
    assert caplog.messages == ["x" * MAX_LINE_LENGTH, "careful"]


def test_a_command_can_send_logs_to_its_own_output(caplog, request):
    class Logs(BaseCommand):
        def handle(self, **options):
            logging.root.addHandler(handler := logging.StreamHandler(self.stdout))
            request.addfinalizer(lambda: logging.root.removeHandler(handler))
            return "once"

    assert run_command(Logs()) == "once"
    assert caplog.messages == ["once"]


@COMMITTED
def test_any_other_exit_fails_and_names_run_command():
    jobs = [one.enqueue() for one in (exits, exits_async, exits_in_a_step)]
    run_burst()
    for job in jobs:
        job.refresh()
        assert job.status == "FAILED"
        assert job.errors[-1].exception_class is SystemExit
        assert "django_pgbus.run_command" in job.errors[-1].traceback


class UsesFiles(BaseCommand):
    def handle(self, **options):
        for part in (b"\xc3", b"\xa9 \xff\n"):
            self.stdout.buffer.write(part)
        subprocess.run(["echo", "from a program"], stdout=self.stdout, stderr=self.stderr.buffer, check=True)


def test_a_command_can_write_bytes_and_pass_its_output_to_a_program(caplog, capfd):
    run_command(UsesFiles())
    assert caplog.messages == ["é \\xff"]
    assert "from a program" in capfd.readouterr().out
