"""
The order in which pgbus locks rows, to avoid deadlocks.

A transaction that locks rows of several tables locks the tables in this order, and the rows of each table by ascending
key. Rows that the transaction inserts are exempt, because only an insert of the same key can wait for them.

`LOCK_ORDER` lists the tables in that order, without their prefix "pgbus_". Each value is a note on who locks the table,
or on why it has its place.
"""

from typing import Final

LOCK_ORDER: Final = {
    "celery_held": "`migrate` takes the messages that data migrations have sent, and then enqueues their jobs.",
    "limit_overrides": "Only a transaction that sets an override locks it. Workers read these rows without locks.",
    "inbox_messages": "An inbox inserts the ids of its messages in ascending order, before it stores what they ask for.",
    "workflow_message_ids": "send() locks the id of its message. An atomic step that sends locks its job afterwards.",
    "schedules": "The scheduler locks a schedule and then enqueues its job. It waits only briefly for the later locks.",
    "schedule_jobs": "The scheduler deletes the rows of finished jobs after it has locked their schedule.",
    "messages": "Only the transaction that locks a job's row may settle the job, so this lock precedes the job's others.",
    "delayed": "A job is in this table or in `messages`, never both, so its row here serves the same purpose.",
    "dead_letters": "A retry locks the dead letter and moves the job back to `messages`.",
    "archive": "Only the retention sweep deletes these rows. A cancelled restart updates the row that it has inserted.",
    "batches": "Reopening a batch locks it so that it cannot finish. Finishing releases its key and waits for no job.",
    "batch_counts": "Only the transaction that has locked a batch changes its count rows, by merging them into the batch.",
    "breakers": "A transaction locks a breaker to count a failure, to choose its probe, or to park the jobs of its key.",
    "rate_limits": "A transaction locks a rate key to take its tokens, or to release the jobs that wait for them.",
    "semaphores": "A transaction must lock a key's semaphore to assign its slots, and so to run or park a job.",
    "semaphore_slots": "Records which job holds which slot.",
    "blocked_executions": "A parked job is chosen for promotion while its semaphore is locked.",
    "uniqueness_keys": "A key is acquired or released for a job whose row is already locked.",
    "processed_events": "An event claim is taken, completed or released for a job whose row is already locked.",
    "workflow_messages": "A job takes a message after it has locked its own row. Sending locks no message.",
    "compensations": "A job withdraws one after it has locked its own row. Enqueueing them skips locked rows.",
    "steps": "A step is stored or purged by a transaction that has already locked its job.",
    "workflow_waits": "A wait is written for a job whose row is already locked. Waking and sweeps skip locked waits.",
    "concurrent_waits": "These rows are deleted with the job's row in `workflow_waits`. The sweep skips locked rows.",
    "celery_ids": "A row is marked after its job is locked, or in a separate transaction. The sweep skips locked rows.",
    "event_counts": "A sweep merges these event counts in separate transactions.",
    "run_counts": "A sweep merges these run counts in separate transactions.",
    "progress": "Workers store the progress of jobs, and a sweep purges it, in separate transactions.",
    "job_logs": "Workers store the logs of jobs, and a sweep purges them, in separate transactions.",
    "subscriptions": "Workers update the event subscriptions in separate transactions, one worker at a time.",
    "unbindings": "These rows are written after the subscriptions of their handler are locked.",
    "streams": "A stream's row is locked while its partitions are created or dropped.",
    "stream_0": "A stream's entries (0 stands for its id). Only retention deletes them, once all groups have handled them.",
    "stream_groups": "Workers declare consumer groups when they start, and operators pause them.",
    "stream_cursors": "Claiming a range or rewinding locks the group's cursor, so ranges are assigned one at a time.",
    "stream_leases": "A transactional call locks its range's lease, after the handler's own writes.",
    "stream_keys": "The keys of a range are locked after the range's lease.",
    "stream_exceptions": "The retry entries of a range are locked after the range's lease.",
    "stream_routed": "The record of entries that were already routed is locked after the group's cursor.",
    "levels": "Lists the queues and priorities that workers scan. Written in a separate transaction after the commit.",
    "queue_states": "Locked when an operator pauses or resumes a queue.",
    "inboxes": "Workers update the state of an inbox in a separate transaction.",
    "schedule_versions": "Workers renew these rows in a separate transaction.",
    "releases": "`migrate` and workers store their release in a separate transaction.",
    "workers": "A heartbeat updates the worker's row after it has renewed the leases in `messages`.",
    "election": "A heartbeat renews the dispatcher's term after it has updated the worker's row.",
}
