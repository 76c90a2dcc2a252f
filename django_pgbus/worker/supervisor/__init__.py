"""
The parent process, which starts, replaces and stops worker processes and requeues their jobs after a crash.

Start with `supervisor.py`.

    supervisor.py       the main loop, which decides when to start, replace and kill a worker process
    worker_process.py   the handle on one worker process (its pipes and signals), and that process's entry point
    reported_state.py   what a worker process has reported: its jobs, its stream leases and its status

While a worker process runs, the main loop calls three monitors for it:

    watchdog.py         logs the stack traces of a process whose heartbeats have stopped
    lease_renewal.py    renews the leases of a process in which a C call holds the GIL
    hard_timeouts.py    kills such a process if one of its jobs is past its hard timeout

After a worker process has exited:

    exit_codes.py       works out why, and gives up if the processes cannot start
    process_group.py    kills the programs that its jobs have started
    recovery.py         requeues its jobs, in a background thread

On request:

    http_health.py      answers /live and /ready (`--health-port`)
    preloading.py       forks the worker processes instead of spawning them (`--preload`)
"""
