"""
Apply all rules that can hold a job back: uniqueness, concurrency, rates and debouncing.

`uniqueness/` and `concurrency/` each implement one rule. This folder decides when the rules are checked: at enqueue
(`admission.py`), before the run (`acquiring.py`), and when parked jobs are promoted (`promoting.py`).

    rules.py      the list of rules, and their decorators
    admission.py  the check at enqueue
    acquiring.py  the check after the claim, just before the job runs
    parking.py    takes claimed jobs that must wait out of their queues
    promoting.py  moves parked jobs to their queues when their rule allows it
    hooks.py      what the engine calls, including the release of slots and keys
    sweeps.py     the periodic repairs, such as a promotion that a crash has prevented

Each rule has a folder with its algorithm, and a `policy.py` with its `Rule` and `Bound` classes (see `tasks/rules.py`).
`rate/` and `debounce/` are in this package. `uniqueness/` and `concurrency/` are beside it. `newest/` lets newer jobs
replace older ones, for both `debounce` and `keep_last`.
"""
