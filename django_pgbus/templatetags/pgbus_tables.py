"""The template tags of lists: the toolbar, and tables that are shown as one card per row on a narrow screen."""

from __future__ import annotations

import re
from html import unescape
from typing import Any

from django import template
from django.utils.html import escape, format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext

register = template.Library()

# These patterns run on rendered templates, where users' text is escaped and therefore cannot look like a tag.
TABLE = re.compile(r"(<table\b[^>]*)(>.*?</thead>)(.*?</table>)", re.DOTALL)
HEADING = re.compile(r"<th\b[^>]*>(.*?)</th>", re.DOTALL)
ROW = re.compile(r"<tr\b.*?</tr>", re.DOTALL)
CELL = re.compile(r"<(t[dh])\b([^>]*)>")
COLSPAN = re.compile(r'\bcolspan="(\d+)"')
SELECT_ALL = re.compile(r'<input\b[^>]*\bid="action-toggle"[^>]*>')
NOT_A_LABEL = re.compile(r'<span class="sortpriority".*?</span>|<[^>]*>', re.DOTALL)


@register.simple_block_tag(takes_context=True)
def pgbus_toolbar(context: template.Context, content: str, **options: Any) -> SafeString:
    """Render the toolbar with the enclosed links and buttons. `toolbar.html` describes the options."""
    assert context.template is not None
    with context.push(bar={**options, "content": SafeString(content.strip())}):
        return context.template.engine.get_template("admin/pgbus/toolbar.html").render(context)


@register.simple_block_tag
def pgbus_stacked(content: str) -> SafeString:
    """
    Mark the enclosed tables with `data-stacked`, and copy each column's heading to the `data-label` of its cells.

    admin.css shows these labels on a narrow screen. Working on the rendered HTML also covers the tables of Django's
    change lists, whose cells no template of ours renders. A table needs a `<thead>` with one row, and must not contain
    another table. Row headers, cells that span columns and cells with their own `data-label` are left unchanged.
    """
    return SafeString(TABLE.sub(_label_table, content))


def _label_table(table: re.Match[str]) -> str:
    start, head, body = table.groups()
    if "data-stacked" in start:
        return table[0]
    labels = [" ".join(unescape(NOT_A_LABEL.sub("", heading)).split()) for heading in HEADING.findall(head)]
    # Without a column below it, the checkbox that selects all rows needs a visible label.
    select_all = format_html('<label for="action-toggle" class="pgbus-select-all">{}</label>', gettext("Select all"))
    head = SELECT_ALL.sub(lambda checkbox: f"{select_all}{checkbox[0]}", head)
    return f"{start} data-stacked{head}{ROW.sub(lambda row: _label_row(row[0], labels), body)}"


def _label_row(row: str, labels: list[str]) -> str:
    column = 0

    def label_cell(cell: re.Match[str]) -> str:
        nonlocal column
        tag, attributes = cell.groups()
        label = labels[column] if column < len(labels) else ""
        span = COLSPAN.search(attributes)
        column += int(span[1]) if span else 1
        if tag == "th" or span or not label or 'data-label="' in attributes:
            return cell[0]
        return f'<td{attributes} data-label="{escape(label)}">'

    return CELL.sub(label_cell, row)
