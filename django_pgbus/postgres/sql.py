"""The statements that belong to no table."""

from django_pgbus.postgres.statement import Statement

# How long the rest of this transaction waits for a lock; NULL leaves it as it is.
WAIT_AT_MOST = Statement(
    sql="""
    SELECT set_config('lock_timeout', coalesce(%(patience)s::text, current_setting('lock_timeout')), true)
    """
)
