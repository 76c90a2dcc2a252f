"""
The statements that store the outcome of a claimed job by moving the job out of the messages table.

Most take many outcomes at once, as parallel arrays. `unnest()` turns these into `outcome`, which has a row for each run.
Its `ran_for` is the run's duration and `ended_ago` the time since its end. Both are in seconds, so that the stored times
come from the database's clock. The arrays are sorted by id and each row is found through the primary key, so rows are
locked in ascending order.

A worker that has lost a job cannot store an outcome: the job must still be leased, with the delivery number and claim time
of the worker's own claim (`same_claim()`). Any other job is left as it is, and is missing from the result.

`= ANY (ARRAY[id])` means `= id`, but makes the planner use the primary key.
"""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import ATTEMPTS, JOB, errors_with, job, same_claim

# The job's attempt count after this run. The claim has already counted an attempt. It is subtracted again if the job has
# snoozed, or must wait because another run, which may still be going on, holds its event claim ('owned').
_ATTEMPTS_UNLESS_SNOOZED = f"{ATTEMPTS} - CASE WHEN outcome.reason IN ('snoozed', 'owned') THEN 1 ELSE 0 END"

# The run's error, with the times at which the run started and failed.
_OUTCOME_ERROR = """
    outcome.error::jsonb || jsonb_build_object(
        'started_at', statement_timestamp() - make_interval(secs => outcome.ended_ago + outcome.ran_for),
        'failed_at', statement_timestamp() - make_interval(secs => outcome.ended_ago))
"""

_ERRORS_WITH_OUTCOME = f"CASE WHEN outcome.error IS NULL THEN message.errors ELSE {errors_with(_OUTCOME_ERROR)} END"


def delete_succeeded(further_condition: str = "") -> str:
    """
    Return SQL that deletes the jobs that are still leased under this worker's claims, and returns them with their outcomes.

    This is the first half of SUCCEED, which is built from two so that `concurrency.sql.HAND_OVER` can reuse them.
    """
    return f"""
    DELETE FROM pgbus_messages AS message
    USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(results)s::text[],
                 %(ran_for)s::float8[], %(ended_ago)s::float8[])
          AS outcome (id, delivery, claimed_at, result, ran_for, ended_ago)
    WHERE message.id = ANY (ARRAY[outcome.id])
      AND {same_claim("outcome")}
      AND message.leased_until IS NOT NULL{further_condition}
    RETURNING {job("message")},
              message.worker, message.discard_requested, outcome.result, outcome.ran_for, outcome.ended_ago
"""


# The second half of SUCCEED archives the jobs that the first half has deleted, which must be the CTE `done`.
#
# The first line of `result` is the job's return value as JSON. An optional second line, after chr(10), lists the types that
# JSON lacks (see payload.RESULT_SEPARATOR). A job that has succeeded despite a cancel request counts as a success, and its
# note says so.
ARCHIVE_SUCCEEDED = f"""
    INSERT INTO pgbus_archive ({JOB}, outcome, result, result_types, note, worker, started_at, finished_at)
    SELECT {JOB}, 'succeeded', split_part(result, chr(10), 1)::json, nullif(split_part(result, chr(10), 2), '')::json,
           CASE WHEN discard_requested THEN 'The discard came too late.' ELSE '' END,
           worker,
           statement_timestamp() - make_interval(secs => ended_ago + ran_for),
           statement_timestamp() - make_interval(secs => ended_ago)
    FROM done
"""

# Moves jobs that have succeeded to the archive. `batch_id` tells the caller which batch must count each job.
SUCCEED = Statement(
    sql=f"WITH done AS ({delete_succeeded()}) {ARCHIVE_SUCCEEDED} RETURNING id, batch_id",
    locks=("messages",),
)

# Archives one job that has just succeeded, like SUCCEED. It returns false if the worker has lost the job. On a connection
# without prepared statements, PostgreSQL would plan SUCCEED for every job. This calls a database function instead, whose
# plan is cached. A change to SUCCEED or to the job's columns needs a migration that replaces the function.
SUCCEED_ONE = Statement(
    sql="""
    SELECT pgbus_archive_success(
        %(id)s::bigint, %(delivery)s::int, %(claimed_at)s::float8, %(result)s::text, %(ran_for)s::float8
    )
    """,
    locks=("messages",),
)

