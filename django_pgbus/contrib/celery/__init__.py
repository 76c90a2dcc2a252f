"""
Run Celery code unchanged. A kombu transport stores each Celery message as a job, and the job calls Celery's tracer.

It is not a `Task` base class, because projects have their own, and because `send_task()`, canvases and beat all publish
through the transport.

How a task travels:

1. `delay()` publishes a message to `transport.py`. `sending.py` describes its job, and `storing.py` inserts that, together
   with the row that finds it by its Celery id (`models.py`).
2. A worker, which `process.py` has prepared, claims the job. `running.py` records the start and calls the tracer.
3. The task's function returns or raises. `ending.py` takes the report and the canvas from the tracer.
4. `committing.py` commits the report, the canvas's next messages and the job's outcome.
5. After a failure, `errbacks.py` calls the errbacks. If the worker is killed meanwhile, `backups.py` repeats the calls.

A job that is cancelled, expires or loses its worker misses steps 3 to 5. `hooks.py` then enqueues a `report_ends` job,
which makes up for them (`reports.py`). Workers receive no commands: `control.py` answers those from the tables.

Celery's and kombu's words:

    message    what Celery publishes: headers, properties, and the body (args, kwargs, embed)
    canvas     a chain, group or chord, or a task with callbacks or errbacks
    embed      the part of a message's body that holds what follows in its canvas
    tracer     Celery's function that calls a task, then its result backend, hooks and signals
    errback    a task that Celery calls or sends when another has failed (`link_error`)

`task_id` is always the id of an `AsyncResult`. The job has an id of its own. To report a task's end is to tell the result
backend, which also counts it for a chord and calls errbacks.

Code that relies on an internal of Celery or kombu says what it relies on. "Test:" then names the test in
`tests/contrib/celery/` that fails if a new version behaves differently.
"""

# What a job requires of its worker. See `storage/queues/requirements.py`.
FEATURE = "celery"  # required by each job that has a Celery message, and by `report_ends` jobs
BACKUPS = "celery-errbacks"  # required by backups

# Jobs store these paths, so they must not change.
REPORT_ENDS = "django_pgbus.contrib.celery.running.report_ends"
CALL_ERRBACK = "django_pgbus.contrib.celery.running.call_errback"  # the task of a backup
