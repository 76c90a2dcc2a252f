"""
Fail with an explanation if psycopg 3 cannot be imported.

Without libpq, as in a slim container image, Django silently falls back to psycopg2. pgbus imports psycopg while Django
loads the apps, which is before any system check could report that.
"""

from django.core.exceptions import ImproperlyConfigured

try:
    import psycopg  # noqa: F401
except ImportError as error:
    raise ImproperlyConfigured(
        f"(pgbus.E003) pgbus needs psycopg 3, which cannot be imported: {error}\n"
        'HINT: Install it with `pip install "psycopg[binary]"`. It can be installed beside psycopg2, and Django prefers it.'
    ) from None
