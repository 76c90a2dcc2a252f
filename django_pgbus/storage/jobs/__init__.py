"""
The changes of state that every job can go through, from its insert to its end.

`storage/queues/` has the tables and `tasks/` the API. Here each change becomes one transaction, in which the features take
part through `hooks.py`. Features also insert and move jobs with SQL of their own. docs/architecture/transitions.md lists
the transitions of both.

A transition is one transaction unless its docstring states otherwise. Inside the caller's `atomic()` block it joins that
transaction. The `Locks:` line of a docstring lists the tables in which the function locks rows, in the order that
`storage/postgres/locks.py` prescribes; "(skipping)" means SKIP LOCKED.

A delivery is one claim of a job. Its identity is a `DeliveryIdentity`: the job's id, the delivery number and the claim
time. If the job has been requeued or claimed again since then, a transition leaves that job unchanged and omits it from its
result.
"""
