"""The Errors page: failed jobs grouped by cause, with actions on a whole group."""
