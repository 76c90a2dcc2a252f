"""The stored path of one internal task. Batches are in `django_pgbus.batches`."""
