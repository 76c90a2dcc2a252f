"""`pgbus/live.js` in Chromium, with a stopped clock and a `fetch()` whose answers the test writes."""

from __future__ import annotations

import pytest
from django.contrib.staticfiles import finders

SET_UP = """() => {
    [window.requests, window.events] = [[], []];
    window.fetch = (url, {headers, signal}) => new Promise((resolve, reject) => {
        const request = {at: Date.now(), id: headers["Last-Event-ID"] ?? "", signal, reject};
        const body = new ReadableStream({start: controller => { request.body = controller; }});
        request.answer = (status = 200, type = "text/event-stream") =>
            resolve(new Response(status === 204 ? null : body, {status, headers: {"Content-Type": type}}));
        signal.onabort = () => { reject(signal.reason); request.body.error(signal.reason); };
        requests.push(window.request = request);
    });
    window.source = new pgbus.EventSource("http://127.0.0.1/events/");
    source.onopen = source.onerror = event => events.push([event.type, source.readyState]);
    source.onmessage = event => events.push([event.type, event.data, event.lastEventId]);
    for (const type of ["done", "reset"]) source.addEventListener(type, source.onmessage);
}"""
CONNECTING, OPEN, CLOSED = range(3)
HOUR = 3_600_000


@pytest.fixture(autouse=True)
def _source(page, complaints):
    page.route("**/*", lambda route: route.fulfill(body="<!doctype html>", content_type="text/html"))
    page.goto("http://127.0.0.1/")  # A blank page has no sessionStorage.
    page.clock.install(time=0)
    page.clock.pause_at(3600)
    page.add_script_tag(path=finders.find("pgbus/live.js"))
    page.evaluate(SET_UP)


def send(page, text, size=1000):
    chunks = [list(text.encode()[start : start + size]) for start in range(0, len(text.encode()), size)]
    page.evaluate(
        "all => { request.answer(); for (const one of all) request.body.enqueue(new Uint8Array(one)); }", chunks
    )


def set_hidden(page, value):
    page.evaluate("value => { Object.defineProperty(document, 'hidden', {value, configurable: true}); }", value)
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")


def sent_ids(page):
    return page.evaluate("requests.map(request => request.id)")


def test_events_arrive_whole_and_one_that_was_cut_off_is_requested_again(page):
    send(page, "retry: 50\n: x\ndata:  é\u2028\r\ndata\rid: 1\n\nevent: done\ndata: \n\ndata: cut\nid: 2\n", size=1)
    page.evaluate("request.body.close()")
    assert page.evaluate("events") == [
        ["open", OPEN],
        ["message", " é\u2028\n", "1"],
        ["done", "", "1"],
        ["error", CONNECTING],
    ]
    page.clock.run_for(50)
    page.evaluate("request.answer(204)")
    page.clock.run_for(HOUR)
    assert (sent_ids(page), page.evaluate("events.at(-1)")) == (["", "1"], ["error", CLOSED])


def test_every_failure_is_retried_with_backoff_and_jitter(page):
    send(page, "data: a\nid: 1\n\n")
    statuses = [f"answer({status})" for status in (500, 502, 503, 429, 403, 404)]
    delays = []
    for failure in ["body.error()", "reject()", "answer(200, 'text/html')", *statuses]:
        failed_at = page.evaluate(f"request.{failure}, Date.now()")
        page.clock.run_for(30_000)
        delays.append(page.evaluate("request.at") - failed_at)
    assert sent_ids(page) == ["", *"1" * 9]
    assert delays[0] <= 3000 < 10_000 <= min(delays[4:]) < max(delays[4:])

    send(page, "data: b\nid: 2\n\n")
    page.clock.run_for(63_000)  # A minute of silence is a failure too, and the backoff has started again.
    assert sent_ids(page)[10:] == ["2"]


def test_a_hidden_page_holds_no_connection_and_a_closed_source_stays_closed(page):
    send(page, "data: a\nid: 1\n\n")
    set_hidden(page, True)
    page.clock.run_for(HOUR)
    assert page.evaluate("requests.map(request => request.signal.aborted)") == [True]
    set_hidden(page, False)

    page.evaluate("source.addEventListener('done', () => source.close())")
    send(page, "event: done\ndata: b\n\ndata: late\n\n")
    set_hidden(page, True)
    set_hidden(page, False)
    page.clock.run_for(HOUR)
    assert page.evaluate("[events.at(-1), source.readyState, request.signal.aborted]") == [
        ["done", "b", "1"],
        CLOSED,
        True,
    ]
    assert sent_ids(page) == ["", "1"]


def test_a_reset_that_a_reload_did_not_cure_is_delayed_while_entries_go_on(page):
    reset, entry = ["reset", "reset", "7"], ["message", "a", "8"]
    for expected in ([reset, entry], [entry]):
        page.evaluate("source.close()")
        page.evaluate(SET_UP)
        send(page, "event: reset\ndata: reset\nid: 7\n\ndata: a\nid: 8\n\n")
        assert page.evaluate("events.slice(1)") == expected
    page.clock.run_for(30_000)
    assert page.evaluate("events.slice(1)") == [entry, reset]
