"""Every page runs the same number of queries over few rows and over ten times as many."""

from __future__ import annotations

import pytest
from django.contrib import admin
from django.db import transaction
from django.urls import path

from tests.support.factories import SuperuserFactory
from tests.support.scale import pages
from tests.support.scale.measure import MOST_QUERIES, MOST_STEP_QUERIES, MOST_STEPS, Visit, visit_all
from tests.support.scale.pages import NoExample, every_page
from tests.support.scale.seed import analyze, seed

FEW, MANY = 200, 2000


def visited(rows: int) -> dict[str, Visit]:
    with transaction.atomic():
        seed(rows)
        visits = list(visit_all(times=1))
        transaction.set_rollback(True)
    analyze()  # estimates outlive what is rolled back
    found = {visit.page: visit for visit in visits}
    assert len(found) == len(visits), "two pages have one name"
    return found


@pytest.mark.release
@pytest.mark.timeout(300)
@pytest.mark.django_db
def test_every_page_answers_with_the_same_query_count_over_many_rows() -> None:
    few, many = visited(FEW), visited(MANY)

    assert [visit for visit in many.values() if visit.status != visit.expected] == []
    assert few.keys() <= many.keys()
    # A search counts its matches only if they fill the page, and a job list looks for stopped keys only if it shows a
    # parked job. The queries of that page therefore depend on the rows, and only have the limits below.
    fixed = {name: visit.queries for name, visit in few.items() if not name.startswith("pgbus_message_changelist")}
    assert fixed == {name: many[name].queries for name in fixed}
    assert [visit for visit in many.values() if visit.steps > (MOST_STEPS if visit.scans else 0)] == []
    assert 0 < max(visit.step_queries for visit in many.values()) <= MOST_STEP_QUERIES
    over = {name: visit.queries for name, visit in many.items() if visit.queries > MOST_QUERIES}
    assert over == {}


@pytest.mark.release
@pytest.mark.django_db
def test_a_page_without_a_measurement_fails_the_check(monkeypatch: pytest.MonkeyPatch, settings: object) -> None:
    seed(FEW)
    SuperuserFactory(username="ann")
    assert list(every_page())
    page = admin.site._registry[pages.Message]
    urls = [path("fresh/", page.changelist_view, name="pgbus_message_fresh"), *page.get_urls()]
    forgotten = [("admin/pgbus/message/fresh/", urls[0])]
    monkeypatch.setattr(pages, "_patterns", lambda *args: forgotten)
    with pytest.raises(NoExample, match="pgbus_message_fresh"):
        list(every_page())
