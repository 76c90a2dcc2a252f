"""
The three test tiers, as a pytest plugin.

    default   unmarked tests and the first case of sampled tests; property tests run few examples from a fixed seed
    CI        the default tier, then the tests marked extended, mutation, processes or browser, except those in
              areas that the change does not touch (tests/areas.py)
    --all     every test, including those marked slow; property tests run at full depth from a new seed

A run that names files or passes `-m` gets the tests it asks for, except that slow tests always need `--all`.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable

import pytest
from hypothesis import settings

from tests.areas import AREAS

LATER_TIERS = frozenset({"ci", "mutation", "processes", "browser", "release"})
LONG_TIMEOUT_SECONDS = 300
FULL_DEPTH = "PGBUS_TEST_FULL_DEPTH"  # In the environment, so that xdist workers and nested runs inherit it.


def by_depth(*, quick, full):
    """Return `full` in a run with `--all`, otherwise `quick`."""
    return full if os.environ.get(FULL_DEPTH) else quick


def examples(*, full: int, quick: int = 10) -> int:
    """Return how many random histories a state machine runs."""
    return int(os.environ.get("PGBUS_TEST_EXAMPLES") or by_depth(quick=quick, full=full))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--all", action="store_true", help="Run slow tests too, and property tests at full depth.")
    parser.addoption("--areas", help="Of the areas in tests/areas.py, run only these. Separate names with commas.")


@pytest.hookimpl(tryfirst=True)  # Hypothesis reads its seed option in its own pytest_configure.
def pytest_configure(config: pytest.Config) -> None:
    if config.option.all:
        seed = os.environ.setdefault(FULL_DEPTH, config.option.hypothesis_seed or str(secrets.randbits(32)))
        config.option.hypothesis_seed = seed
    settings.register_profile("pgbus", derandomize=config.option.hypothesis_seed is None, database=None, deadline=None)
    settings.load_profile("pgbus")


def pytest_report_header(config: pytest.Config) -> str | None:
    seed = config.option.hypothesis_seed
    return f"To repeat the property tests of this run, pass --hypothesis-seed={seed}" if seed else None


@pytest.hookimpl(wrapper=True)  # After pytest-django has sorted the tests.
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    mark_further_cases(items)  # Before pytest applies `-m`.
    result = yield
    if not config.option.all:
        deselect_later_tiers(config, items)
        deselect_other_areas(config, items)
    start_with_process_tests(items, int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")))
    allow_slow_tests_more_time(items)
    return result


def mark_further_cases(items: list[pytest.Item]) -> None:
    """Move all but the first case of each test marked `sampled` from the default tier to the CI tier."""
    seen = set()
    for item in items:
        marks = {mark.name for mark in item.iter_markers()}
        if "sampled" in marks and not marks & LATER_TIERS:
            test = item.nodeid.partition("[")[0]
            if test in seen:
                item.add_marker(pytest.mark.extended)
            seen.add(test)


def start_with_process_tests(items: list[pytest.Item], workers: int) -> None:
    """
    Make all xdist workers but one start with tests of real processes, while the last one runs the other tests.

    Process tests wait much of the time, and the other tests use the cores meanwhile. The run then ends with short tests,
    which divide evenly. The longest tests load the machine most, so one worker runs them one after another.

    xdist gives each worker a consecutive part of the list, and an idle worker takes tests from the end of another's part.
    """
    if workers < 2:
        return
    total = len(items)
    processes = [item for item in items if item.get_closest_marker("processes")]
    long = [item for item in processes if timeout_of(item) >= LONG_TIMEOUT_SECONDS]
    short = [item for item in processes if timeout_of(item) < LONG_TIMEOUT_SECONDS]
    openings = [long] if long else []
    shares = max(1, workers - 1 - len(openings))
    openings += [short[number::shares] for number in range(shares)]
    items[:] = [item for item in items if not item.get_closest_marker("processes")]
    start = end = 0
    for number, opening in enumerate(openings):
        position = max(start, end)
        items[position:position] = opening
        end = position + len(opening)
        start += (total - start) // (workers - number)


def allow_slow_tests_more_time(items: list[pytest.Item]) -> None:
    """Raise the default timeout for slow tests, which can reach it while they share the cores with tests of processes."""
    for item in items:
        if item.get_closest_marker("release") and not timeout_of(item):
            item.add_marker(pytest.mark.timeout(LONG_TIMEOUT_SECONDS))


def timeout_of(item: pytest.Item) -> float:
    mark = item.get_closest_marker("timeout")
    return mark.args[0] if mark else 0


def deselect_later_tiers(config: pytest.Config, items: list[pytest.Item]) -> None:
    chosen_by_hand = config.option.markexpr or config.args_source is pytest.Config.ArgsSource.ARGS
    excluded = {"release"} if chosen_by_hand else LATER_TIERS
    deselect(config, items, lambda item: any(mark.name in excluded for mark in item.iter_markers()))


def deselect_other_areas(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.areas is None:
        return
    chosen = [name for name in config.option.areas.split(",") if name]
    if not set(chosen) <= set(AREAS):
        raise pytest.UsageError(f"--areas takes names from {', '.join(AREAS)}; got {config.option.areas!r}.")
    deselect(config, items, lambda item: is_in_other_area(item, chosen))


def is_in_other_area(item: pytest.Item, chosen: list[str]) -> bool:
    markers = {mark.name for mark in item.iter_markers()}
    return any(area.contains(item.nodeid, markers) for name, area in AREAS.items() if name not in chosen)


def deselect(config: pytest.Config, items: list[pytest.Item], is_unwanted: Callable[[pytest.Item], bool]) -> None:
    kept, deselected = [], []
    for item in items:
        (deselected if is_unwanted(item) else kept).append(item)
    config.hook.pytest_deselected(items=deselected)
    items[:] = kept
