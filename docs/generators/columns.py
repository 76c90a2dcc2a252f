"""The meanings of the core's columns, for users. The comments in the models explain the other tables."""

# By table. "job" holds the columns that all job tables share.
COLUMNS = {
    "job": {
        "id": "The job's id, which is also the id of its `TaskResult`. It stays the same in every table.",
        "priority": "From -100 to 100. Higher runs first.",
        "task": "The dotted path of the task or handler.",
        "backend": "The alias in `TASKS`.",
        "payload": '`{"args": [...], "kwargs": {...}}` for a task, or `{"payload": ..., "headers": {...}}` for an event. '
        "The models treat it as text, so JSON lookups such as `payload__args` do not work, and it has no index. To find "
        "jobs, [ask about their key](../guides/recipes.md#show-what-is-running-or-pending).",
        "delivery": "A fencing token that increases whenever the job is claimed or taken from a worker.",
        "attempts": "The number of counted runs. A claim adds one, and a snooze or a graceful requeue takes it back.",
        "errors": "Up to ten recent errors, always including that of the last counted attempt.",
        "constraints": "The job's uniqueness, concurrency and idempotency constraints, if any.",
        "batch_id": "The batch that the job belongs to, if any.",
        "event_id": "The event that this job delivers to a handler. NULL for a task.",
        "topic": "The event's topic, or `STREAM/GROUP` for a routed stream entry. NULL for a task.",
    },
    "pgbus_blocked_executions": {
        "due_at": "When a delayed job becomes eligible to run.",
        "suspect": "The job's worker process crashed, so the job is rerun in isolation.",
    },
    "pgbus_processed_events": {
        "message_id": "The job that holds or completed the idempotency claim.",
        "delivery": "That job's delivery number.",
        "claimed_at": "When the claim was created or taken over.",
        "processed_at": "The last heartbeat of the claim's worker.",
        "leased_until": "When the claim expires. NULL once it is completed.",
        "completed_at": "When the handler succeeded.",
        "topic": "The event's topic. NULL while the claim is pending, or if it was stored without one.",
        "tenant_id": "With django-tenants, the primary key of the event's tenant.",
    },
    "pgbus_semaphores": {
        "name": "The original key, if `key` is a hash.",
        "capacity": "The declared concurrency limit. An override takes precedence.",
    },
    "pgbus_uniqueness_keys": {
        "name": "The original key, if `key` is a hash.",
        "message_id": "The job that holds the key, or the batch if the strategy is `until_finished`.",
    },
}
