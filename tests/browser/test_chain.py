"""The page of a job in a chain."""

import pytest
from django.urls import reverse

from django_pgbus.testing import run_enqueued
from django_pgbus.workflows import chain, ignore_previous
from tests.browser.checks import NARROW, keep, layout_faults, violations
from tests.workflows.chained import add, fragile, log_in, same

# All databases: the live server's requests close what connections earlier tests have left open.
pytestmark = [pytest.mark.browser, pytest.mark.django_db(transaction=True, databases="__all__")]


@pytest.fixture
def url():
    result = chain(same, fragile, (add, [], {"more": 5}), ignore_previous(log_in, ["ada", "secret"])).enqueue(None)
    run_enqueued(raise_failures=False)
    return reverse("admin:pgbus_deadletter_change", args=[result.job_ids[1]])


def test_the_links_are_accessible_at_every_width(url, strict, opened, complaints):
    page = opened(url)
    keep(page, "chain")
    assert layout_faults(page) + violations(page) == []
    page.set_viewport_size(NARROW)
    keep(page, "narrow-chain")
    assert layout_faults(page) + complaints == []
