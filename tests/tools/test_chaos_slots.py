"""The check of schedules' slots accepts a correct history and reports each kind of violation."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from tests.support.slots import History, Job, Skip, check

pytestmark = pytest.mark.release


def at(seconds):
    return datetime(2030, 1, 1, tzinfo=UTC) + timedelta(seconds=seconds)


def failed_checks(slots, skip=None, *, late=0.1, until=3.5, catches_up=1, skips_overlaps=False):
    """Check a schedule of 1 s that has passed the slots 0 to 3. `skip` is recorded at 3.1 s."""
    history = History("tick", timedelta(seconds=1), at(0), at(4), catches_up, skips_overlaps)
    history.jobs = [Job(id, at(slot), at(slot + late)) for id, slot in enumerate(slots)]
    if skip:
        first, last, reason = skip
        history.skips = [Skip(at(first), at(last), reason, at(3.1))]
    return {name for name, lines in check([history], at(until)).items() if lines}


@pytest.mark.parametrize(
    ("slots", "options", "expected"),
    [
        ([0, 1, 2, 3], {}, None),
        ([0, 3], {"skip": (1, 2, "missed")}, None),
        ([0, 1, 2], {"skip": (3, 3, "overlap"), "skips_overlaps": True}, None),
        ([0, 1, 1, 2, 3], {}, "slots-doubled"),
        ([0, 2, 3], {"skip": (1, 2, "missed")}, "slots-doubled"),
        ([1, 2, 3], {}, "slots-missing"),
        ([0, 1, 3], {}, "slots-missing"),
        ([0, 1, 2], {}, "slots-missing"),
        ([0, 1, 2, 3], {"until": 4}, "slots-missing"),
        ([0, 1, 2, 3], {"late": -0.1}, "slots-early"),
        ([0, 1, 1.5, 2, 3], {}, "slots-early"),
        ([0, 1, 2, 3, 4], {}, "slots-early"),
        ([0, 3], {"skip": (1, 2, "missed"), "catches_up": 2}, "slots-skipped"),
        ([0, 1, 2], {"skip": (3, 3, "overlap")}, "slots-skipped"),
        ([0, 1, 2], {"skip": (3, 3, "not_unique")}, "slots-skipped"),
    ],
)
def test_each_kind_of_slot_violation_is_reported(slots, options, expected):
    assert failed_checks(slots, **options) == ({expected} if expected else set())
