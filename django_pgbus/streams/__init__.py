"""
Streams: append-only logs that any number of consumer groups read, each at its own pace.

Unlike an event in `events/`, an entry is stored once, in order, and can be replayed. `consuming/` is the part that runs
in a worker, and `consuming/fence.py` keeps a cursor from passing an entry that commits late.

`Stream.append` writes an entry in the caller's transaction. Committed entries keep their order until retention removes
them. Each consumer group has a cursor that records its progress. Workers lease ranges of entries, call the group's
handler, and commit each range. An entry that fails becomes a retry entry, a row that is retried separately. A group
that is added later, or rewound, reads the entries that are still stored.

Guarantees (docs/architecture/streams.md has the proofs):

- No entry is skipped, even though transactions may commit their positions out of order. A group never moves past a
  position that can still be committed (`consuming/fence.py`).
- A group that waits at a missing position waits only for transactions that were already running when it saw the gap.
- Every entry is handled at least once. What a `transactional` handler writes to this database is committed exactly
  once.

docs/glossary.md defines the terms. Two more appear in this package: an appender is a running transaction that has taken
a position from the stream's sequence, and a cursor's epoch is the cluster and the sequence for which its positions are
valid.
"""
