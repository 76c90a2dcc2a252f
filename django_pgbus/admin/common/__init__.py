"""Base classes and helpers that all admin pages share."""
