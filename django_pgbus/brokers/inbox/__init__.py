"""
Inboxes turn the messages of a broker into jobs, events and stream entries, once per message id.

- `examining.py` checks a message against the inbox's allow-lists and encodes what it asks for. It runs no SQL.
- `receiving.py` stores a batch: the ids and their effects in the same transaction. The caller then acknowledges it.
- `dead_letters.py` keeps a refused message, and `redrive.py` is the task that examines it again.
- `state.py` records an inbox's totals and its broker's state.
- `loop.py` has the threads that fetch and store batches.
"""

from typing import Final

# The task of a refused message's dead letter. Stored rows contain this path, so it must not change.
RECEIVE_AGAIN: Final = "django_pgbus.brokers.inbox.redrive.receive_again"
