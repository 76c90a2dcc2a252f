"""Control jobs from application code: cancel one, report and read its progress, wait for it, or pause a queue."""
