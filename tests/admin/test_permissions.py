"""
Each permission is tested by itself, on every URL and with every method.

Each test loops over the URLs and lists all offenders, so that the rows are created once. Anonymous users, non-staff
users, staff without any permission and CSRF tokens are covered by `test_permission_matrix.py`.
"""

from __future__ import annotations

import json
from collections import defaultdict
from urllib.parse import quote

import pytest
from django.contrib import admin
from django.core import serializers
from django.test import Client
from django.urls import reverse

from django_pgbus import set_concurrency_limit
from django_pgbus.admin import PAGES
from django_pgbus.models import (
    Archived,
    Batch,
    BatchCount,
    BlockedExecution,
    ConsumerGroup,
    Cursor,
    DeadLetter,
    Delayed,
    EntryException,
    Level,
    Message,
    QueueState,
    RangeLease,
    RunCount,
    Schedule,
    Semaphore,
    Slot,
    StreamLog,
    Subscription,
    UniquenessKey,
    Worker,
)
from django_pgbus.operations.reporting.errors import error_groups
from django_pgbus.operations.reporting.search import JobFilter
from tests.admin.conftest import Login, Places
from tests.admin.permissions import DECISIONS, EDITORS, VIEWS
from tests.support.factories import QueueStateFactory
from tests.support.mutations import fails_if, without_code

pytestmark = [
    pytest.mark.django_db,
    pytest.mark.timeout(300),
    pytest.mark.usefixtures("unlogged_refusals"),
]

TABLES = [
    Message,
    Delayed,
    Archived,
    DeadLetter,
    BlockedExecution,
    Batch,
    BatchCount,
    Semaphore,
    Slot,
    UniquenessKey,
    Subscription,
    StreamLog,
    ConsumerGroup,
    Cursor,
    RangeLease,
    EntryException,
    QueueState,
    Level,
    Worker,
    RunCount,
    Schedule,
]
JOB_VIEWS = {f"view_{name}" for name in ("message", "delayed", "blockedexecution", "deadletter", "archived")}
METHODS = ["get", "head", "options", "post", "put", "patch", "delete"]
NOBODY = "nobody"  # reads, writes, adds or deletes here, whoever it is

LOCKS = ("semaphore", "changelist")  # seen with either of two permissions
CHANGES = DECISIONS | EDITORS
OTHER_VIEWS = {"view_uniquenesskey", "view_slot", "view_processedevent", "view_stream_entries"}
ALL = sorted({*VIEWS.values(), *CHANGES.values(), *OTHER_VIEWS})


def urls() -> list[tuple[str, str]]:
    """Return (model, view) of every named URL that the pages register."""
    return [
        (model._meta.model_name, pattern.name.removeprefix(f"pgbus_{model._meta.model_name}_"))
        for model in PAGES
        for pattern in admin.site.get_model_admin(model).urls
        if pattern.name
    ]


def address(model: str, view: str, places: Places) -> str:
    if view in {"changelist", "add", "upcoming", "enqueue"}:
        return reverse(f"admin:pgbus_{model}_{view}")
    if model == "semaphore":
        held = places.lock if view == "discard_lock" else places.semaphore
        about = {"key": held.key, "job": places.lock.message_id, "kind": "semaphore", "waits_for": "semaphore"}
        return reverse(f"admin:pgbus_{model}_{view}", query=about)
    if model == "error":
        (group,) = error_groups(JobFilter(states=["dead"], task=places.dead.task)).groups
        return reverse(f"admin:pgbus_{model}_{view}", query={"group": group.id})
    if model == "subscription":
        bound = places.subscription
        return reverse(f"admin:pgbus_{model}_{view}", query={"handler": bound.handler, "pattern": bound.pattern})
    if model == "streamlog" and (model, view) in DECISIONS:
        about = {"stream": places.stream.pk, "group": "totals", "entry": places.failed.pk, "to": "beginning"}
        return reverse(f"admin:pgbus_{model}_{view}", query=about)
    if view == "entry":
        return reverse(f"admin:pgbus_{model}_{view}", args=[places.stream.pk, places.failed.pk])
    if view == "position":
        return reverse(f"admin:pgbus_{model}_{view}", args=[places.stream.pk, places.failed.position])
    keys = {
        "message": (places.running if view in {"hand_back", "force_cancel"} else places.ready).pk,
        "delayed": places.delayed.pk,
        "archived": places.archived.pk,
        "deadletter": places.dead.pk,
        "blockedexecution": places.parked.pk,
        "batch": places.batch.pk,
        "streamlog": places.stream.pk,
        "schedule": places.schedule.pk,
        "queuestate": "default",
    }
    return reverse(f"admin:pgbus_{model}_{view}", args=[keys[model]])


