"""The documented import path of `keys.discard_lock()`. The feature is in `django_pgbus.limits.uniqueness`."""
