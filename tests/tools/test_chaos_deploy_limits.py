"""The deploy's check of limits can fail, although it excuses the slots that older code gave."""

import math

import pytest

from tools.chaos.deploys.changes import NEW, OLD, Code, Subject
from tools.chaos.deploys.checks import Checker
from tools.chaos.deploys.plan import Plan, draw
from tools.chaos.deploys.records import Records, Run, Sent, Shift, Step

LOWERED_CAP = Subject("limit", "alter_shares", Code(limit=2, each=2), Code(limit=2, each=1))
OLD_WORKER_ENDS = 5


def job(number, *, began, sender=NEW, sent=0, share=0):
    """Return the enqueue of a job and its run, which takes two seconds."""
    enqueue = Sent(LOWERED_CAP.name, number, None, sender, str(number), sent, sent)
    return enqueue, Run(LOWERED_CAP.name, number, 1, NEW, None, began, began, began + 2, False, share)


def excesses(*jobs):
    """Return what the check finds in these jobs, which follow two others that ran on the new worker alone."""
    sent, runs = zip(job(1, began=10), job(2, began=13), *jobs, strict=True)
    shifts = [Shift(OLD, True, began=0, ended=OLD_WORKER_ENDS), Shift(NEW, True, began=1, ended=math.inf)]
    records = Records([Step("begin", 0, 0, {})], shifts, list(sent), list(runs))
    plan = Plan(seed=0, subjects=(LOWERED_CAP,), steps=(), final=NEW, stops_overnight=False)
    return Checker(plan, records).over_the_limit()


@pytest.mark.parametrize(
    ("second", "expected"),
    [
        pytest.param({"sender": NEW, "sent": 20}, 1, id="new code sent it"),
        pytest.param({"sender": OLD, "sent": 2}, 1, id="old code sent it, and it waited behind other jobs"),
        pytest.param({"sender": OLD, "sent": 20}, 0, id="old code has just given it a slot"),
        pytest.param({"sender": NEW, "sent": 20, "share": 1}, 0, id="it is in another share"),
    ],
)
def test_only_older_code_may_give_a_share_more_than_its_lowered_cap(second, expected):
    assert len(excesses(job(3, began=20), job(4, began=21, **second))) == expected


def test_older_code_is_no_excuse_for_exceeding_the_limit_itself():
    jobs = [job(number, began=20 + number / 10, sender=OLD, sent=20, share=number) for number in (3, 4, 5)]
    assert len(excesses(*jobs)) == 1


@pytest.mark.parametrize(("shares", "expected"), [((1, 2), 0), ((1, 1), 1), ((1, 2, 3), 1)])
def test_nothing_excuses_an_excess_on_the_key_with_a_breaker_and_two_tasks(shares, expected):
    sent = [Sent("vendor_keep", number, None, OLD, str(number), 1, 1) for number in range(len(shares))]
    runs = [
        Run("vendor_keep", number, 1, (OLD, NEW)[number % 2], None, 2, 2 + number, 9, False, share)
        for number, share in enumerate(shares)
    ]
    shifts = [Shift(OLD, True, began=0), Shift(NEW, True, began=0)]
    assert len(Checker(draw(1), Records([Step("begin", 0, 0, {})], shifts, sent, runs)).over_the_limit()) == expected
