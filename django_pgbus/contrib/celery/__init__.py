"""
Run Celery code unchanged. A kombu transport stores each message as a job, and the job calls Celery's tracer.

It is not a `Task` base class, because projects have their own, and because `send_task()`, the canvas and beat all
publish through the transport.

- `sending.py` turns a message into a job, and `models.py` finds jobs by their Celery id.
- `running.py` passes the job to Celery's tracer.
- `ending.py` takes the result and the canvas from the tracer, and `committing.py` commits them with the job's outcome.
- `errbacks.py` calls errbacks after that commit, and `backups.py` repeats them after a kill.
- `reports.py` reports the ends that the tracer does not see.
- `control.py` answers `ping`, `inspect` and `revoke`. Workers receive no commands.
"""

FEATURE = "celery"  # what each Celery job requires of its worker (see `queues/requirements.py`)
REPORT_ENDS = "django_pgbus.contrib.celery.running.report_ends"  # the one such job that has no Celery message
BACKUPS = "celery-errbacks"  # what the backup of an errback requires instead (see `backups.py`)
CALL_ERRBACK = "django_pgbus.contrib.celery.running.call_errback"  # the task of a backup
