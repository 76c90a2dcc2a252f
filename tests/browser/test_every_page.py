"""
Every page in Chromium: by default, in German, narrow and dark, and on a custom site.

The pages are read from the URL patterns (`tests/support/scale/pages.py`), so a new page is covered automatically.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator
from itertools import islice
from typing import Any
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer

import pytest
from django.contrib import admin
from django.contrib.staticfiles.handlers import StaticFilesHandler
from django.core.wsgi import get_wsgi_application
from django.urls import include, path

from django_pgbus import admin as ours
from tests.browser.checks import NARROW, faults, hidden_sideways, keep
from tests.browser.visiting import each as each
from tests.browser.visiting import gathered, name_of
from tests.support.scale.pages import Page

pytestmark = [
    pytest.mark.browser,
    pytest.mark.timeout(600),
    pytest.mark.django_db(transaction=True, databases="__all__"),
]

PARTS = 3  # so that xdist can spread the pages over its processes
PREFIX = "/tools"
MOST_STOPS = 80  # of the tabulator that are made on one page: lists have fifty rows of one kind
REACHABLE = """() => {
  const kinds = "a[href], button, input:not([type=hidden]), select, textarea, summary";
  const first = one => {  // of the radio buttons of one name only one is a stop
    const group = [...document.querySelectorAll(`input[type=radio][name="${one.name}"]`)];
    return (group.find(other => other.checked) || group[0]) === one;
  };
  return [...document.querySelectorAll(kinds)].filter(one => one.type !== "radio" || first(one)).filter(
    one => !one.disabled && one.tabIndex >= 0 && one.checkVisibility({visibilityProperty: true})
  ).length;
}"""
FOCUSED = """() => {
  const one = document.activeElement;
  if (one === document.body) return null;
  if (!one.dataset.stop) one.dataset.stop = String(document.querySelectorAll("[data-stop]").length + 1);
  return {stop: Number(one.dataset.stop), html: one.outerHTML.slice(0, 120), seen: one.matches(":focus-visible")
    && one.checkVisibility({visibilityProperty: true})};
}"""
ENGLISH = (
    "Discard",
    "Queue",
    "Workers",
    "Finished",
    "Dead letters",
    "Pause",
    "Search",
)  # words of our own buttons and heads

site = admin.AdminSite(name="office")
ours.register(site)
urlpatterns = [path("office/", site.urls), path("pgbus/", include("django_pgbus.observability.urls"))]


@pytest.mark.parametrize("part", range(PARTS))
def test_every_page_is_accessible_and_well_laid_out(
    part: int, each: Iterator[Page], strict: None, opened: Any, complaints: list[str]
) -> None:
    def visit(page: Page) -> list[str]:
        shown = opened(page.address)
        keep(shown, f"every-{name_of(page)}")
        return faults(shown, complaints, whole=page.name.startswith("pgbus_worker_changelist"))  # one with the frame

    assert gathered(islice(each, part, None, PARTS), visit) == {}


def test_every_page_works_in_german_under_a_strict_csp(
    each: Iterator[Page], settings: Any, strict: None, opened: Any, complaints: list[str]
) -> None:
    settings.LANGUAGE_CODE = "de"

    def visit(page: Page) -> list[str]:
        shown = opened(page.address)
        keep(shown, f"german-{name_of(page)}")
        text = set(shown.inner_text("body").split("\n"))
        left = [f"English: {word}" for word in ENGLISH if word in text]
        if shown.evaluate("document.documentElement.lang") != "de":
            left.append("not German")
        return [*left, *faults(shown, complaints)]

    assert gathered(each, visit) == {}


def test_every_page_works_on_a_narrow_screen_in_dark_mode(
    each: Iterator[Page], opened: Any, page: Any, complaints: list[str]
) -> None:
    page.set_viewport_size(NARROW)

    def visit(which: Page) -> list[str]:
        shown = opened(which.address, "dark")
        keep(shown, f"narrow-dark-{name_of(which)}")
        return hidden_sideways(shown) + faults(shown, complaints)

    assert gathered(each, visit) == {}


def stops(page: Any) -> list[str]:
    """Return what is wrong for whoever has no mouse: each stop is a new one, is seen, and all there is gets one."""
    wanted = min(page.evaluate(REACHABLE), MOST_STOPS)
    for number in range(1, wanted + 1):
        page.keyboard.press("Tab")
        focused = page.evaluate(FOCUSED)
        if focused is None:
            return [f"{number - 1} of {wanted} are reached"]
        if focused["stop"] != number:
            return [f"stop {number} is stop {focused['stop']} again: {focused['html']}"]
        if not focused["seen"]:
            return [f"stop {number} is not seen: {focused['html']}"]
    return []


def test_every_page_works_without_a_mouse(each: Iterator[Page], opened: Any) -> None:
    assert gathered(each, lambda page: stops(opened(page.address))) == {}


def test_every_page_works_on_a_custom_site_under_a_script_prefix(
    each: Iterator[Page], settings: Any, admin_client: Any, page: Any, complaints: list[str]
) -> None:
    every = list(each)  # while the addresses are those of the default site
    settings.ROOT_URLCONF = __name__
    settings.STATIC_URL = f"{PREFIX}/static/"  # Django adds the prefix once in a process, and this one had none before
    with served_below(PREFIX) as url:
        cookie = admin_client.cookies["sessionid"].value
        page.context.add_cookies([{"name": "sessionid", "value": cookie, "url": url}])

        def visit(which: Page) -> list[str]:
            answer = page.goto(url + PREFIX + which.address.replace("/admin/", "/office/", 1))
            heard = list(complaints)
            complaints.clear()
            astray = page.eval_on_selector_all(
                "a[href], form[action], link[href], script[src], img[src]",
                f"""found => found.map(one => one.href || one.action || one.src)
                    .filter(where => where.startsWith('{url}') && !where.startsWith('{url}{PREFIX}'))""",
            )
            return [*heard, *astray, *([] if answer.status == 200 else [str(answer.status)])]

        assert gathered(iter(every), visit) == {}


class served_below:  # noqa: N801  (reads like a function)
    """A server whose application lives below a prefix, as a web server in front of it says by SCRIPT_NAME."""

    def __init__(self, prefix: str) -> None:
        application = get_wsgi_application()
        files = StaticFilesHandler(application)

        def below(environ: dict[str, Any], start_response: Any) -> Any:
            before, prefixed, rest = environ["PATH_INFO"].partition(prefix)
            if before or not prefixed:
                start_response("404 Not Found", [("Content-Type", "text/plain")])
                return [b"outside of the prefix"]
            if rest.startswith("/static/"):
                return files(environ, start_response)
            return application({**environ, "SCRIPT_NAME": prefix, "PATH_INFO": rest}, start_response)

        self.server = WSGIServer(("127.0.0.1", 0), Quiet)
        self.server.set_app(below)
        self.thread = threading.Thread(target=self.server.serve_forever)

    def __enter__(self) -> str:
        self.thread.start()
        return f"http://127.0.0.1:{self.server.server_port}"

    def __exit__(self, *exception: object) -> None:
        self.server.shutdown()
        self.thread.join()
        self.server.server_close()


class Quiet(WSGIRequestHandler):
    def log_message(self, *args: Any) -> None:
        pass
