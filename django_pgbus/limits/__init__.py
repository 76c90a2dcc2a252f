"""
The rules that limit when a job may run: uniqueness, concurrency, rates and debouncing.

    rules.py      the list of rules, and their decorators
    admission.py  the check at enqueue
    acquiring.py  the check after the claim, just before the job runs
    promoting.py  moves parked jobs to their queues when their rule allows it
    hooks.py      what the job core calls, including the release of slots and keys

Each rule has a folder with its algorithm, and a `policy.py` with its `Rule` and `Bound` classes (see `tasks/rules.py`).
`rate/` and `debounce/` are in this package. `uniqueness/` and `concurrency/` are beside it.
"""