def needed(model: str, view: str) -> set[str]:
    if view in {"add", "delete"} and (model, view) not in CHANGES:
        return {NOBODY}
    if view == "discard_lock":
        return {"view_uniquenesskey", "discard_lock"}
    if view in {"entries", "position"}:
        return {"view_streamlog", "view_stream_entries"}
    return {VIEWS[model], *({CHANGES[model, view]} if (model, view) in CHANGES else ())}


def too_little(model: str, view: str) -> list[frozenset[str]]:
    """Return, for each permission that the view needs, all the other permissions."""
    if (model, view) == LOCKS:
        return [frozenset(ALL) - {"view_semaphore", "view_uniquenesskey"}]
    if (model, view) == ("error", "changelist"):
        return [frozenset(ALL) - {"view_deadletter", "view_delayed"}]
    return [frozenset(ALL) - {one} for one in sorted(needed(model, view))]


def dump() -> str:
    return json.dumps(
        [json.loads(serializers.serialize("json", model._default_manager.order_by("pk"))) for model in TABLES]
    )


def test_every_action_has_its_own_url() -> None:
    assert set(DECISIONS) <= set(urls())
    pages = {page for _, page in urls()}
    assert pages == {
        "changelist",
        "add",
        "change",
        "delete",
        "history",
        "entry",
        "entries",
        "position",
        "upcoming",
        *(page for _, page in CHANGES),
    }


def test_an_invalid_id_causes_no_server_error(places: Places, admin_client: Client) -> None:
    paths = set()
    for id in ("a\x00b", "9" * 30, "x"):
        for model, view in urls():
            path = address(model, view, places).partition("?")[0]
            for key in (*(row.pk for row in vars(places).values()), "default"):
                path = path.replace(f"/{key}/", f"/{quote(id)}/")
            paths.add(path)
    admin_client.raise_request_exception = False
    failed = []
    for path in sorted(paths):
        for method in ("get", "post"):
            if getattr(admin_client, method)(path).status_code >= 500:
                failed.append((method, path))
            admin_client.cookies.pop("messages", None)  # unread messages would pile up
    assert failed == []


def test_staff_without_the_permissions_of_a_page_is_refused(places: Places, login: Login) -> None:
    forbidden = defaultdict(list)
    for model, view in urls():
        for codenames in too_little(model, view):
            if (model, view) == ("message", "changelist"):  # The view permission of any job table opens the list.
                codenames = type(codenames)(name for name in codenames if name not in JOB_VIEWS)
            forbidden[codenames].append(address(model, view, places))
    before, promote_parked = dump(), []
    for number, (codenames, paths) in enumerate(forbidden.items()):
        client = login(*codenames, username=f"member{number}")
        for path in paths:
            for method in METHODS:
                if (status := getattr(client, method)(path).status_code) != 403:
                    promote_parked.append(f"{method} {path} without {sorted(set(ALL) - codenames)}: {status}")
    assert promote_parked == [], "\n".join(promote_parked)
    assert dump() == before


@fails_if(without_code("page.has_all(request, permission) and ", "", fault="an action does not check its permission"))
def test_a_confirmed_action_is_refused_with_all_other_permissions(places: Places, login: Login) -> None:
    promote_parked = []
    for model, view in [
        ("message", "discard"),
        ("deadletter", "redrive"),
        ("semaphore", "release"),
        ("queuestate", "pause"),
    ]:
        client = login(*(one for one in ALL if one != DECISIONS[model, view]), username=view)
        if client.post(address(model, view, places), {"post": "yes"}).status_code != 403:
            promote_parked.append(view)
    assert not promote_parked