# The text by which the caller recognizes the error that SUCCEED_AND_COMMIT raises on purpose.
LEASE_LOST = "pgbus rolls back a job that has lost its lease"

# Archives a job that has succeeded (SUCCEED_ONE) and commits the job's own transaction, in one round trip. If the job was
# not archived, the worker has lost it, and its writes must not commit. The statement then casts the text LEASE_LOST to an
# integer. That fails on purpose, so that PostgreSQL skips the COMMIT.
SUCCEED_AND_COMMIT = Statement(
    sql=f"SELECT (CASE WHEN ({SUCCEED_ONE.sql}) THEN '1' ELSE '{LEASE_LOST}' END)::int; COMMIT",
    locks=("messages",),
)

# Delays failed or snoozed jobs until their next run. A job with a cancel request is archived as discarded instead.
#
#   deleted     removes the jobs that this worker still holds, and computes their new attempt counts and error histories
#   later       delays those without a cancel request by `delay` seconds
#   discarded   archives the others. A `ran_for` of 0 means that the job never started, so it gets no start time.
#
# The result lists the jobs of both kinds, and `discard_requested` is true for the archived ones.
RESCHEDULE = Statement(
    sql=f"""
    WITH deleted AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(delays)s::float8[],
                     %(reasons)s::text[], %(errors)s::text[], %(ran_for)s::float8[], %(ended_ago)s::float8[])
              AS outcome (id, delivery, claimed_at, delay, reason, error, ran_for, ended_ago)
        WHERE message.id = ANY (ARRAY[outcome.id])
          AND {same_claim("outcome")}
          AND message.leased_until IS NOT NULL
        RETURNING {job("message", attempts=_ATTEMPTS_UNLESS_SNOOZED, errors=_ERRORS_WITH_OUTCOME)},
                  message.worker, message.discard_requested,
                  outcome.delay, outcome.reason, outcome.ran_for, outcome.ended_ago
    ), later AS (
        INSERT INTO pgbus_delayed ({JOB}, due_at, reason)
        SELECT {JOB}, statement_timestamp() + make_interval(secs => delay), reason
        FROM deleted
        WHERE NOT discard_requested
    ), discarded AS (
        INSERT INTO pgbus_archive ({JOB}, outcome, note, worker, started_at)
        SELECT {JOB}, 'discarded', '', worker,
               CASE WHEN ran_for > 0 THEN statement_timestamp() - make_interval(secs => ended_ago + ran_for) END
        FROM deleted
        WHERE discard_requested
    )
    SELECT id, discard_requested, batch_id
    FROM deleted
    """,
    locks=("messages",),
    again=("messages",),
)

# Changes a job that RESCHEDULE has delayed in this transaction, for a retry with other arguments, queue or priority.
REPLACE_DELAYED = Statement(
    sql="""
    UPDATE pgbus_delayed
    SET payload = %(payload)s::json,
        queue = %(queue)s::text,
        priority = %(priority)s::smallint
    WHERE id = %(id)s::bigint
    """,
    locks=("delayed",),
)

