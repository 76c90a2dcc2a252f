"""Helpers of `payload.py`: convert values to plain JSON, and restore their types."""
