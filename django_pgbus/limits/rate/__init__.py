"""
Rate limits: how often the jobs of one key may start, across all workers.

Each key has one row in `pgbus_rate_limits`. Its timestamp `next_at` is the whole state of the generic cell rate algorithm
(GCRA), so there is no window at whose edge a burst could pass. A job goes through three steps:

1. It waits as a parked job, with `waits_for = 'rate'`. Workers do not read it meanwhile. They only poll the earliest
   `wake_at` of all keys.
2. Shortly before a token is due, a worker *releases* the next job to its queue (`pacing.py`). Released jobs that have
   not been claimed count against the next release, so a backlog never moves into the queue.
3. The worker that claims the job takes a *token*: an exact start time, less than half a second ahead (`tokens.py`).
   It holds the job until then, without a thread. A job that misses its start time needs a new token.

Only step 3 enforces the limit. Jobs that reach their queue another way, such as retries, are parked there if necessary.

A job that expires takes no token. A sweep moves it to its queue after its deadline, and the worker that claims it ends it.
"""
