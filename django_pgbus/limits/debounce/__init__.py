"""
Debouncing: merge the calls of a task that share a key into one delayed job.

Say a task has `wait=5` and `at_most=8`. A call at second 0 creates a job that is due at 5. A call at second 2 replaces its
arguments and postpones it to 7. A call at second 6 replaces them again, but can postpone it only to 8.

The key is a column of the job's row in `pgbus_delayed`, with a unique index. No other job table has that column, so the
key ends when the job leaves the table, and a job that returns for a retry has none. Workers need no code for it.

    policy.py   `Debounce`, the options that a task declares
    sql.py      the statement that inserts or updates the job
    storing.py  the hook that computes the keys and runs the statement
"""
