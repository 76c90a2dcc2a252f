"""
One run of a job: call it, keep it apart from other jobs, and record what it reports.

`worker/` decides when and where the run starts, and `storage/` stores its outcome. Start with `execution/`.

    execution/    calls the job's function, enforces its timeout, and turns the result into an outcome
    isolation/    keeps what one job starts or changes from affecting the next
    progress/     the progress that a job reports
    joblogs/      the lines that a job logs
    log/          the lines that pgbus logs about jobs
    plugins/      the base types of the features' loops, doctor's checks and metrics
    control.py    lets a project's code read the running job, cancel or wait for a job, and pause a queue
    patches.py    the table of everything that pgbus patches; most wrappers are in `execution/threads.py` and `isolation/`
"""
