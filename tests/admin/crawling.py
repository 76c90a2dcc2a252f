"""Crawl the admin by following its links."""

from __future__ import annotations

import html
import re
from urllib.parse import parse_qs, urljoin, urlsplit

from django.urls import reverse

LINK = re.compile(r'<a [^>]*href="([^"#]+)"')
FOLLOWED = {"key", "job", "q", "queue", "event", "waits_for"}  # Sorting and other filters show the same rows.


def crawl(client, *names):
    """Return {URL: HTML} for every pgbus page reachable from these change lists. Assert that each page loads."""
    waiting = [reverse(f"admin:pgbus_{name}_changelist") for name in names]
    pages = {}
    while waiting:
        if (address := waiting.pop()) in pages:
            continue
        response = client.get(address, follow=True)
        assert response.status_code == 200, address
        pages[address] = response.content.decode()
        for link in LINK.findall(pages[address].partition('id="content"')[2]):
            target = urlsplit(urljoin(address, html.unescape(link)))
            if "/pgbus/" in target.path and "history" not in target.path and parse_qs(target.query).keys() <= FOLLOWED:
                waiting.append(target.geturl())
    return pages
