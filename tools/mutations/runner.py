"""Run tests against mutations in a temporary copy of the project, and report the results."""

from __future__ import annotations

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

from tools import mutations
from tools.mutations.mutation import DoesNotApplyError, Mutation

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = "django_pgbus"
DEFAULT_TIER = "not (mutation or processes or browser or slow or extended)"
# tests.queueing.mutated_statement() fails with this when the SQL it patches is gone, which says nothing about behaviour.
TEXT_NOT_FOUND = " does not contain "

CAUGHT, SURVIVED, STALE, ERROR = "caught", "survived", "no longer applies", "error"


class Result(NamedTuple):
    """The outcome of one run, with the id of the test that failed, if any."""

    status: str
    detail: str = ""
    test: str = ""


def main(arguments: Sequence[str], catalog: Sequence[Mutation], root: Path = ROOT) -> int:
    """Run the command line and return its exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m tools.mutations", description=mutations.__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--list", action="store_true", help="list the mutations; run no tests")
    parser.add_argument("--chaos", metavar="OPTIONS", help="run tools/chaos/run.py with these options, not pytest")
    options = parser.parse_args(arguments)
    if unknown := set(options.names) - {mutation.name for mutation in catalog}:
        parser.error(f"unknown mutation: {', '.join(sorted(unknown))}. Use --list to see the names.")
    chosen = [mutation for mutation in catalog if not options.names or mutation.name in options.names]
    if options.list:
        return list_mutations(chosen, root)

    results: dict[str, Result] = {}
    with tempfile.TemporaryDirectory(prefix="pgbus-mutations-") as folder:
        copy = copy_project(root, Path(folder).resolve() / "project")
        for mutation in chosen:
            results[mutation.name] = try_mutation(mutation, copy, options.chaos)
            report(mutation.name, results[mutation.name])
        # A test that also fails on the unchanged code has caught nothing.
        if catchers := sorted({result.test for result in results.values() if result.status == CAUGHT and result.test}):
            control = run_tests(copy, catchers)
            if control.status != SURVIVED:
                report("(without a mutation)", Result(ERROR, control.detail, control.test))
                print("The tests do not pass on the unchanged code, so the results above are void.")
                return 1
    counts = Counter(result.status for result in results.values())
    print(", ".join(f"{count} {status}" for status, count in counts.items()))
    return int(counts[CAUGHT] != len(chosen))


def list_mutations(chosen: Sequence[Mutation], root: Path) -> int:
    """Print each mutation with its test files; return 1 if one no longer applies."""
    code = 0
    for mutation in chosen:
        try:
            mutation.locate(root / PACKAGE)
        except DoesNotApplyError as error:
            print(f"{mutation.name:38} {STALE}: {error}")
            code = 1
        else:
            print(f"{mutation.name:38} {' '.join(mutation.tests)}")
    return code


def report(name: str, result: Result) -> None:
    """Print one result."""
    print(f"{name:38} {result.status}", flush=True)
    for line in filter(None, [result.test, *result.detail.splitlines()]):
        print(f"    {line[:200]}", flush=True)


def copy_project(root: Path, copy: Path) -> Path:
    """Copy the working tree, and check that Python imports the package from the copy and not the editable install."""
    shutil.copytree(root, copy, ignore=shutil.ignore_patterns(".*", "__pycache__", "_build", "venv"))
    # -P leaves the current directory off the path, as it is for a worker that a test starts.
    found = python(copy, "-P", "-c", f"import importlib.util as u; print(u.find_spec({PACKAGE!r}).origin)")
    if not Path(found.stdout.strip()).is_relative_to(copy):
        sys.exit(f"Expected {PACKAGE} to be imported from {copy}, got {found.stdout.strip() or found.stderr}")
    return copy


def python(copy: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run this interpreter in the copy, with the copy first on the path of it and its children."""
    path = os.pathsep.join(filter(None, [str(copy), os.environ.get("PYTHONPATH")]))
    return subprocess.run(
        [sys.executable, *arguments],
        cwd=copy,
        env={**os.environ, "PYTHONPATH": path},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )


def try_mutation(mutation: Mutation, copy: Path, chaos: str | None) -> Result:
    """Apply one mutation to the copy and run its tests, or the chaos test."""
    try:
        with mutation.applied(copy / PACKAGE):
            return run_tests(copy, mutation.tests) if chaos is None else run_chaos(copy, chaos)
    except DoesNotApplyError as error:
        return Result(STALE, str(error))


def run_tests(copy: Path, tests: Sequence[str]) -> Result:
    """Run default-tier tests up to the first failure. Errors in collection, set-up or teardown do not count."""
    xml = copy.parent / "report.xml"
    xml.unlink(missing_ok=True)
    options = ["-x", "-q", "-n0", "-m", DEFAULT_TIER, f"--junit-xml={xml}"]
    done = python(copy, "-m", "pytest", *options, *tests)
    if done.returncode == 0:
        return Result(SURVIVED)
    case = ElementTree.parse(xml).find(".//testcase[failure]") if xml.exists() else None
    if case is None:
        return Result(ERROR, last_lines(done))
    message = case.findall("failure")[0].get("message", "").partition("\n")[0]
    return Result(ERROR if TEXT_NOT_FOUND in message else CAUGHT, message, node_id(case))


def node_id(case: ElementTree.Element) -> str:
    """Return pytest's id for a JUnit test case, whose class name is the dotted module followed by any classes."""
    parts = case.attrib["classname"].split(".")
    module = [part for part in parts if not part[0].isupper()]
    return "::".join(["/".join(module) + ".py", *parts[len(module) :], case.attrib["name"]])


def run_chaos(copy: Path, options: str) -> Result:
    """Run the chaos test. Only a violation reported by its checker counts."""
    done = python(copy, "tools/chaos/run.py", "--json", *shlex.split(options))
    try:
        violations = json.loads(done.stdout.splitlines()[-1])["wrong"]
    except (IndexError, KeyError, ValueError):
        return Result(ERROR, last_lines(done))
    details = "\n".join(f"{check}: {lines[0]}" for check, lines in violations.items())
    return Result(CAUGHT if violations else SURVIVED, details)


def last_lines(done: subprocess.CompletedProcess[str]) -> str:
    """Return the end of a command's output."""
    return "\n".join((done.stdout + done.stderr).strip().splitlines()[-10:])
