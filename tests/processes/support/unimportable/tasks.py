"""An installed app whose `tasks` module cannot be imported."""

raise RuntimeError("The broker is not configured.")
