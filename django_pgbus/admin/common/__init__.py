"""Base classes and helpers that all admin pages share."""

from django_pgbus.reporting import formatting as formatting