def test_the_permissions_of_a_page_suffice_to_open_it(places: Places, login: Login) -> None:
    allowed = defaultdict(list)
    for model, view in urls():
        if needed(model, view) != {NOBODY}:
            allowed[frozenset(needed(model, view))].append((model, view))
    set_concurrency_limit(places.semaphore.key, 0)  # Only a stopped key can be resumed.
    wrong = []
    for number, (codenames, views) in enumerate(allowed.items()):
        client = login(*codenames, username=f"member{number}")
        for model, view in views:
            if (model, view) == ("queuestate", "history"):
                QueueStateFactory(queue="default")
            status = client.get(address(model, view, places), follow=view == "changelist").status_code
            # No workflow waits here and no task may be enqueued. The permission matrix opens those two pages.
            leads_on = (model, view) == ("queuestate", "change") or view in {"send", "enqueue"}
            # These two do not apply to the job here, which is already due or has not restarted. The matrix opens them too.
            leads_on |= (model, view) in {("blockedexecution", "run_now"), ("archived", "discard")}
            if status != (302 if leads_on else 200):
                wrong.append((model, view, status))
            if (model, view) == ("queuestate", "history"):
                QueueState.objects.all().delete()
    assert wrong == []


@pytest.mark.parametrize(
    "method", [one if one in {"get", "post"} else pytest.param(one, marks=pytest.mark.release) for one in METHODS]
)
def test_only_a_post_to_an_action_changes_anything(method: str, places: Places, admin_client: Client) -> None:
    QueueStateFactory(queue="default")
    before = dump()
    for model, view in urls():
        if (model, view) in DECISIONS and method == "post":
            continue
        path = address(model, view, places)
        more = "&" if "?" in path else "?"
        getattr(admin_client, method)(
            f"{path}{more}post=yes&action=discard&_selected_action={places.ready.pk}&up_to=99&after=0&drops=yes"
        )
    assert dump() == before


@pytest.mark.parametrize("model", VIEWS)
def test_actions_are_offered_only_to_users_who_may_take_them(model: str, places: Places, login: Login) -> None:
    client = login(VIEWS[model])
    path = reverse(f"admin:pgbus_{model}_changelist")
    pages = [path]
    if model in {"message", "delayed", "archived", "deadletter", "blockedexecution", "batch", "streamlog", "schedule"}:
        pages.append(address(model, "change", places))
    if model == "streamlog":
        pages.append(address(model, "entry", places))
    for page in pages:
        text = client.get(page).content.decode()
        assert "/discard/" not in text
        assert "/redrive/" not in text
        assert "/run_now/" not in text
        assert "/hand_back/" not in text
        assert "/pause/" not in text
        assert "/run/" not in text
        assert "/delete/" not in text
        assert "/add/" not in text
        assert "/release/" not in text
        assert "/unbind/" not in text
        assert "/rewind/" not in text
        assert "/override/" not in text
        assert "/redrive_" not in text
        assert "/discard_" not in text
        assert 'name="action"' not in text


def test_an_action_of_the_list_needs_its_permission(places: Places, login: Login) -> None:
    client, before = login("view_message", "view_deadletter"), dump()
    for model, action, pk in [("message", "discard", places.ready.pk), ("deadletter", "redrive", places.dead.pk)]:
        path = reverse(f"admin:pgbus_{model}_changelist")
        client.post(path, {"action": action, "_selected_action": pk, "post": "yes"})
        client.post(path, {"action": action, "_selected_action": pk, "index": 0})
    assert dump() == before


def test_an_action_without_confirmation_changes_nothing(places: Places, admin_client: Client) -> None:
    before = dump()
    for model, action, pk in [("message", "discard", places.ready.pk), ("deadletter", "redrive", places.dead.pk)]:
        path = reverse(f"admin:pgbus_{model}_changelist")
        response = admin_client.post(path, {"action": action, "_selected_action": pk, "index": 0})
        assert response.status_code == 200
    assert dump() == before


def test_each_kind_of_lock_requires_its_own_view_permission(places: Places, login: Login) -> None:
    path = reverse("admin:pgbus_semaphore_changelist")
    limited = login("view_semaphore", username="limited").get(path)
    unique = login("view_uniquenesskey", username="unique").get(path)
    assert (limited.context["unique"], unique.context["limited"]) == (None, None)
    assert "printer" in limited.content.decode()
    assert "order-17" not in limited.content.decode()
    assert "order-17" in unique.content.decode()
    assert "printer" not in unique.content.decode()
    for response in (limited, unique):
        assert "/message/" not in response.content.decode()
        assert "/blockedexecution/" not in response.content.decode()


def test_links_lead_only_to_pages_that_the_user_may_view(places: Places, login: Login) -> None:
    client = login("view_queuestate")
    text = client.get(reverse("admin:pgbus_queuestate_changelist")).content.decode()
    assert "/message/" not in text
    assert "/deadletter/" not in text
