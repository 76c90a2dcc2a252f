"""A limit may be a member of an enum, which does not print as its number."""

from __future__ import annotations

from enum import Enum

from django_pgbus import enqueue_many, limits_concurrency, task
from django_pgbus.concurrency.policy import Limit
from django_pgbus.storage.postgres.values import numbers
from tests.support.constrained import slots
from tests.support.queueing import COMMITTED

pytestmark = COMMITTED


class Seats(int, Enum):
    FEW = 2


@limits_concurrency(to=Seats.FEW, key="seats", on_conflict="discard")
@task
def seat() -> None: ...


def test_a_bulk_enqueue_applies_the_limit():
    enqueue_many(seat, [([], {})] * 3)
    assert sorted(slots().values()) == [1, 2]


def test_a_limit_that_a_deploy_has_changed_can_be_sent_as_a_number():
    stored = Limit(to=1).bind("seats", "")
    assert numbers([stored.redeclared(Limit(to=Seats.FEW)).to]) == "{2}"
