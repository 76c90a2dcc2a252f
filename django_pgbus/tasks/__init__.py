"""
Django's Task API on PostgreSQL. Users import `PgbusBackend`, `task` and `enqueue_many` from `django_pgbus`.

A task is the declared function, and a job is one call of it. This folder declares tasks, and turns a call into a job for
`storage/jobs/` to store.

`enqueue()` is one INSERT in the caller's transaction, so the job runs only if that transaction commits. Arguments that
JSON would change, and tasks that a worker could not import, are rejected before any SQL. A job keeps one id, and its
result can be read until `ARCHIVE_RETENTION` has passed, even if the task's code was removed. A failed job is retried with
a backoff, and becomes a dead letter after `max_attempts` attempts. With `transactional=True`, the task's writes and the
job's completion commit together.

    task.py, policy.py          declare a task and validate its options
    declarations.py             describe the tasks in `registry.py` for `storage/releases/`
    backend.py, create.py       validate a call, and store it as a job, which `runtime/execution/` later runs
    calls.py, hints.py          check a call against the task's signature, and explain common mistakes
    rules.py, late_binding.py   compute the keys of a job's uniqueness and limits
    key_*.py                    pass a call's arguments to a key function
    redriving.py                enqueue dead letters again
    middleware.py               carry context from an enqueue to the run
    results.py                  read the result of a job
    masking.py, scrubbing.py    hide sensitive arguments
    quoted_credentials.py       finds the credentials that an error's text quotes
"""
