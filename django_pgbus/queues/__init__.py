"""
Queues that deliver each job at least once.

A job is stored in one table at a time: `pgbus_messages` (ready, or leased to a worker), `pgbus_delayed`,
`pgbus_archive` (finished) or `pgbus_dead_letters`. A job that waits for a concurrency slot or a uniqueness key is
parked in `pgbus_blocked_executions`. Each move between tables is one transaction, and the job keeps its id, delivery
number, attempt count and error history.

Claiming a job increments its delivery number and gives the worker a lease. The worker passes that number with each
write to the job. The write has no effect if the number is out of date or the job is no longer leased, so the number
acts as a fencing token. An expired lease is never renewed. Any worker that finds an expired lease while polling
requeues the job, which is how the jobs of a crashed worker run again.
"""
