"""
Debouncing: merge the calls of a task that share a key into one run.

Say a task has `wait=5` and `at_most=8`. A call at second 0 is due at 5. A call at second 2 replaces it, and is due at 7. A
call at second 6 replaces that one, but is due at 8.

Each call only inserts a delayed job. Workers replace the older ones, as they do for `keep_last`; see `limits/newest/`.

    policy.py   `Debounce`, the options that a task declares, and `BoundDebounce`, which a job stores
    sql.py      the statement that inserts the jobs
    storing.py  the hook that runs the statement
"""
