"""
Circuit breakers: stop running the jobs of a key while the service that they call is down.

A healthy key has no row in `pgbus_breakers`, so its jobs only read that table. A row counts consecutive failures, and a
success deletes it. Once the count reaches the limit, the breaker is *open*:

1. A worker that claims a job of the key parks it, with `waits_for = 'breaker'`.
2. The job that has waited longest becomes the *timer*: it is due when the wait ends. A worker of its queue then *offers* it,
   by moving it to its queue. If no probe follows, because no worker serves that queue, one job of every queue is offered.
3. The first job that is claimed after the wait is the *probe*. It holds that role only while its claim holds its lease
   or it waits for a rate limit, so nothing has to be released if it is killed or cancelled.
4. If the probe fails, the wait doubles. If it succeeds, the row is deleted and the parked jobs return to their queues.

`hooks.py` has what happens to a job, and `state.py` the changes of a key's row. The promotion sweep calls `promote` for
every key with parked jobs, which repairs any step that a crash has left out.
"""
