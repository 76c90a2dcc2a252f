"""
Compute the SVG geometry of the charts on Insights, and of the sparklines on the overview.

A chart is drawn in a box of `WIDTH` by `HEIGHT` units, whose y runs downward from the top. The style sheet sets its colours
and its size on screen.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django_pgbus.admin.common import formatting
from django_pgbus.operations.reporting.formatting import precise_age

WIDTH: Final = 1000
HEIGHT: Final = 100
VIEW_BOX: Final = f"0 0 {WIDTH} {HEIGHT}"
GAP_SHARE_OF_COLUMN: Final = 0.12
TIME_LABEL_COUNT: Final = 5
AXIS_STEPS: Final = (1, 1.5, 2, 2.5, 3, 4, 5, 6, 8, 10)
AXIS_ENDS_SECONDS: Final = (0.01, 0.05, 0.1, 0.5, 1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 86_400)
FLOAT_TOLERANCE: Final = 0.999999  # A value that exceeds a step only by a rounding error still fits it.

TimeFormatter = Callable[[datetime], str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Series:
    """One value for each timestamp of a chart. `kind` selects the colour."""

    kind: str
    label: Any
    values: Sequence[float | None]


def sparkline(values: Sequence[float]) -> dict[str, str]:
    """Return the SVG paths of a line and the area below it, or an empty dict for fewer than two values."""
    if len(values) < 2:
        return {}
    axis_max = max(values) or 1
    step = WIDTH / (len(values) - 1)
    points = []
    for index, value in enumerate(values):
        x = _coordinate(index * step)
        y = _coordinate(HEIGHT - value / axis_max * HEIGHT)
        points.append(f"{x} {y}")
    line = "M" + " L".join(points)
    return {"line": line, "area": f"{line} L{WIDTH} {HEIGHT} L0 {HEIGHT}Z", "box": VIEW_BOX}


def stacked(times: Sequence[datetime], all_series: Sequence[Series], format_time: TimeFormatter) -> dict[str, Any]:
    """Return a chart with one bar per timestamp, in which each series lies on top of the previous one."""
    columns = zip(*(series.values for series in all_series), strict=True)
    totals = [sum(value or 0 for value in column) for column in columns]
    axis_max = _rounded_up(max(totals, default=0))
    column_width = _column_width(times)
    bar_width = _coordinate(column_width * (1 - GAP_SHARE_OF_COLUMN))

    stack_heights = [0.0] * len(times)
    paths = []
    for series in all_series:
        path = ""
        for index, value in enumerate(series.values):
            if not value:
                continue
            height = value / axis_max * HEIGHT
            stack_heights[index] += height
            x = _coordinate(index * column_width + column_width * GAP_SHARE_OF_COLUMN / 2)
            y = _coordinate(HEIGHT - stack_heights[index])
            path += f"M{x} {y}h{bar_width}v{_coordinate(height)}h-{bar_width}z"
        paths.append(path)
    return _chart(times, all_series, paths, axis_max=axis_max, format_time=format_time, format_value=formatting.decimal)


def lines(times: Sequence[datetime], all_series: Sequence[Series], format_time: TimeFormatter) -> dict[str, Any]:
    """Return a line chart of durations in seconds. A value of None leaves a gap in the line."""
    durations = [value for series in all_series for value in series.values if value is not None]
    axis_max = _rounded_up_duration(max(durations, default=0.0))
    paths = [_line_path(series.values, axis_max, _column_width(times)) for series in all_series]
    return _chart(times, all_series, paths, axis_max=axis_max, format_time=format_time, format_value=precise_age)


def _line_path(values: Sequence[float | None], axis_max: float, column_width: float) -> str:
    """
    Return the SVG path of a line, which has a gap for each None.

    Each value is a horizontal step as wide as its column. As a mere point, a value between two gaps would be invisible.
    """
    path = ""
    follows_gap = True
    for index, value in enumerate(values):
        if value is not None:
            command = "M" if follows_gap else "L"
            x = _coordinate(index * column_width)
            y = _coordinate(HEIGHT - value / axis_max * HEIGHT)
            path += f"{command}{x} {y}h{_coordinate(column_width)}"
        follows_gap = value is None
    return path


def _chart(
    times: Sequence[datetime],
    all_series: Sequence[Series],
    paths: Sequence[str],
    *,
    axis_max: float,
    format_time: TimeFormatter,
    format_value: Callable[[float], str],
) -> dict[str, Any]:
    """Return a chart's template context."""
    column_width = _column_width(times)
    table_rows = []  # The templates also show the values as a table, below the chart.
    tooltips = []
    for index, at in enumerate(times):
        time = formatting.timestamp(at)
        values = [series.values[index] for series in all_series]
        cells = [formatting.EMPTY_VALUE if value is None else format_value(value) for value in values]
        table_rows.append({"at": time, "cells": cells})
        labelled_cells = [f"{series.label} {cell}" for series, cell in zip(all_series, cells, strict=True)]
        tooltips.append({"x": _coordinate(index * column_width), "text": " · ".join([time, *labelled_cells])})

    return {
        "box": VIEW_BOX,
        "legend": [{"kind": series.kind, "label": series.label} for series in all_series],
        "shapes": [{"kind": series.kind, "path": path} for series, path in zip(all_series, paths, strict=True)],
        "scale": [format_value(axis_max), format_value(axis_max / 2), "0"],
        "times": _time_labels(times, format_time),
        # Each tooltip belongs to an invisible rectangle over one column. "wide" is the width of those rectangles.
        "hints": tooltips,
        "wide": _coordinate(column_width),
        "rows": table_rows,
        "empty": not any(value for series in all_series for value in series.values),
    }


def _time_labels(times: Sequence[datetime], format_time: TimeFormatter) -> list[str]:
    """Return evenly spaced labels for the time axis, from the first timestamp to the last."""
    if not times:
        return []
    last_index = len(times) - 1
    indexes = [round(label * last_index / (TIME_LABEL_COUNT - 1)) for label in range(TIME_LABEL_COUNT)]
    return [format_time(times[index]) for index in indexes]


def _column_width(times: Sequence[datetime]) -> float:
    return WIDTH / max(1, len(times))


def _rounded_up_duration(seconds: float) -> float:
    for step in AXIS_ENDS_SECONDS:
        if step >= seconds:
            return step
    return _rounded_up(seconds)


def _rounded_up(value: float) -> float:
    """Round `value` up to one of `AXIS_STEPS` times a power of ten."""
    if value <= 0:
        return 1
    power = 10.0 ** math.floor(math.log10(value))
    return next(step * power for step in AXIS_STEPS if step * power >= value * FLOAT_TOLERANCE)


def _coordinate(value: float) -> str:
    """Format an SVG coordinate, independently of the active locale."""
    return f"{value:.2f}".rstrip("0").rstrip(".")
