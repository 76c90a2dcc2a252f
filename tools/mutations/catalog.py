"""The mutations. Keep the list short: one or two for each guarantee in docs/guarantees.md."""

from tools.mutations.mutation import Mutation

MUTATIONS = (
    # Settlement and leases
    Mutation(
        "success-ignores-delivery",
        after="AS outcome (id, delivery, claimed_at, result, ran_for, ended_ago) WHERE message.id = ANY (ARRAY[outcome.id])",
        old="AND (message.delivery, message.claimed_at) = (outcome.delivery, to_timestamp(outcome.claimed_at / 1e6))",
        new="",
        tests=("tests/races/test_fencing.py",),
    ),
    Mutation(
        "retry-ignores-delivery",
        after="delay, reason, error, ran_for, ended_ago) WHERE message.id = ANY (ARRAY[outcome.id])",
        old="AND (message.delivery, message.claimed_at) = (outcome.delivery, to_timestamp(outcome.claimed_at / 1e6))",
        new="",
        tests=("tests/races/test_fencing.py",),
    ),
    Mutation(
        "claim-takes-leased-jobs",
        old="AND candidate.leased_until IS NULL",
        new="-- AND candidate.leased_until IS NULL",  # Commented out, because a test patches this text.
        tests=("tests/races/test_two_workers.py",),
    ),
    Mutation(
        "heartbeat-renews-expired-lease",
        after="to_timestamp(held.claimed_at / 1e6)) AND (",
        old="message.leased_until > statement_timestamp()",
        new="true",
        tests=("tests/races/test_expired_leases.py",),
    ),
    Mutation(
        "expired-lease-never-found",
        old="OR scanned.expired",
        new="",
        tests=("tests/races/test_expired_leases.py",),
    ),
    Mutation(
        "requeue-costs-an-attempt",
        old="- CASE WHEN mine.counted THEN 0 ELSE 1 END",
        new="- 0",
        tests=("tests/races/test_delivery_numbers.py",),
    ),
    Mutation(
        "lost-commit-reply-not-checked",
        old="if by_id[row.id].delivery == row.delivery",
        new="if False",
        tests=("tests/races/test_lost_replies.py",),
    ),
    # Transactions
    Mutation(
        "late-commit-never-found",
        old="below[Level(queue, priority, suspect)].append((position, id, int(number)))",
        new="pass",
        tests=("tests/races/test_late_commits.py",),
    ),
    Mutation(
        "base-ignores-open-transactions",
        old="self._checkpoints[0][1] <= xmin",
        new="self._checkpoints",
        tests=("tests/races/test_low_water_mark.py",),
    ),
    Mutation(
        "superseded-transactional-job-commits",
        old="bool(end.complete([success], success.ended))",
        new="end.complete([success], success.ended) is not None",
        tests=("tests/races/test_transactional.py",),
    ),
    # Concurrency limits and unique keys
    Mutation(
        "limit-off-by-one",
        # Promotion compares with the limit in three places that mask each other, so change the limit they all read.
        old="to=declared.to",
        new="to=declared.to + 1",
        tests=("tests/limits/test_concurrency.py",),
    ),
    Mutation(
        "promotion-without-lock",
        after="WHERE semaphore.key = ANY (%(keys)s::text[]) ORDER BY semaphore.key",
        old="FOR UPDATE SKIP LOCKED",
        new="",
        tests=("tests/races/test_promotion.py",),
    ),
    Mutation(
        "freed-slot-promotes-no-job",
        old="let_in(self.semaphores, self.keys)",
        new="pass",
        tests=("tests/races/test_parking.py",),
    ),
    Mutation(
        "unique-key-never-released",
        old="(held.strategy = 'while_executing' OR held.message_id = ANY (%(ids)s::bigint[]))",
        new="held.strategy = 'while_executing'",
        tests=("tests/limits/test_uniqueness.py",),
    ),
    Mutation(
        "duplicate-key-accepted",
        old="OR taken.message_id IS NOT NULL",
        new="OR true",
        tests=("tests/limits/test_uniqueness.py",),
    ),
    # Batches and events
    Mutation(
        "batch-finishes-early",
        old="if counts.fold(id).outstanding:",
        new="if False:",
        tests=("tests/races/test_batches.py",),
    ),
    Mutation(
        "event-skipped-for-its-own-claim",
        old="claim.message != delivery.id and claim.has_message",
        new="claim.has_message",
        tests=("tests/races/test_event_claims.py",),
    ),
    # Streams
    Mutation(
        "cursor-passes-open-transaction",
        old="WHEN seen.entries = seen.last - proof.claimed THEN seen.last",
        new="WHEN true THEN seen.last",
        tests=("tests/races/test_stream_visibility.py",),
    ),
    Mutation(
        "gap-passed-without-proof",
        old="cursor.claimed, %(settled)s::bigint AS settled",
        new="cursor.claimed, %(head)s::bigint + 0 * %(settled)s::bigint AS settled",
        tests=("tests/races/test_stream_gaps.py",),
    ),
    Mutation(
        "committed-passes-open-range",
        old="(SELECT min(lease.low) FROM pgbus_stream_leases AS lease WHERE lease.group_id = cursors.group_id),",
        new="",
        tests=("tests/races/test_ranges.py",),
    ),
    # Schedules
    Mutation(
        "due-schedule-not-locked",
        after="ORDER BY schedule.due_at LIMIT %(limit)s::int",
        old="FOR UPDATE SKIP LOCKED",
        new="",
        tests=("tests/races/test_schedules.py",),
    ),
    # Job control
    Mutation(
        "cancel-not-remembered",
        old="job.cancel_seen = True return True",
        new="return True",
        tests=("tests/jobs/test_cancel.py",),
    ),
    Mutation(
        "expired-job-runs",
        old="expiry.expires_within(call, 0.0)",
        new="False",
        tests=("tests/tasks/test_job_options.py",),
    ),
    Mutation(
        "rate-token-not-used-up",
        old="state.next_at = rate.advance(state.next_at, now)",
        new="pass",
        tests=("tests/limits/test_rates.py",),
    ),
    Mutation(
        "debounce-keeps-first-arguments",
        old="excluded.payload::text,",
        new="waiting.payload::text,",
        tests=("tests/limits/test_debounce.py",),
    ),
    # Admin
    Mutation(
        "admin-action-without-permission",
        old="self.has_view_permission(request) and user.has_perm(action.permission)",
        new="self.has_view_permission(request)",
        tests=("tests/admin/test_permissions.py",),
    ),
    Mutation(
        "admin-action-not-logged",
        old="LogEntry.objects.log_actions(request.user.pk, logged, CHANGE, done.log)",
        new="pass",
        tests=("tests/admin/test_redrive_and_discard.py",),
    ),
)
