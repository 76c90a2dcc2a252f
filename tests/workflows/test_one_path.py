"""A generated workflow has the effects and the return value of a plain call of its function, however it is interrupted."""

from __future__ import annotations

import os
import random

import pytest

from tests.tiers import FULL_DEPTH
from tests.workflows.interrupting import KINDS, STOP, Job, expected_outcome
from tests.workflows.programs import generate

pytestmark = pytest.mark.django_db(transaction=True)

FIRST_SLOW_SEED = int(os.environ.get(FULL_DEPTH, "0"))  # A run with --all prints it, and --hypothesis-seed sets it.
NESTED_THREADS_SEED = 1292585988  # A stored error leaves a pool call through a thread of that call.
POSTPONED_SIBLING_SEED = 906812205  # TryLater in a task group cancels a wait.
KILLED_SIBLING_SEED = 2364752407  # The process dies in a task group, while a sibling replays a finished step.


def check(program, expected, interruptions=()):
    """Run the program as a job, fail unless its outcome is `expected`, and return the points that it reached."""
    job = Job(program, interruptions)
    found = job.outcome()
    # An ordinary step runs at least once. Only a run that is ended by force may repeat it.
    if set(dict(interruptions).values()) - {STOP}:
        found["other effects"] = sorted(set(found["other effects"]))
    if found != expected:
        differences = [
            f"{what}:\n  expected {expected[what]}\n  found    {found[what]}"
            for what in expected
            if found[what] != expected[what]
        ]
        runs = " " + " ".join(event if event.endswith("\n") else f"{event}," for event in job.history)
        report = [f"Seed {program.seed}", program.source, f"Interruptions: {interruptions}", f"Runs:\n{runs}"]
        pytest.fail("\n\n".join([*report, *differences]), pytrace=False)
    return list(job.points)


def check_all_points_in_one_job(seed):
    program, choice = generate(seed), random.Random(seed).choice
    expected = expected_outcome(program)

    points = check(program, expected)
    check(program, expected, {point: choice(KINDS) for point in points})


@pytest.mark.parametrize("seed", [*range(10), NESTED_THREADS_SEED, POSTPONED_SIBLING_SEED, KILLED_SIBLING_SEED])
def test_a_job_that_is_interrupted_at_all_points(seed):
    check_all_points_in_one_job(seed)


@pytest.mark.release
@pytest.mark.parametrize("number", range(300))
def test_many_jobs_that_are_interrupted_at_all_points(number):
    check_all_points_in_one_job(FIRST_SLOW_SEED + number)


@pytest.mark.release
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("number", range(10))
def test_a_job_that_is_interrupted_at_one_point(number, kind):
    """One interruption can hide the effect of another, so each point also gets a job of its own."""
    program = generate(FIRST_SLOW_SEED + number)
    expected = expected_outcome(program)

    for point in check(program, expected):
        check(program, expected, {point: kind})
