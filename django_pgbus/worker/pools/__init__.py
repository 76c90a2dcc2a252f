"""
Where jobs run: threads for sync tasks, one event loop for async ones, and the children of the process pool.

    supervisor -> worker process (claims, leases, outcomes) -> template -> children

For the process pool, read `child_group.py`, `processes.py`, `child.py` and `template.py`. `queues/split_claimer.py`
claims for threads and children together, and `worker/supervisor/process_group.py` finds the programs that a child has
started.
"""
