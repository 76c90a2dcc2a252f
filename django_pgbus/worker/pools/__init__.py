"""
Where jobs run: threads for sync tasks, one event loop for async ones, and the children of the process pool.

Start with `queue_group.py`. A queue group receives the claimed jobs, and passes each to `threads.py` or `coroutines.py`.
`claim_order.py` and `prefetch.py` decide which jobs it claims, and how many.
`throttle.py` limits all the groups of a process together.

The process pool adds two kinds of process:

    supervisor -> worker process (claims, leases, outcomes) -> template -> children

For the process pool, read `child_group.py`, `processes.py`, `child.py` and `template.py`. `storage/queues/split_claimer.py`
claims for threads and children together, and `worker/supervisor/process_group.py` finds the programs that a child has
started.
"""
