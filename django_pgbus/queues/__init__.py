"""
Queues that deliver each job at least once.

A job is stored in one table at a time: `pgbus_messages` (ready, or leased to a worker), `pgbus_delayed`,
`pgbus_archive` (finished) or `pgbus_dead_letters`. A job that waits for a concurrency slot or a uniqueness key is
parked in `pgbus_blocked_executions`. Each move between tables is one transaction, and the job keeps its id, delivery
number, attempt count and error history.

Claiming a job increments its delivery number and gives the worker a lease. The delivery number is a fencing token: a
write has no effect if it names an older delivery, or a job that is no longer leased. An expired lease is never renewed.
Any worker that finds one while polling requeues the job, which is how the jobs of a crashed worker run again.
"""
