"""
A real Chromium, driven by Playwright; without one these tests are skipped, visibly.

    CHROMIUM                  the browser to use, if it is not on PATH
    PGBUS_SCREENSHOTS         folder to keep a picture of each page in
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from django.core.handlers.wsgi import WSGIHandler

from django_pgbus.models import StreamLog
from tests.admin import rows
from tests.browser.batched import Batches, some_batches
from tests.browser.gate import Gate
from tests.browser.locked import LockedShop, a_locked_shop
from tests.browser.measured import a_week_of_runs
from tests.browser.published import Published, published_events
from tests.browser.shop import Shop, a_busy_shop
from tests.browser.streamed import Streamed, some_streams
from tests.sessions import sessions

HERE = Path(__file__).parent
POLICY = "default-src 'self'"
FLAGS = [
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--disable-background-networking",
    # axe is loaded anew into each page and runs once: optimizing it and growing the heap by steps cost more than they save.
    "--js-flags=--no-turbofan --no-maglev --min-semi-space-size=64 --single-threaded-gc",
]
# The shell is the same engine without tabs and toolbars, which the whole browser keeps up even when it is headless.
PROGRAMS = ("chromium-headless-shell", "chromium", "google-chrome")


def chromium() -> str | None:
    return os.environ.get("CHROMIUM") or next(filter(None, map(shutil.which, PROGRAMS)), None)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark these tests, and run them last: from the first one on, Playwright has a loop running in this thread."""
    ours = [item for item in items if HERE in item.path.parents]
    items[:] = [item for item in items if HERE not in item.path.parents] + ours
    for item in ours:
        item.add_marker(pytest.mark.browser)
        if not chromium():
            item.add_marker(pytest.mark.skip(reason="no Chromium"))


@pytest.fixture(scope="session", autouse=True)
def _queries_beside_a_loop() -> None:
    """Let Django query in a thread that has a loop, until the databases of the tests are gone."""
    os.environ["DJANGO_ALLOW_ASYNC_UNSAFE"] = "true"


@pytest.fixture(scope="session")
def browser_type_launch_args(browser_type_launch_args: dict[str, Any]) -> dict[str, Any]:
    flags = [*FLAGS, "--no-sandbox"] if os.geteuid() == 0 else FLAGS
    return {**browser_type_launch_args, "executable_path": chromium(), "args": flags}


@pytest.fixture(scope="session")
def browser_context_args(browser_context_args: dict[str, Any]) -> dict[str, Any]:
    return {
        **browser_context_args,
        "viewport": {"width": 1280, "height": 900},
        "locale": "en-GB",
        "timezone_id": "UTC",
        "reduced_motion": "reduce",
    }


@pytest.fixture
def complaints(page: Any) -> Iterator[list[str]]:
    """What the browser complains about, CSP included; a test that ends with one fails."""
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
    """Let every page come with the strictest policy, whatever this Django can do itself."""
    plain = WSGIHandler.get_response

    def get_response(self: WSGIHandler, request: Any) -> Any:
        response = plain(self, request)
        response["Content-Security-Policy"] = POLICY
        return response

    # In the server: a route of Playwright's turns off the browser's cache, and holds up each request for a static file.
    monkeypatch.setattr(WSGIHandler, "get_response", get_response)


@pytest.fixture(scope="session")
def gate(live_server: Any) -> Gate:
    server = live_server.thread.httpd
    gate = Gate(server.get_app())
    server.set_app(gate)
    return gate


@pytest.fixture
def opened(page: Any, live_server: Any, gate: Gate, admin_client: Any, complaints: list[str]) -> Iterator[Any]:
    """A page with a superuser logged in; `opened(path, scheme)` goes there."""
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
def locked_shop(admin_user: Any) -> Iterator[LockedShop]:
    """A shop in which somebody holds the row of a semaphore."""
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
    rows.a_worker(queues="*, @*: 10", running=0)
