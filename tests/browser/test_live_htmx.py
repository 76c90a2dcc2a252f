"""The guide's markup with htmx 2 and htmx 4, installed from npm."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess

import pytest

from django_pgbus import task
from tests.live.servers import WebServer, visitor  # noqa: F401
from tests.support.pages import blocks_of
from tests.support.running import a_worker

pytestmark = [
    pytest.mark.django_db(transaction=True),
    pytest.mark.skipif(not shutil.which("npm"), reason="npm is not installed"),
]
VERSIONS = {
    "sse-connect": (["htmx.org@2.0.11", "htmx-ext-sse@2.2.4"], "htmx-ext-sse/sse.js"),
    "hx-sse:connect": (["htmx.org@4.0.2"], "htmx.org/dist/ext/hx-sse.js"),
}


@task
def export():
    pass


@pytest.mark.parametrize("attribute", VERSIONS)
def test_htmx_follows_a_job_through_a_full_server_and_a_restart(page, visitor, tmp_path, attribute):  # noqa: F811
    packages, extension = VERSIONS[attribute]
    subprocess.run(["npm", "install", "--ignore-scripts", "--no-audit", "--prefix", tmp_path, *packages], check=True)
    (markup,) = [block.text for block in blocks_of("guides/live-updates.md") if attribute in block.text]
    path = f"/events/jobs/{export.enqueue().id}/"
    with WebServer() as web:
        web.configure(LIVE_MAX_CLIENTS=1)
        other = visitor.get(web, path)
        page.goto(f"http://127.0.0.1:{web.port}/login/")
        for script in ("htmx.org/dist/htmx.js", extension):
            page.add_script_tag(path=tmp_path / "node_modules" / script)
        requests = []
        page.on("request", lambda request: requests.append(path in request.url))
        with page.expect_response(lambda response: "retry-after" in response.headers):
            show = "html => { document.body.innerHTML = html; htmx.process(document.body); }"
            page.evaluate(show, re.sub(r"{%.*?%}", path, markup))
        page.wait_for_timeout(1500)  # Unless it obeys `retry:`, htmx 4 asks twice a second.
        other.close()
        page.get_by_text("READY").wait_for()
        assert sum(requests) == 2

        web.stop(signal.SIGTERM)
        web.start()
        with a_worker():
            page.get_by_text("SUCCESSFUL").wait_for()
