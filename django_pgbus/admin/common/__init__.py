"""Base classes and helpers that all admin pages share."""

from django_pgbus.operations.reporting import formatting as formatting
