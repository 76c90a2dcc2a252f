"""
Every URL is requested with every method by every kind of user.

The URLs are read from the URL patterns, so a new page is covered automatically. The expected status follows from one
rule for each kind of page, and a page of an unknown kind fails the test.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import timedelta
from enum import StrEnum
from html.parser import HTMLParser
from typing import Any, Final

import pytest
from django.conf import settings
from django.contrib import admin
from django.contrib.auth import get_user_model
from django.contrib.auth.models import Permission
from django.db import connection, transaction
from django.test import Client, override_settings
from django.urls import get_resolver, path

from django_pgbus.models import Archived, BlockedExecution, Delayed, Message, Schedule
from django_pgbus.workflows.models import WorkflowWait
from tests.admin.permissions import DECISIONS, EDITORS, VIEWS
from tests.support.factories import ArchivedFactory, MessageFactory, StoredStepFactory, SuperuserFactory, UserFactory
from tests.support.rows import now
from tests.support.scale import pages
from tests.support.scale.pages import MONITORS, OURS, Examples, NoExample
from tests.support.scale.seed import analyze, seed

pytestmark = [pytest.mark.django_db, pytest.mark.timeout(300)]

ROWS: Final = 200
LOGIN: Final = "/admin/login/?next="
BY_METHODS: Final = pytest.mark.parametrize(
    "methods",
    [("get", "post"), pytest.param(("head", "options", "put", "patch", "delete"), marks=pytest.mark.release)],
    ids="-".join,
)
READING: Final = ("get", "head")
EXEMPT: Final = ("django_migrations", "django_session", "auth_", "django_content_type")  # say nothing about work


class Who(StrEnum):
    """Somebody who asks."""

    ANONYMOUS = "nobody"
    CUSTOMER = "a customer"  # is signed in and not of the staff, with every permission there is
    STAFF = "staff"  # without a permission
    VIEWER = "viewer"  # with the one to view, and no other
    DECIDER = "decider"  # with the one to decide, and not to view
    SUPERUSER = "superuser"


class Kind(StrEnum):
    """A kind of page, with a rule of its own."""

    INDEX = "index"
    APP = "app"
    LIST = "changelist"
    JOBS = "jobs"  # the list of all jobs, which knows what it is asked with
    TABLE = "table"  # the list of one job table, which redirects to the list of all jobs
    DETAIL = "change"
    ENTRIES = "entries"  # takes a second permission to view
    FORM = "form"  # the page of a row, by Django's view of a form
    MOVED = "moved"  # an address without its end
    LEADING = "leading"  # a page that stands elsewhere
    HISTORY = "history"
    NOBODYS = "nobody's"
    DECISION = "decision"
    EDITOR = "editor"  # a form that adds or edits
    HEALTH = "health"
    METRICS = "metrics"


@dataclass(frozen=True, slots=True, kw_only=True)
class Page:
    """A pattern: an address of it, its kind, and which permissions it takes."""

    name: str
    address: str
    kind: Kind
    view: str = ""
    decides: str = ""


# --- the rules ----------------------------------------------------------------------------------------


def expected(page: Page, who: Who, method: str) -> int:
    """Return the status of an answer."""
    if page.kind in {Kind.HEALTH, Kind.METRICS}:
        return _of_monitor(page.kind, who, method)
    if who in {Who.ANONYMOUS, Who.CUSTOMER}:
        return 302  # to the login
    sees = who in {Who.VIEWER, Who.SUPERUSER}
    match page.kind:
        case Kind.INDEX:
            return 200
        case Kind.MOVED:
            return 302
        case Kind.APP:
            return 200 if sees else 404
        case Kind.NOBODYS:
            return 403
        case Kind.ENTRIES:
            return 200 if who is Who.SUPERUSER else 403
        case Kind.FORM:
            return 200 if sees and method != "post" else 403  # nothing is edited here
        case Kind.DECISION | Kind.EDITOR:
            if who is not Who.SUPERUSER:
                return 403
            return 200 if method in {*READING, "post"} else 405  # a POST without confirmation is asked about
        case Kind.JOBS | Kind.TABLE if sees and method not in READING:
            return 403 if method == "post" else 405  # a POST names an action that the person may take
        case Kind.LEADING | Kind.TABLE if sees:
            return 302
    return 200 if sees else 403


def _of_monitor(kind: Kind, who: Who, method: str) -> int:
    if method not in READING:
        return 405
    if kind is Kind.HEALTH or who in {Who.VIEWER, Who.SUPERUSER}:
        return 200
    return 401 if who is Who.ANONYMOUS else 403


NOOP: Final = "tests.storage.jobs.noop"
KINDS: Final = {
    "changelist": Kind.LIST,
    "change": Kind.FORM,
    "entry": Kind.DETAIL,
    "entries": Kind.ENTRIES,
    "position": Kind.ENTRIES,
    "history": Kind.HISTORY,
    "upcoming": Kind.LIST,
    "edit": Kind.EDITOR,
    "moved": Kind.MOVED,
    **{decision: Kind.DECISION for _, decision in DECISIONS},
    "add": Kind.NOBODYS,
    "delete": Kind.NOBODYS,
}
SPECIAL: Final = {
    "pgbus_message_changelist": Kind.JOBS,
    "pgbus_blockedexecution_changelist": Kind.JOBS,
    **{f"pgbus_{model}_changelist": Kind.TABLE for model in ("delayed", "archived", "deadletter")},
    "pgbus_streamlog_change": Kind.DETAIL,  # ours, where others are forms of Django's
    "pgbus_queuestate_change": Kind.LEADING,
    "pgbus_schedule_change": Kind.DETAIL,
    "pgbus_schedule_add": Kind.EDITOR,
    "pgbus_schedule_delete": Kind.DECISION,
}
OF_MONITORS: Final = {
    "api/metrics": Kind.METRICS,
    "api/demand": Kind.METRICS,
    "api/health": Kind.HEALTH,
    "api/health/live": Kind.HEALTH,
    "api/health/ready": Kind.HEALTH,
}
OTHER_PERMISSION: Final = {("semaphore", "discard_lock"): "view_uniquenesskey"}


def every_pattern() -> Iterator[Page]:
    """Yield a page for each of our URL patterns."""
    examples = Examples()
    yield Page(name="index", address="/admin/", kind=Kind.INDEX)
    yield Page(name="app_list", address=f"/{OURS}", kind=Kind.APP, view="view_message", decides="discard_job")
    for route, pattern in pages._patterns(get_resolver(), ""):
        if route.startswith(MONITORS):
            kind = OF_MONITORS.get(route.removeprefix(MONITORS))
            if kind is None:
                raise NoExample(f"{route}: say in `OF_MONITORS` what kind of page it is")
            yield Page(name=route, address=f"/{route}", kind=kind, view="view_worker", decides="pause_queue")
        elif route.startswith(OURS):
            yield _page(route, pattern, next(iter(pages._of_pattern(route, pattern, examples))).address)


def _page(route: str, pattern: Any, address: str) -> Page:
    model = route.removeprefix(OURS).partition("/")[0]
    name = pattern.name or f"pgbus_{model}_moved"
    view = name.removeprefix(f"pgbus_{model}_")
    if view not in KINDS:
        raise NoExample(f"{name}: say in `KINDS`, or in `DECISIONS`, what kind of page it is")
    if name == "pgbus_archived_discard":  # Only a job that has restarted has this page.
        address = re.sub(r"/\d+/", f"/{Archived.objects.latest('pk').pk}/", address)
    return Page(
        name=name,
        address=f"{address}?step=1" if view == "send" else address,
        kind=SPECIAL.get(name, KINDS[view]),
        view=OTHER_PERMISSION.get((model, view), VIEWS[model]),
        decides=(DECISIONS | EDITORS).get((model, view), "discard_job"),
    )


# --- who asks, and what is there ----------------------------------------------------------------------


class Person:
    """Somebody signed in, who gets the permissions of each page before it is asked."""

    def __init__(self, who: Who, **client: Any) -> None:
        self.who = who
        self.client = Client(raise_request_exception=False, **client)
        self.user: Any = None
        if who is not Who.ANONYMOUS:
            staff = {"is_staff": who is not Who.CUSTOMER, "is_superuser": who is Who.SUPERUSER}
            self.user = UserFactory(username=who.value, **staff)
            self.client.force_login(self.user)
        if who is Who.CUSTOMER:
            self.user.user_permissions.set(Permission.objects.filter(content_type__app_label="pgbus"))

    def may(self, page: Page) -> None:
        """Give the permissions that this kind of person has for a page."""
        ours = Permission.objects.filter(content_type__app_label="pgbus")
        match self.who:
            case Who.VIEWER:
                self.user.user_permissions.set(ours.filter(codename=page.view))
            case Who.DECIDER:
                self.user.user_permissions.set(ours.filter(codename=page.decides))


def contents() -> dict[str, str]:
    """Return a checksum of every table but those that say nothing about work."""
    with connection.cursor() as cursor:
        tables = [name for name in connection.introspection.table_names(cursor) if not name.startswith(EXEMPT)]
        assert {"pgbus_messages", "django_admin_log"} <= {*tables}
        sums = " UNION ALL ".join(
            f"SELECT '{name}', md5(coalesce(string_agg(t::text, chr(10) ORDER BY t::text), '')) FROM {name} AS t"
            for name in tables
        )
        cursor.execute(sums)
        return dict(cursor.fetchall())


@pytest.fixture(scope="module")
def seeded(django_db_setup: None, django_db_blocker: Any) -> Iterator[list[Page]]:
    """Fill the database for all tests here, as a shop has it, and yield the pages."""
    allowed = override_settings(PGBUS={**getattr(settings, "PGBUS", {}), "ENQUEUEABLE_TASKS": [NOOP]})
    with django_db_blocker.unblock(), transaction.atomic(), allowed:
        seed(ROWS)
        SuperuserFactory(username="ann")
        for_its_time = BlockedExecution.objects.filter(pk=Examples().parked.pk)
        for_its_time.update(due_at=now() + timedelta(hours=1))  # only such a one can run earlier
        for model in (Delayed, BlockedExecution):  # Only a waiting workflow can be sent a message.
            model.objects.filter(pk=(job := model.objects.earliest("pk")).pk).update(due_at=now() + timedelta(hours=1))
            wait = {"job_id": job.pk, "delivery": job.delivery, "key": "paid"}
            WorkflowWait.objects.update_or_create(wait | {"step": "paid"}, job_id=job.pk)
            StoredStepFactory(**wait, name="paid", kind="receive", number=0, state="waiting", started_at=now())
        earlier = MessageFactory().pk  # A job that has restarted has a lower id than its successor.
        Message.objects.filter(pk=earlier).delete()
        successor = MessageFactory()
        ArchivedFactory(
            id=earlier,
            queue=successor.queue,
            priority=0,
            task=successor.task,
            payload=successor.payload,
            outcome="succeeded",
            result=f'{{"restarted_as":"{successor.pk}"}}',
        )
        yield list(every_pattern())
        transaction.set_rollback(True)
    with django_db_blocker.unblock():
        analyze()  # estimates outlive what is rolled back


@pytest.fixture(scope="module")
def forms(seeded: list[Page]) -> dict[Page, dict[str, str]]:
    """Return each decision with the form that its confirmation page gives a superuser."""
    ann = Client()
    ann.force_login(get_user_model().objects.get(username="ann"))
    return {page: confirmation(ann, page) for page in decisions(seeded)}


@pytest.fixture
def every(seeded: list[Page], db: None, short_lists: None, unlogged_refusals: None) -> list[Page]:
    """Return the pages."""
    return seeded


# --- the matrix ---------------------------------------------------------------------------------------


# These two get most pages rendered, which is slow. `test_permissions.py` checks them in CI.
@pytest.mark.parametrize(
    "who", [pytest.param(who, marks=pytest.mark.release) if who in {Who.VIEWER, Who.SUPERUSER} else who for who in Who]
)
@BY_METHODS
def test_every_page_returns_the_expected_status_and_changes_nothing(
    who: Who, methods: tuple[str, ...], every: list[Page]
) -> None:
    person, before, wrong = Person(who), contents(), []
    outside = who in {Who.ANONYMOUS, Who.CUSTOMER}
    for page in every:
        person.may(page)
        for method in methods:
            response = getattr(person.client, method)(page.address)
            if response.status_code != expected(page, who, method):
                wrong.append((page.name, page.address, method, response.status_code, expected(page, who, method)))
            elif outside and not response.get("Location", LOGIN).startswith(LOGIN):
                wrong.append((page.name, page.address, method, response["Location"], LOGIN))
    assert wrong == [], "\n".join(map(str, wrong))
    assert contents() == before


@pytest.mark.usefixtures("every")
@pytest.mark.parametrize("who", [who for who in Who if who is not Who.SUPERUSER])
def test_a_confirmed_action_is_refused_without_both_permissions(who: Who, forms: dict[Page, dict[str, str]]) -> None:
    person, before, wrong = Person(who), contents(), []
    for page, form in forms.items():
        person.may(page)
        status = person.client.post(page.address, form).status_code
        if status != (302 if who in {Who.ANONYMOUS, Who.CUSTOMER} else 403):
            wrong.append((page.name, page.address, status))
    assert wrong == [], "\n".join(map(str, wrong))
    assert contents() == before


@pytest.mark.usefixtures("every")
def test_a_confirmed_action_is_carried_out_for_a_superuser(forms: dict[Page, dict[str, str]]) -> None:
    person, before, wrong = Person(Who.SUPERUSER), contents(), []
    for page, form in forms.items():
        with transaction.atomic():
            if person.client.post(page.address, form).status_code != 302 or contents() == before:
                wrong.append((page.name, page.address))
            transaction.set_rollback(True)
    assert wrong == [], "\n".join(map(str, wrong))
    assert contents() == before


def test_an_action_needs_exactly_its_own_and_the_view_permission(every: list[Page]) -> None:
    person, before, wrong = Person(Who.STAFF), contents(), []
    for page in decisions(every):
        both = Permission.objects.filter(content_type__app_label="pgbus", codename__in=(page.view, page.decides))
        assert len(both) == 2, page
        person.user.user_permissions.set(both)
        with transaction.atomic():
            form = confirmation(person.client, page)
            if person.client.post(page.address, form).status_code != 302 or contents() == before:
                wrong.append((page.name, page.address))
            transaction.set_rollback(True)
    assert wrong == [], "\n".join(map(str, wrong))
    assert contents() == before


def test_a_post_without_a_csrf_token_is_refused_on_every_page(every: list[Page]) -> None:
    person, before, wrong = Person(Who.SUPERUSER, enforce_csrf_checks=True), contents(), []
    for page in every:
        status = person.client.post(page.address, {"post": "yes"}).status_code
        if status != (405 if page.kind in {Kind.HEALTH, Kind.METRICS} else 403):
            wrong.append((page.name, page.address, status))
    assert wrong == []
    assert contents() == before


@BY_METHODS
def test_query_parameters_cannot_confirm_an_action(methods: tuple[str, ...], every: list[Page]) -> None:
    person, about = Person(Who.SUPERUSER), decisions(every)
    before = contents()
    for page in about:
        address = f"{page.address}{'&' if '?' in page.address else '?'}post=yes&up_to=999999&drops=yes"
        for method in methods:
            getattr(person.client, method)(address)
    assert contents() == before


def test_health_and_metrics_hide_details_from_users_without_permission(every: list[Page]) -> None:
    for who in (Who.ANONYMOUS, Who.CUSTOMER, Who.STAFF, Who.DECIDER):
        person = Person(who)
        for page in every:
            if page.kind in {Kind.HEALTH, Kind.METRICS}:
                person.may(page)
                assert b"shop-01" not in (answer := person.client.get(page.address).content), page
                assert page.kind is Kind.METRICS or answer == b'{"ok": true}', (page, who)


def test_a_page_of_an_unknown_kind_fails_the_matrix(every: list[Page], monkeypatch: pytest.MonkeyPatch) -> None:
    shown = admin.site._registry[Message].changelist_view
    for route, name in (("admin/pgbus/message/fresh/", "pgbus_message_fresh"), ("pgbus/api/fresh", "fresh")):
        monkeypatch.setattr(pages, "_patterns", lambda *args, r=route, n=name: [(r, path(r, shown, name=n))])
        with pytest.raises(NoExample, match="fresh"):
            list(every_pattern())


# --- a confirmation -----------------------------------------------------------------------------------


def decisions(every: list[Page]) -> list[Page]:
    """Return the decisions, about what they can change."""
    found = [page for page in every if page.kind is Kind.DECISION]
    assert len(found) == len(DECISIONS)
    running = Message.objects.filter(leased_until__isnull=False).earliest("pk").pk
    paused = Schedule.objects.filter(paused_at__isnull=False).earliest("pk").pk
    to = {
        "pgbus_schedule_resume": lambda address: re.sub(r"/\d+/", f"/{paused}/", address),
        "pgbus_message_hand_back": lambda address: re.sub(r"/\d+/", f"/{running}/", address),
        "pgbus_message_force_cancel": lambda address: re.sub(r"/\d+/", f"/{running}/", address),
        "pgbus_queuestate_pause": lambda address: address.replace("q007", "q001"),
        "pgbus_streamlog_rewind": lambda address: f"{address}&to=beginning",
    }
    return [replace(page, address=to.get(page.name, str)(page.address)) for page in found]


def confirmation(client: Client, page: Page) -> dict[str, str]:
    """Return what the form of a confirmation sends."""
    form = Hidden.of(client.get(page.address).content.decode())
    assert form.get("post") == "yes", page
    return form | {"number_typed": form.get("number_shown", "")} | ({"task": NOOP} if "enqueue" in page.name else {})


class Hidden(HTMLParser):
    """Collects what a confirmation sends."""

    def __init__(self) -> None:
        super().__init__()
        self.fields: dict[str, str] = {}

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        field = dict(attrs)
        if tag == "input" and field.get("type") in {"hidden", "number"} and field.get("name"):
            self.fields[field["name"] or ""] = field.get("value") or ""

    @classmethod
    def of(cls, text: str) -> dict[str, str]:
        parser = cls()
        parser.feed(text)
        return parser.fields
