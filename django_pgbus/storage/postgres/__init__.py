"""
Low-level PostgreSQL helpers that the rest of pgbus builds on.

They know nothing of jobs. The SQL of each subject is in the `sql` modules of its own folder.

- `Statement` holds SQL and the names of the tables whose rows it locks. It runs in the caller's transaction.
- `LOCK_ORDER` is the order in which all pgbus transactions lock tables.
- `retrying` reruns a transaction after a deadlock, a serialization failure or a lock timeout.
- `idle_transactions.py` ends the transactions of a frozen worker.
- `pinning.py` keeps a transactional job from replacing its connection.
- `own_connection.py` gives a worker thread a dedicated connection.
- `listen.py` waits for notifications.
"""

from django_pgbus.storage.postgres import driver  # noqa: F401  (first, because it explains a missing psycopg)
from django_pgbus.storage.postgres.locks import LOCK_ORDER
from django_pgbus.storage.postgres.retrying import is_conflict, is_connection_loss, retrying
from django_pgbus.storage.postgres.statement import Statement

__all__ = ["LOCK_ORDER", "Statement", "is_conflict", "is_connection_loss", "retrying"]
