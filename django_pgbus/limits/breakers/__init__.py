"""
Circuit breakers: stop running the jobs of a key while the service that they call is down.

A breaker parks jobs because others have failed. The rules in `limits/` park them because too many would run.

A healthy key has no row in `pgbus_breakers`, so its jobs only read that table. A row counts consecutive failures, and a
success deletes it. Once the count reaches the limit, the breaker is open:

1. A worker that claims a job of the key parks it, with `waits_for = 'breaker'`.
2. One parked job becomes the timer: it is due when the wait ends. A worker of its queue then offers the job that has
   failed least, by moving it to its queue. If no probe follows, because no worker serves that queue, one job of every
   queue is offered.
3. The first job that is claimed after the wait is the probe. It holds that role only while its claim holds its lease
   or it waits for a rate limit, so nothing has to be released if it is killed or cancelled. If it takes longer than
   `at_most`, the next probe starts beside it.
4. If the probe fails, the wait doubles. If any probe succeeds, the row is deleted and the parked jobs are released.

A breaker cannot tell an outage from a job that always fails, so it grants each job uncounted retries only for a limited
time. Until then, a matching error never takes the job's last attempt, even if the breaker is closed. The job's stored
errors record its failures, its uncounted waits and its attempts since its last success.

`hooks.py` has what happens to a job, and `state.py` the changes of a key's row. The promotion sweep calls `promote` for
every key with parked jobs, which repairs any step that a crash has left out.
"""
