"""Consume a stream: lease ranges of entries, call the handler, and retry entries that failed."""
