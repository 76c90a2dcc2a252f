"""
The newest call wins: how the jobs of a `debounce` or `keep_last` key replace and follow each other.

Each call inserts its own job, so no caller waits for another. Workers apply three rules to the unfinished jobs of a key:

1. Only the oldest may start, and only while none runs. Any other that a worker claims is parked.
2. A waiting job is replaced by a newer one, its successor, unless `choosing.py` has an exception for it.
3. The oldest holds the key's place: in its queue, in the line for a limit, or in a backoff. So it is replaced only when a
   worker claims it, unless it just waits for its key's run. Its successor takes over that claim, with its attempts, its
   slot and its rate token.

Say job 1 waits for a retry when jobs 2, 3 and 4 arrive. Job 4 replaces 2 and 3, and is parked. When the retry is claimed,
job 4 runs instead, as the second attempt. Further calls can thus neither delay the next run nor bring it forward.

A job that is scheduled for later takes no part until it is due.

    reading.py    reads the unfinished jobs of keys, and leads a merge through them page by page
    choosing.py   decides which jobs are replaced, and which must wait; runs no SQL
    replacing.py  archives the replaced jobs, and passes on what their successors inherit
    expiring.py   keeps the wait for an older job from using up a job's `expires`
    starting.py   applies the rules to claimed jobs, and promotes the parked ones
    merging.py    merges debounced calls that no worker has claimed
    stats.py      finds the jobs that wait for a workflow, for `status`
"""
