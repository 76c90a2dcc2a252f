"""A module that tries to exit the process when it is imported."""

raise SystemExit(3)
