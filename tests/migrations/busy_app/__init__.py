"""A project whose jobs, event handlers and stream handlers record each call."""
