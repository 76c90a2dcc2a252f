"""
Jobs in PostgreSQL: their tables, their stored formats, and the changes of state that every job can go through.

`tasks/` declares a job, this folder keeps it, `worker/` claims it, and `runtime/` runs it. Each row imports only from the
rows below it:

    jobs/        inserts, ends, cancels and recovers a job, and declares the hooks through which features take part
    releases/    which versions of the project's code are deployed, and what each declares
    formats/     the JSON inside a job's row
    queues/      the five job tables, their SQL, claims and leases
    postgres/    statements, the lock order, retries and connections; it knows nothing of jobs

A feature keeps its own tables and SQL in its own folder.
"""
