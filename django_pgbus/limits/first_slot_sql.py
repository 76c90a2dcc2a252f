"""The statement that gives a slot to a job that was claimed without one. `first_slot.py` runs it."""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import same_claim

# Gives a claimed job a slot whose lease has started, and stores the job's new `constraints`. There is no row, and the job is
# unchanged, if it has lost its lease, a row is locked, or the key has no slot to offer. `slots` is the key's limit.
#
#   leased  locks the job. `num_nonnulls(x) = 1` means `x IS NOT NULL`, for which the planner might scan all leased jobs.
#   offer   finds a free slot number, and locks the key's semaphore
#   slot    inserts the slot, unless another transaction has just taken that number
#
# An insert cannot skip a locked row, so `lock_timeout` limits its wait. With NULL, the session's timeout stays in effect.
_TAKE = f"""
    WITH leased AS MATERIALIZED (
        SELECT message.id,
               set_config('lock_timeout', coalesce(%(lock_timeout)s::text, current_setting('lock_timeout')), true)
        FROM pgbus_messages AS message, (VALUES (%(delivery)s::int, %(claimed_at)s::float8)) AS held (delivery, claimed_at)
        WHERE message.id = %(id)s::bigint
          AND {same_claim("held")}
          AND num_nonnulls(message.leased_until) = 1
        FOR UPDATE OF message SKIP LOCKED
    ), offer AS MATERIALIZED (
        SELECT id, ({{offer_slot}}(
            NULL, %(queue)s::text, %(key)s::text, %(name)s::text, %(to)s::int, %(highest)s::int{{share}}
        )) AS found
        FROM leased
    ), slot AS (
        INSERT INTO pgbus_semaphore_slots (message_id, key, ordinal, duration, leased_until)
        SELECT id, %(key)s::text, (found).free_slot, %(duration)s::float8,
               statement_timestamp() + make_interval(secs => greatest(%(duration)s::float8, %(min_lease)s::float8))
        FROM offer
        WHERE (found).free_slot IS NOT NULL
        ON CONFLICT DO NOTHING
        RETURNING message_id
    )
    UPDATE pgbus_messages
    SET constraints = %(constraints)s::json
    FROM slot
    WHERE id = ANY (ARRAY[slot.message_id])
    RETURNING (SELECT (found).slots FROM offer) AS slots
    """

TAKE = Statement(sql=_TAKE.format(offer_slot="pgbus_offer_slot", share=""), locks=("messages", "semaphores"))

TAKE_IN_SHARE = Statement(
    sql=_TAKE.format(offer_slot="pgbus_offer_share_slot", share=", %(share)s::text, %(each)s::int"),
    locks=("messages", "semaphores"),
)
