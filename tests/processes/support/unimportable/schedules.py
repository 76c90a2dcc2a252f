"""An installed app whose `schedules` module exits when it is imported."""

raise SystemExit(3)
