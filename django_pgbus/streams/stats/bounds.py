"""The limits that keep the statistics about streams quick, however much data there is."""

from __future__ import annotations

from typing import Final

MAX_STREAMS: Final = 50  # in one list
MAX_GROUPS: Final = 200  # per stream, in a report about particular streams
MAX_WATCHED_GROUPS: Final = 10_000  # The alarms cover this many groups of all streams together.
MAX_PARTITIONS: Final = 1_000  # per stream
MAX_LISTED: Final = 50  # leases or failed entries in one list
# The most groups per stream that overview() returns.
OVERVIEW_GROUPS_PER_STREAM: Final = 20
# The number at which overview() and alarms() stop counting a group's leases and failed entries.
OVERVIEW_COUNT_LIMIT: Final = 1_000
# No index tells the retry entries that have failed from those that only wait, so counting them reads up to this many rows.
MAX_SCANNED_PER_GROUP: Final = 200_000
MAX_SCANNED_JOBS: Final = 50_000  # Routed groups' failed jobs are counted among this many newest rows of a table.
UNHANDLED_ROW_BUDGET: Final = 100_000  # The groups of one report share this limit for counting their unhandled entries.
