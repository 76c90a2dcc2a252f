"""The `Batch` API. The tables and counters behind it are in `django_pgbus.batches`."""
