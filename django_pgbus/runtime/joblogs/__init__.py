"""
The lines that jobs write through `logging`.

They are stored with the job and shown on its page. The lines of django-pgbus itself are in `runtime/log/`.

    logging's record factory -> capturing.RunLog (memory) -> the worker's completer thread -> pgbus_job_logs

Each run of a job has at most one row. A row cannot be read once its job is gone, and a sweep then deletes it.

The sweep takes the place of a foreign key, because jobs move between tables. The rows need no fencing, because no two
runs share one.
"""
