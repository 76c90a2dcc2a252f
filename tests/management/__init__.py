"""Tests of `manage.py pgbus`."""
