"""
Jobs in PostgreSQL: their tables, their stored formats, and every change of their state.

`tasks/` declares a job, this folder keeps it, `worker/` claims it, and `runtime/` runs it.
"""
