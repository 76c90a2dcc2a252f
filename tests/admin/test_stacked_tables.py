"""The labels that `{% pgbus_stacked %}` gives to table cells."""

from __future__ import annotations

import re
from html import unescape

from django.template import Context, Template


def labels(head: str, row: str, **context: str) -> list[str | None]:
    table = f"<table><thead><tr>{head}</tr></thead><tbody><tr>{row}</tr></tbody></table>"
    source = "{% load pgbus_tables %}{% pgbus_stacked %}" + table + "{% endpgbus_stacked %}"
    body = Template(source).render(Context(context)).partition("<tbody>")[2]
    found = [re.findall(r'data-label="([^"]*)"', cell) for cell in re.findall(r"<t[dh]\b[^>]*>", body)]
    assert all(len(one) <= 1 for one in found)
    return [unescape(one[0]) if one else None for one in found]


def test_cells_get_the_heading_of_their_column():
    head = '<th><input></th><th>ID</th><th><span class="sortpriority">2</span>\n<a href="?o=1">Due at</a></th>'
    assert labels(head, "<td></td><th>1</th><td>soon</td>") == [None, None, "Due at"]


def test_spanning_cells_and_cells_with_a_label_are_unchanged():
    head = "<th>A</th><th>B</th><th>C</th><th>D</th>"
    assert labels(head, '<td colspan="2"></td><td></td><td data-label=""></td>') == [None, "C", ""]


def test_markup_in_headings_and_cells_stays_text():
    text = '"><td onclick="x">&'
    assert labels('<th>{{ text }}</th><th>"B"</th>', "<td>{{ text }}</td><td></td>", text=text) == [text, '"B"']
