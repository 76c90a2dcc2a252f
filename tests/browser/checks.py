"""Checks of the page that is open: accessibility, layout and keyboard access."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest

AXE_CORE = pytest.importorskip("axe_playwright_python.base").AXE_SCRIPT
AXE = Path(__file__).with_name("axe.js").read_text()
LAYOUT = Path(__file__).with_name("layout.js").read_text()
SCROLLING_TABLES = """() => [...document.querySelectorAll(".pgbus-scroll, .results")]
  .filter(one => one.scrollWidth > one.clientWidth)
  .map(one => `table ${one.getAttribute("aria-labelledby")} needs ${one.scrollWidth}px of ${one.clientWidth}px`)"""
HIDDEN_SIDEWAYS = """() => [...document.querySelectorAll(
  "#content :is(.button, button, input, select, .pgbus-tools a, .pgbus-error, pre)"
)].filter(one => one.checkVisibility()).filter(one => {
  const box = one.getBoundingClientRect();
  const frame = (one.closest(".pgbus-scroll, .results") ?? document.documentElement).getBoundingClientRect();
  return box.left < frame.left - 1 || box.right > Math.min(frame.right, innerWidth) + 1;
}).map(one => `out of view: ${one.outerHTML.slice(0, 100)}`)"""
NARROW = {"width": 390, "height": 800}
MAX_TABS = 120


def keep(page: Any, name: str) -> None:
    """Save a screenshot if PGBUS_SCREENSHOTS names a folder."""
    if folder := os.environ.get("PGBUS_SCREENSHOTS"):
        Path(folder).mkdir(parents=True, exist_ok=True)
        page.screenshot(path=Path(folder) / f"{name}.png", full_page=True)


def violations(page: Any, *, whole: bool = False) -> list[str]:
    """Return axe's violations of WCAG and of its best practices. `whole` includes what repeats."""
    page.evaluate(AXE_CORE)
    return page.evaluate(AXE, whole)


def layout_faults(page: Any) -> list[str]:
    """Return the blocks that overlap, sit side by side instead of stacking, or have the wrong width."""
    return page.evaluate(LAYOUT)


def scrolling_tables(page: Any) -> list[str]:
    """Return the tables that must be scrolled sideways."""
    return page.evaluate(SCROLLING_TABLES)


def hidden_sideways(page: Any) -> list[str]:
    """Return the controls and errors that cannot be seen whole without scrolling sideways."""
    return page.evaluate(HIDDEN_SIDEWAYS)


def faults(page: Any, complaints: list[str], *, axe: bool = True, whole: bool = False) -> list[str]:
    """Return the page's console errors, layout faults and accessibility violations."""
    found = [*layout_faults(page), *complaints]
    if axe:
        found += violations(page, whole=whole)
    complaints.clear()  # axe adds an inline style, which the Content-Security-Policy reports
    return found


def reach(page: Any, selector: str) -> None:
    """Press Tab until the element has the focus. On a new page, start where the skip link leads."""
    page.wait_for_load_state()
    page.evaluate(
        "() => document.activeElement === document.body && !location.hash"
        " && document.querySelector('#content-start').focus()"
    )
    for _ in range(MAX_TABS):
        page.keyboard.press("Tab")
        if page.evaluate("selector => document.activeElement.matches(selector)", selector):
            assert page.evaluate("() => document.activeElement.matches(':focus-visible')")
            return
    raise AssertionError(f"{selector} is not reached by {MAX_TABS} presses of Tab")


def stop_clock(page: Any) -> None:
    """Stop the page's timers, so that a slow machine cannot fire them early. axe needs them: resume the clock first."""
    page.clock.install(time=0)
    page.clock.pause_at(3600)
