"""Finished calls stay finished when checkpoints and ranges overlap."""

import pytest

from django_pgbus.streams.consuming import leases
from django_pgbus.streams.consuming.progress import Progress
from tests.streams.races.keyed import Around, two_workers
from tests.support.mutations import fails_if, without, without_code
from tests.support.queueing import COMMITTED

pytestmark = [pytest.mark.usefixtures("_only_these"), COMMITTED, pytest.mark.races]


@fails_if(
    without_code(
        "del self._unstored[: len(checkpoint.positions)]",
        "self._unstored.clear()",
        fault="a checkpoint clears calls that it has not stored",
    )
)
def test_a_call_that_ends_during_a_checkpoint_is_in_the_next_one():
    progress = Progress([1, 2, 3], 3)
    progress.succeed([1])
    checkpoint = progress.interim_checkpoint()
    progress.succeed([2])
    progress.confirm(checkpoint)
    assert progress.checkpoint().positions == [2]


@fails_if(without("PURGE_AHEAD", ("min(low)", "max(low)")))
def test_the_record_of_overtaking_is_kept_while_a_later_range_is_open():
    one, other = two_workers("aaabcc")
    first = one.claim()
    second = other.claim()
    one.claim()
    other.handle(second, Around(patience=0))  # "b" overtakes "a", which the first range holds.
    assert leases.purge_ahead(first.group) == 0
