"""
The mix scenario: random task options, ways to create a job and ways to end it, while workers are killed.

The scenario looks for faults in combinations of features. Each job is drawn from these:

- Task: sync, async or transactional, with or without a uniqueness key, a concurrency limit, a rate limit or debounce, and
  a circuit breaker.
- Call: a priority, queue, delay, expiry or timeout, or a workflow with an atomic step, a sleep and a `gather`.
- Creation: `enqueue()`, `enqueue_many()` or a chain, each also in a batch; a workflow's child; a redrive; a rolled-back
  enqueue.
- Ending: success, also after a failure, snooze, timeout or crash; exhausted attempts; `GiveUp`; expiry; a cancellation,
  forced or not; a discarded dead letter.

To cover a new task option, add it to `Variant` in plans.py and to `_declare()` in tasks.py.
"""
