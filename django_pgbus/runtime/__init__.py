"""
One run of a job: call it, keep it apart from other jobs, and record what it reports.

`worker/` starts the run, and `storage/` stores its outcome.
"""