# Dead-letters jobs. In three cases, a job is archived as discarded instead:
#
# - It was cancelled.
# - It has expired.
# - It has raised an exception that its task expects ('expected failure').
#
# `not_run` is 1 if the job did not start, and is subtracted from the attempts because the claim has counted one. The run's
# error is appended to the job's history. The result lists all moved jobs, and `batch_id` says which batch must count each.
#
#   deleted     removes the jobs that this worker still holds. `is_discarded` marks the three cases above.
#               `ended_by_expiry` is false for a job that was also cancelled, which counts as cancelled.
#   dead        inserts the dead letters
#   discarded   archives the others. The note is 'expired' or 'expected failure', and empty for a cancellation. A job that
#               expired before it started gets no start time.
DEAD_LETTER = Statement(
    sql=f"""
    WITH deleted AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(claimed_at)s::float8[], %(reasons)s::text[],
                     %(not_run)s::int[], %(errors)s::text[], %(ran_for)s::float8[], %(ended_ago)s::float8[])
              AS outcome (id, delivery, claimed_at, reason, not_run, error, ran_for, ended_ago)
        WHERE message.id = ANY (ARRAY[outcome.id])
          AND {same_claim("outcome")}
          AND message.leased_until IS NOT NULL
        RETURNING {job("message", attempts=f"{ATTEMPTS} - outcome.not_run", errors=_ERRORS_WITH_OUTCOME)},
                  message.worker,
                  message.discard_requested OR outcome.reason IN ('expired', 'expected failure') AS is_discarded,
                  outcome.reason = 'expired' AND NOT message.discard_requested AS ended_by_expiry,
                  outcome.not_run <> 0 AS never_started,
                  outcome.reason, outcome.ran_for, outcome.ended_ago
    ), dead AS (
        INSERT INTO pgbus_dead_letters ({JOB}, reason, worker, started_at)
        SELECT {JOB}, reason, worker, statement_timestamp() - make_interval(secs => ended_ago + ran_for)
        FROM deleted
        WHERE NOT is_discarded
    ), discarded AS (
        INSERT INTO pgbus_archive ({JOB}, outcome, note, worker, started_at)
        SELECT {JOB}, 'discarded', CASE WHEN ended_by_expiry OR reason = 'expected failure' THEN reason ELSE '' END, worker,
               CASE WHEN ended_by_expiry AND never_started THEN NULL
                    ELSE statement_timestamp() - make_interval(secs => ended_ago + ran_for) END
        FROM deleted
        WHERE is_discarded
    )
    SELECT id, is_discarded, batch_id
    FROM deleted
    """,
    locks=("messages",),
)

# Archives claimed jobs without running them, because another job has handled the same event or is handling it. No
# attempt is counted, so the one that the claim has added is subtracted. A job with a cancel request is archived as
# discarded instead of skipped.
#
# The claim time is not compared here, because the caller has already locked the rows and checked that it holds the jobs.
SKIP = Statement(
    sql=f"""
    WITH deleted AS (
        DELETE FROM pgbus_messages AS message
        USING unnest(%(ids)s::bigint[], %(deliveries)s::int[], %(notes)s::text[]) AS skipped (id, delivery, note)
        WHERE message.id = ANY (ARRAY[skipped.id])
          AND message.delivery = skipped.delivery
          AND message.leased_until IS NOT NULL
        RETURNING {job("message", attempts="message.attempts - 1")},
                  message.worker, message.discard_requested, skipped.note
    )
    INSERT INTO pgbus_archive ({JOB}, outcome, note, worker)
    SELECT {JOB},
           CASE WHEN discard_requested THEN 'discarded' ELSE 'skipped' END, note, worker
    FROM deleted
    RETURNING id
    """,
    locks=("messages",),
    again=("messages",),
)

# Lets a worker that lost the reply to its COMMIT find out whether its outcomes were stored. An outcome was stored if this
# returns the delivery number of the worker's own claim. For example, if the worker ran delivery 3:
#
# - The job has moved to another table, or was rescheduled and is ready again: the result is 3.
# - It was rescheduled and then claimed as delivery 4: the result is 3, because 1 is subtracted for a leased job.
# - Nothing was stored, and it is still leased as delivery 3: the result is 2.
# - It was requeued without an outcome: the result is at least 4, or there is no row because the job is now a suspect.
#
# The caller also compares `enqueued_at` (in microseconds since 1970), since a different job can get the same id after a
# failover.
# Writing `NOT suspect` for `suspect IS NOT TRUE` could make the planner choose the index `pgbus_messages_line`.
SETTLED = Statement(
    sql="""
    SELECT id, delivery, (extract(epoch FROM enqueued_at) * 1000000)::bigint AS enqueued_at
    FROM (
        SELECT id, delivery, enqueued_at FROM pgbus_archive WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery, enqueued_at FROM pgbus_delayed WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery, enqueued_at FROM pgbus_dead_letters WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery, enqueued_at FROM pgbus_blocked_executions WHERE id = ANY (%(ids)s::bigint[])
        UNION ALL
        SELECT id, delivery - CASE WHEN leased_until IS NULL THEN 0 ELSE 1 END, enqueued_at
        FROM pgbus_messages
        WHERE id = ANY (%(ids)s::bigint[])
          AND suspect IS NOT TRUE
    ) AS stored
    """
)
