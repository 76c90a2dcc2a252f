"""Run Celery code unchanged. A kombu transport stores each message as a job, and the job calls Celery's tracer."""

FEATURE = "celery"  # what each Celery job requires of its worker (see `queues/requirements.py`)
REPORT_ENDS = "django_pgbus.contrib.celery.running.report_ends"  # the one such job that has no Celery message
BACKUPS = "celery-errbacks"  # what the backup of an errback requires instead (see `backups.py`)
CALL_ERRBACK = "django_pgbus.contrib.celery.running.call_errback"  # the task of a backup
