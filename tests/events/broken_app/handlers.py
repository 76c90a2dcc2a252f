"""A handlers module that exits the process when it is imported."""

raise SystemExit("no handlers today")
