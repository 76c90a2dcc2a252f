"""The statements that find the ended jobs whose `on_failure` task must be enqueued."""

from django_pgbus.storage.postgres import Statement

DEAD = Statement(
    sql="""
    SELECT id, task, payload::text, constraints::text, errors::text, 'failed' AS reason
    FROM pgbus_dead_letters
    WHERE id = ANY (%(ids)s::bigint[])
    """
)

# Only the transaction that has archived a job asks for it, so its task is enqueued once. An empty note means that the job
# was cancelled. Dropped duplicates and discarded dead letters have other notes.
DISCARDED = Statement(
    sql="""
    SELECT id, task, payload::text, constraints::text, errors::text,
           CASE WHEN note = 'expired' THEN 'expired' ELSE 'cancelled' END AS reason
    FROM pgbus_archive
    WHERE id = ANY (%(ids)s::bigint[])
      AND outcome = 'discarded'
      AND note IN ('', 'expired')
    """
)
