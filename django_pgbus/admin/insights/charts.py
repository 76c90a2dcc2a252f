"""
Compute the SVG geometry of the charts.

A chart is drawn in a box of `WIDTH` by `HEIGHT` units. The style sheet sets its colours and on-screen size. Each chart
also carries its values as table rows, which the templates show below it.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django_pgbus.admin.common import formatting

WIDTH: Final = 1000
HEIGHT: Final = 100
GAP: Final = 0.12  # space between bars, as a fraction of a bar's width
LABEL_COUNT: Final = 5  # The number of labels on the time axis.
AXIS_STEPS: Final = (1, 1.5, 2, 2.5, 3, 4, 5, 6, 8, 10)  # The y-axis ends at one of these, times a power of ten.
# Round durations, in seconds, at which the y-axis of a duration chart can end.
TIME_STEPS_SECONDS: Final = (0.01, 0.05, 0.1, 0.5, 1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 86_400)

Tick = Callable[[datetime], str]  # formats a label on the time axis


@dataclass(frozen=True, slots=True, kw_only=True)
class Series:
    """One data series. `kind` selects its colour and `label` names it in the legend."""

    kind: str
    label: Any
    values: Sequence[float | None]


def sparkline(values: Sequence[float]) -> dict[str, str]:
    """Return the SVG paths of a line and the area below it, or an empty dict for fewer than two values."""
    if len(values) < 2:
        return {}
    top = max(values) or 1
    step = WIDTH / (len(values) - 1)
    points = [
        f"{_coordinate(index * step)} {_coordinate(HEIGHT - value / top * HEIGHT)}"
        for index, value in enumerate(values)
    ]
    line = "M" + " L".join(points)
    return {"line": line, "area": f"{line} L{WIDTH} {HEIGHT} L0 {HEIGHT}Z", "box": f"0 0 {WIDTH} {HEIGHT}"}


def stacked(times: Sequence[datetime], series: Sequence[Series], tick: Tick) -> dict[str, Any]:
    """Return a stacked bar chart with one bar per timestamp."""
    sums = [sum(value or 0 for value in at) for at in zip(*(one.values for one in series), strict=True)]
    top = _rounded_up(max(sums, default=0), AXIS_STEPS)
    bar_width = WIDTH / max(1, len(times))
    below = [0.0] * len(times)
    shapes = []
    for one in series:
        bars = []
        for index, value in enumerate(one.values):
            if value:
                high = value / top * HEIGHT
                below[index] += high
                left, upper = _coordinate(index * bar_width + bar_width * GAP / 2), _coordinate(HEIGHT - below[index])
                width = _coordinate(bar_width * (1 - GAP))
                bars.append(f"M{left} {upper}h{width}v{_coordinate(high)}h-{width}z")
        shapes.append({"kind": one.kind, "path": "".join(bars)})
    return _chart(
        times, series, shapes, tick, [formatting.decimal(top), formatting.decimal(top / 2), "0"], formatting.decimal
    )


def lines(times: Sequence[datetime], series: Sequence[Series], tick: Tick) -> dict[str, Any]:
    """Return a line chart of durations in seconds. A value of None leaves a gap in the line."""
    largest = max((value for one in series for value in one.values if value is not None), default=0.0)
    top = next((limit for limit in TIME_STEPS_SECONDS if limit >= largest), 0) or _rounded_up(largest, AXIS_STEPS)
    bar_width = WIDTH / max(1, len(times))
    shapes = []
    for one in series:
        path, drawing = "", False
        for index, value in enumerate(one.values):
            if value is not None:
                high = _coordinate(HEIGHT - value / top * HEIGHT)
                # Draw a horizontal step, so that an isolated value is visible too.
                path += f"{'L' if drawing else 'M'}{_coordinate(index * bar_width)} {high}h{_coordinate(bar_width)}"
            drawing = value is not None
        shapes.append({"kind": one.kind, "path": path})
    return _chart(times, series, shapes, tick, [formatting.age(top), formatting.age(top / 2), "0"], formatting.age)


def _chart(
    times: Sequence[datetime],
    series: Sequence[Series],
    shapes: Sequence[dict[str, str]],
    tick: Tick,
    scale: Sequence[str],
    format_value: Callable[[float], str],
) -> dict[str, Any]:
    """Return a chart's template context: `shapes` plus the legend, axis labels, tooltips and table of values."""
    cells = [
        [formatting.EMPTY_VALUE if value is None else format_value(value) for value in one.values] for one in series
    ]
    rows = [
        {"at": formatting.clock(at), "cells": list(row_cells)}
        for at, row_cells in zip(times, zip(*cells, strict=True), strict=True)
    ]
    bar_width = WIDTH / max(1, len(times))
    hints = [
        {
            "x": _coordinate(index * bar_width),
            "text": " · ".join([formatting.clock(at), *map(_tooltip_text, series, row_cells)]),
        }
        for index, (at, row_cells) in enumerate(zip(times, zip(*cells, strict=True), strict=True))
    ]
    return {
        "box": f"0 0 {WIDTH} {HEIGHT}",
        "legend": [{"kind": one.kind, "label": one.label} for one in series],
        "shapes": shapes,
        "scale": scale,
        "times": [tick(times[round(index * (len(times) - 1) / (LABEL_COUNT - 1))]) for index in range(LABEL_COUNT)]
        if times
        else [],
        "hints": hints,
        "wide": _coordinate(bar_width),
        "rows": rows,
        "empty": not any(value for one in series for value in one.values),
    }


def _tooltip_text(one: Series, cell: str) -> str:
    return f"{one.label} {cell}"


def _rounded_up(value: float, steps: Sequence[float]) -> float:
    """Round `value` up to one of `steps` times a power of ten."""
    if value <= 0:
        return 1
    power = 10.0 ** math.floor(math.log10(value))
    return next(step * power for step in steps if step * power >= value * 0.999999)


def _coordinate(value: float) -> str:
    """Format an SVG coordinate, independently of the active locale."""
    return f"{value:.2f}".rstrip("0").rstrip(".")
