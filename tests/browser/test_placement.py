"""Small things stand where a reader takes them for what they are."""

from __future__ import annotations

from typing import Any

import pytest

from tests.browser.states import overview
from tests.support.factories import MessageFactory, RunningMessageFactory, WorkerFactory

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]


@pytest.mark.parametrize("ready_jobs", [0, 1])
def test_the_oldest_ready_card_looks_like_its_neighbour(calm: None, opened: Any, ready_jobs: int) -> None:
    MessageFactory.create_batch(ready_jobs)
    numbers = opened(overview()).locator("#pgbus-cards strong")
    look = "number => [number.getBoundingClientRect().bottom, getComputedStyle(number).color]"
    assert numbers.nth(1).evaluate(look) == numbers.nth(0).evaluate(look)


def test_a_jobs_cancel_link_is_not_on_the_line_of_its_workers_name(opened: Any) -> None:
    RunningMessageFactory(worker=WorkerFactory().id)
    page = opened("/admin/pgbus/message/")
    cancel = page.locator(".pgbus-cancel").bounding_box()
    worker = page.locator(".field-worker_link a").bounding_box()
    middle_of_cancel = cancel["y"] + cancel["height"] / 2
    assert middle_of_cancel > worker["y"] + worker["height"]
