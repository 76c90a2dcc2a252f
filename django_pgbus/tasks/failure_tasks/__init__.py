"""
Enqueue the task that `@task(on_failure=...)` names, when a job ends without success.

That task runs once, after the job has ended. Retries are decided in `runtime/execution/`.

`tasks/on_failure.py` describes that task in the job's constraints, so ending the job imports no code.
"""
