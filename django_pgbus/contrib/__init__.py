"""
Optional apps that connect pgbus to other libraries.

Unlike the other features, these work only if they are in `INSTALLED_APPS`. `celery/` runs Celery tasks.
"""
