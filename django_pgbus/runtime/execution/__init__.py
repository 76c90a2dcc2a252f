"""
Run a claimed job: call its function, enforce its timeout, and turn the result into an outcome.

This folder knows one run, whichever thread or process it is in. `worker/` starts the run, and `storage/jobs/` stores its
outcome.

Start with these, in this order:

    job_run.py       the state of a run: what `Delivery`, `Invocation`, `JobRun` and `Scope` each hold
    executor.py      the steps of a run: `Executor.prepare()`, then `Executor.run()`
    deciding.py      what follows a failure: a retry, a wait or a dead letter
    concluding.py    whether, when and in which context an ending is reported
    endings.py       the signals, and through them the log lines, that report how a run has ended
    outcomes.py      the values that a run returns, which `storage/jobs/end.py` stores

They use:

    runnable.py                   what differs between tasks and handlers
    wrapping.py                   middleware
    timeouts.py, awaiting.py      interrupting a function or a coroutine
    thread_calls.py               waiting for the calls that a coroutine has made in threads
    aborting.py                   whether a run whose lease is in doubt must end
    scope.py, threads.py, programs.py    the statements, threads and programs that stop with a job
    waiting.py, shortages.py, stop_signal.py    failures that use no attempt: missing code, a full database, a shutdown
    sampling.py                   recording where a long job is
    descriptors.py                whether the process has run out of file descriptors
    backoff.py                    the delay before a retry
    failures.py, reporting.py     masked tracebacks, and Sentry

The supervisor uses `killed.py` for a job whose worker process was killed at the job's hard time limit.
"""
