"""A project cannot tell that a page is imported late. Most tests run in a new process, which has imported no page."""

from __future__ import annotations

import subprocess
import sys
from textwrap import dedent

import pytest
from django.contrib import admin

from django_pgbus.admin import PAGES
from django_pgbus.admin.entries import Entry
from django_pgbus.admin.stand_ins import INHERITED
from tests.support.installed_apps import PGBUS_APPS
from tests.support.startup import SET_UP

IMPORTS = """
from django.contrib import admin
from django.test import RequestFactory
from django.urls import path
from django_pgbus.admin import PAGES, register
from django_pgbus.models import Batch, DeadLetter, Semaphore

own = admin.AdminSite(name="own")
register(own)
request = RequestFactory().get("/")

def view_of(page, name):
    return next(pattern.callback for pattern in page.urls if pattern.name == name)
"""


def run(program: str) -> None:
    command = [sys.executable, "-c", SET_UP + IMPORTS + dedent(program), *PGBUS_APPS]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
    assert done.returncode == 0, done.stderr


def test_a_stand_in_has_the_routes_of_its_page() -> None:
    run("""
        def routes(page):
            return [(pattern.name, str(pattern.pattern), sorted(vars(pattern.callback))) for pattern in page.urls]

        early = {model: routes(own.get_model_admin(model)) for model in PAGES}
        assert "django_pgbus.admin.common" not in sys.modules
        for model, page in PAGES.items():
            assert early[model] == routes(page(model, own)), model
    """)


@pytest.mark.parametrize("model", PAGES)
def test_a_page_passes_the_checks_and_overrides_nothing_that_its_stand_in_answers(model: type) -> None:
    page = PAGES[model]
    entry = next(base for base in page.__mro__ if "page_path" in vars(base))
    names = {name for base in entry.__mro__ if issubclass(base, Entry) for name in vars(base)} | INHERITED
    overridden = {name for name in names if name[0] != "_" and getattr(page, name) != getattr(entry, name)}

    assert overridden <= {"get_action_names", "media"}
    assert page(model, admin.AdminSite()).check() == []


@pytest.mark.parametrize(
    "base",
    [
        "PAGES[DeadLetter]",
        "type(admin.site.get_model_admin(DeadLetter))",
        "own.get_model_admin(DeadLetter).__class__",
    ],
)
def test_a_subclass_keeps_its_overrides(base: str) -> None:
    run(f"""
        from django.views.decorators.csrf import csrf_exempt

        class Page({base}):
            list_per_page = "many"

            def get_queryset(self, request):
                return super().get_queryset(request).exclude(queue="secret")

            def get_urls(self):
                return [path("own/", print, name="own"), *super().get_urls()]

            @csrf_exempt
            def change_view(self, request, object_id): ...

        own.unregister(DeadLetter)
        own.register(DeadLetter, Page)
        page = own.get_model_admin(DeadLetter)
        assert isinstance(page, PAGES[DeadLetter])
        assert page.get_queryset(request).query.where
        assert view_of(page, "own") and view_of(page, "pgbus_deadletter_redrive")
        assert view_of(page, "pgbus_deadletter_change").csrf_exempt
        assert [error.id for error in own.check(None)] == ["admin.E118"]
    """)


def test_a_subclass_gets_a_route_for_an_action_that_it_adds() -> None:
    run("""
        from types import SimpleNamespace

        base = type(own.get_model_admin(Semaphore))

        class Page(base):
            object_actions = (*base.object_actions, SimpleNamespace(name="own"))

        assert view_of(Page(Semaphore, own), "pgbus_semaphore_own")
    """)


def test_a_registered_admin_can_be_read_and_changed() -> None:
    run("""
        letters, batches = own.get_model_admin(DeadLetter), own.get_model_admin(Batch)
        assert not hasattr(own.get_model_admin(Semaphore), "recover_view")
        assert letters.list_per_page == 50
        batches.list_per_page = "many"
        assert [error.id for error in own.check(None)] == ["admin.E118"]
        assert isinstance(admin.site.get_model_admin(Batch), PAGES[Batch])
        assert admin.site.get_model_admin(Batch).list_per_page == 50
    """)


@pytest.mark.parametrize("target", ["PAGES[Batch]", "page.__class__"])
def test_a_change_to_the_class_of_a_page_applies_at_once(target: str) -> None:
    run(f"""
        page = own.get_model_admin(Batch)
        {target}.has_view_permission = lambda self, request, obj=None: "own"
        assert page.has_view_permission(request) == "own"
    """)


def test_a_view_of_a_registered_admin_can_be_wrapped() -> None:
    run("""
        page = own.get_model_admin(Batch)
        view = page.changelist_view
        page.changelist_view = lambda request: ["own", view(request)]
        PAGES[Batch].changelist_view = lambda self, request: self
        assert page.changelist_view(request) == ["own", page]
    """)


def test_threads_can_make_their_first_requests_at_once() -> None:
    run("""
        from concurrent.futures import ThreadPoolExecutor
        from threading import Barrier

        models = [*PAGES] * 2
        barrier = Barrier(len(models))

        def use(model):
            barrier.wait()
            return own.get_model_admin(model).list_per_page

        sys.setswitchinterval(1e-5)
        with ThreadPoolExecutor(len(models)) as pool:
            assert set(pool.map(use, models)) == {50}
        assert all(type(own.get_model_admin(model)) is PAGES[model] for model in PAGES)
    """)


def test_a_change_of_the_pages_base_reaches_every_page() -> None:
    run("""
        from django_pgbus.admin.common.base import PgbusAdmin

        PgbusAdmin.has_module_permission = lambda self, request: "changed"
        assert isinstance(admin.site.get_model_admin(Batch), PgbusAdmin)
        own.urls
        assert {own.get_model_admin(model).has_module_permission(request) for model in PAGES} == {"changed"}
    """)


def test_the_registered_class_can_be_patched_and_given_a_mixin() -> None:
    run("""
        from unittest import mock

        page = own.get_model_admin(Semaphore)
        registered = page.__class__
        with mock.patch.object(registered, "has_add_permission", lambda self, request: True):
            assert page.has_add_permission(request)
        assert not page.has_add_permission(request)

        class Mixin:
            marker = True

        registered.__bases__ = (Mixin, *registered.__bases__)
        assert page.marker and own.urls
    """)


def test_the_sites_list_survives_a_menu_that_cannot_be_imported() -> None:
    run("""
        own.get_app_list = lambda request: ["the project's"]
        own.urls
        sys.modules["django_pgbus.admin.common.menu"] = None
        assert own.get_app_list(request) == ["the project's"]
    """)
