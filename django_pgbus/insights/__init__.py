"""
Run statistics: how often each task ran, how long it took, and how long its jobs waited in the queue.

This folder collects and stores the numbers. `admin/` draws them, and `observability/` exports them.

Each worker process sums its runs in memory and inserts the sums as rows. It writes every two seconds, and only if
something ran. Workers only insert, so they never wait for each other.

A periodic maintenance step, or sweep, merges these rows into one row per minute, and in the same statement adds them to a
total for each task and queue. Older rows are merged into ten-minute rows and then hourly rows, which are deleted after
eight days. Reading the statistics therefore takes a fixed number of queries and never reads the table of finished jobs.

A run is counted once, when its outcome is recorded. A run whose process was killed is not counted, but the next attempt
is. A killed process also loses the sums that it had not written yet. If the supervisor kills it because a run exceeded its
timeout, that run is counted. A run belongs to the minute in which its sum is written, not the minute in which it started.
"""
