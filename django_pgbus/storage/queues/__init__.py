"""
The tables of jobs, and the statements that claim a job and keep its lease, so that it is delivered at least once.

`storage/jobs/` combines its statements into whole changes of state. This folder imports no feature, but `fragments.py` has
the conditions by which SQL recognizes workflows, debouncing, overrides and `on_failure`. `claimer.py` claims jobs,
`leases.py` renews their leases, and `wake.py` notifies workers of new jobs.

A job is stored in one table at a time: `pgbus_messages` (ready, or leased to a worker), `pgbus_delayed`,
`pgbus_archive` (finished) or `pgbus_dead_letters`. A job that waits for a concurrency slot or a uniqueness key is
parked in `pgbus_blocked_executions`. Each move between tables is one transaction, and the job keeps its id, delivery
number, attempt count and error history.

Claiming a job increments its delivery number and gives the worker a lease. The worker passes that number with each
write to the job. The write has no effect if the number is out of date or the job is no longer leased, so the number
acts as a fencing token. An expired lease is never renewed. Any worker that finds an expired lease while polling
requeues the job, which is how the jobs of a crashed worker run again.

A claim of a job is identified by a `DeliveryIdentity`. Timestamps that are sent or returned once per job are microseconds
since 1970, which a float8 holds exactly.

Claims, polls, heartbeats and moves of due jobs never wait for a row lock. Storing a job's outcome may wait for a
heartbeat or a claim on the same row, and each of those is one short statement. It waits for an application's
transaction only when that transaction has locked the job, for example by cancelling it.

The `*_sql.py` modules hold the statements, by subject. In them, `= ANY (ARRAY[value])` means `= value`, and `OFFSET 0`
changes no result. Both keep the planner from scanning a whole table that was empty at its last vacuum (see `Statement`).
"""
