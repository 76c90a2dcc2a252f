"""The guide's live list in Chromium, through navigation and through restarts of PostgreSQL and the web server."""

from __future__ import annotations

import shutil
import signal

import pytest

from tests.live.servers import GUNICORN_ASGI, WebServer, own_postgres, restart
from tests.processes.support.harness import until

pytestmark = [pytest.mark.timeout(400)]


@pytest.fixture(scope="module")
def postgres():
    with own_postgres() as server:
        yield server


@pytest.fixture
def tab(launch_browser):
    """A tab with the back/forward cache, which Playwright switches off and the headless shell lacks."""
    if not (program := shutil.which("chromium") or shutil.which("google-chrome")):
        pytest.skip("The full Chromium is not installed: apt-get install chromium")
    browser = launch_browser(executable_path=program, ignore_default_args=["--disable-back-forward-cache"])
    page = browser.new_page()
    page.set_default_timeout(60_000)
    yield page
    browser.close()


def open_list(tab, web):
    web.post("/orders/add/")
    tab.goto(f"http://127.0.0.1:{web.port}/login/")
    tab.goto(f"http://127.0.0.1:{web.port}/orders/")


def assert_shows_every_order(tab, web):
    last = int(web.post("/orders/add/"))
    shown = tab.wait_for_function("last => window.orders?.includes(last) && orders.join()", arg=last).json_value()
    assert shown == ",".join(map(str, range(1, last + 1)))


@pytest.mark.parametrize("kind", ["asgi", GUNICORN_ASGI, "gunicorn:sync"])
def test_the_page_misses_nothing_through_restarts(tab, postgres, kind):
    with WebServer(kind, postgres.database) as web:
        open_list(tab, web)
        assert_shows_every_order(tab, web)
        tab.evaluate("window.isFirstLoad = true")
        for number in (signal.SIGTERM, signal.SIGKILL):
            with tab.expect_event("requestfailed", lambda request: "REFUSED" in request.failure):
                web.stop(number)
            web.start()
            assert_shows_every_order(tab, web)
        assert tab.evaluate("window.isFirstLoad")

        restart(postgres, "immediate")
        assert_shows_every_order(tab, web)

        web.configure(MAX_RESPONSE_SECONDS=1)  # so that the view runs while PostgreSQL is down
        tab.reload()
        with tab.expect_response(lambda response: response.status == 500):
            postgres.stop()
        postgres.start()
        assert_shows_every_order(tab, web)


def test_cached_pages_hold_no_connection_and_catch_up_on_return(tab, postgres):
    with WebServer(database=postgres.database) as web:
        open_list(tab, web)
        for number in range(8):  # more than the six connections of HTTP/1.1
            tab.evaluate("window.wasLeft = true")
            tab.goto(f"http://127.0.0.1:{web.port}/orders/?page={number}")
            assert_shows_every_order(tab, web)
        expected = tab.evaluate("orders")

        # Playwright cannot evaluate in a restored page, so ask Chromium directly.
        session = tab.context.new_cdp_session(tab)
        session.send("Runtime.evaluate", {"expression": "setTimeout(() => history.back())"})
        question = {"expression": "window.wasLeft && orders", "returnByValue": True}
        until(lambda: session.send("Runtime.evaluate", question)["result"].get("value") == expected)
