"""
Fixtures that drive Chromium with Playwright. The tests are skipped if Chromium is not installed.

    CHROMIUM            The browser to use, if it is not on PATH.
    PGBUS_SCREENSHOTS   A directory in which to save a screenshot of each page.
"""

from __future__ import annotations

import functools
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from django.core.handlers.wsgi import WSGIHandler
from django.db import connections

from django_pgbus.models import StreamLog
from tests.browser.batched import Batches, some_batches
from tests.browser.gate import Gate
from tests.browser.incident import Incident, an_incident
from tests.browser.locked import LockedShop, a_locked_shop
from tests.browser.measured import a_week_of_runs
from tests.browser.published import Published, published_events
from tests.browser.shop import Shop, a_busy_shop
from tests.browser.streamed import Streamed, some_streams
from tests.streams.logs import declared
from tests.support.factories import WorkerFactory
from tests.support.sessions import sessions

__all__ = ["declared"]

HERE = Path(__file__).parent
POLICY = "default-src 'self'"
FLAGS = [
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--disable-background-networking",
    # axe runs only once per page, so JIT optimization and gradual heap growth cost more than they save.
    "--js-flags=--no-turbofan --no-maglev --min-semi-space-size=64 --single-threaded-gc",
]
# Prefer the headless shell: it has the same engine, without the overhead of the browser's tabs and toolbars.
PROGRAMS = ("chromium-headless-shell", "chromium", "google-chrome")


def chromium() -> str | None:
    return os.environ.get("CHROMIUM") or next(filter(None, map(shutil.which, PROGRAMS)), None)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if HERE in item.path.parents:
            item.add_marker(pytest.mark.browser)
            if not chromium():
                item.add_marker(pytest.mark.skip(reason="no Chromium"))


@pytest.fixture(scope="package")
def playwright() -> Iterator[Any]:
    """
    Run Playwright only during the tests of this folder. The plugin's own fixture lasts for the session.

    Playwright keeps an event loop running in this thread, so a later test could not start one. Sorting the browser tests
    last would not help, because an idle xdist worker takes tests from the others.
    """
    from playwright.sync_api import sync_playwright

    with pytest.MonkeyPatch.context() as patch, sync_playwright() as started:
        patch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "true")  # Otherwise Django refuses queries beside the loop.
        yield started
        connections.close_all()  # Django keeps separate connections while a loop is running.


@pytest.fixture(scope="package")
def launch_browser(playwright: Any, browser_type_launch_args: dict[str, Any]) -> Callable[..., Any]:
    flags = [*FLAGS, "--no-sandbox"] if os.geteuid() == 0 else FLAGS
    options = {**browser_type_launch_args, "executable_path": chromium(), "args": flags}
    return functools.partial(playwright.chromium.launch, **options)


@pytest.fixture(scope="package")
def browser(launch_browser: Callable[..., Any]) -> Iterator[Any]:
    with launch_browser() as launched:
        yield launched


@pytest.fixture(scope="session")
def browser_context_args() -> dict[str, Any]:
    return {
        "viewport": {"width": 1280, "height": 900},
        "locale": "en-GB",
        "timezone_id": "UTC",
        "reduced_motion": "reduce",
    }


@pytest.fixture
def complaints(page: Any) -> Iterator[list[str]]:
    """Collect the browser's console errors, including CSP violations. The test fails if any remain at its end."""
    heard: list[str] = []

    def hear(message: Any) -> None:
        if message.type == "error" and "favicon" not in message.location.get("url", ""):
            heard.append(message.text)

    page.on("console", hear)
    page.on("pageerror", lambda error: heard.append(str(error)))
    yield heard
    assert not heard


@pytest.fixture
def strict(monkeypatch: pytest.MonkeyPatch) -> None:
    """Add a strict Content-Security-Policy header to every response, on any Django version."""
    plain = WSGIHandler.get_response

    def get_response(self: WSGIHandler, request: Any) -> Any:
        response = plain(self, request)
        response["Content-Security-Policy"] = POLICY
        return response

    # Patch the server, because a Playwright route would disable the browser cache and delay static files.
    monkeypatch.setattr(WSGIHandler, "get_response", get_response)


@pytest.fixture(scope="session")
def gate(live_server: Any) -> Gate:
    server = live_server.thread.httpd
    gate = Gate(server.get_app())
    server.set_app(gate)
    return gate


@pytest.fixture
def opened(page: Any, live_server: Any, gate: Gate, admin_client: Any, complaints: list[str]) -> Iterator[Any]:
    """Log in as a superuser and return a function, `opened(path, scheme)`, that opens a page."""
    cookie = admin_client.cookies["sessionid"].value
    page.context.add_cookies([{"name": "sessionid", "value": cookie, "url": live_server.url}])

    def go(path: str, scheme: str = "light", *, status: int = 200) -> Any:
        page.emulate_media(color_scheme=scheme)
        assert page.goto(live_server.url + path).status == status
        return page

    with gate.opened():
        yield go
        page.close()


@pytest.fixture
def streams(admin_user: Any) -> Streamed:
    return some_streams()


@pytest.fixture
def events(admin_user: Any) -> Published:
    return published_events()


@pytest.fixture
def batches(admin_user: Any) -> Batches:
    return some_batches()


@pytest.fixture
def shop(admin_user: Any) -> Shop:
    return a_busy_shop()


@pytest.fixture
def incident(admin_user: Any) -> Incident:
    return an_incident()


@pytest.fixture
def locked_shop(admin_user: Any) -> Iterator[LockedShop]:
    """Create the sample locks, while another session holds a row lock on one semaphore."""
    shop = a_locked_shop()
    with sessions() as other:
        other.sql("SET application_name = 'shop-web'")
        other.open()
        other.sql("SELECT key FROM pgbus_semaphores WHERE key = 'customer-4702' FOR UPDATE")
        yield shop
        other.roll_back()


@pytest.fixture
def shop_with_runs(admin_user: Any) -> None:
    a_busy_shop()
    some_streams()
    a_week_of_runs()


@pytest.fixture
def calm(admin_user: Any) -> None:
    StreamLog.objects.all().delete()
    WorkerFactory(queues="*, @*: 10", running=0)
