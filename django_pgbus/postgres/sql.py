"""SQL statements that do not belong to a particular table."""

from django_pgbus.postgres.statement import Statement

# Set `lock_timeout` for the rest of this transaction. NULL leaves it unchanged.
SET_LOCK_TIMEOUT = Statement(
    sql="""
    SELECT set_config('lock_timeout', coalesce(%(lock_timeout)s::text, current_setting('lock_timeout')), true)
    """
)
