"""
Recognize that this process has run out of file descriptors, as when a task leaks a socket in each run.

Later jobs must not lose attempts to the leak, and the process must be replaced. Nothing tells which job holds the
descriptors, so only the first such failure of each job or stream entry is excused.
"""

from __future__ import annotations

import errno
import os
import socket
from typing import Final

# With fewer free descriptors, a few jobs that start together cannot all connect to the database.
MIN_FREE: Final = 16
# A descriptor is a C int, so a limit above this number is no limit.
MAX_DESCRIPTOR: Final = 2**31 - 1
# The words by which the log and the status name this trouble.
REASON: Final = "too few free file descriptors"


def are_scarce(min_free: int = MIN_FREE) -> bool:
    """
    Return whether fewer than `min_free` descriptors are free. This opens none, because a job may need the last one.

    The system hands out the lowest free number, so a search from the limit downwards normally ends at once.
    """
    limit = os.sysconf("SC_OPEN_MAX") if hasattr(os, "sysconf") else -1  # Windows has no sysconf().
    if not 0 < limit <= MAX_DESCRIPTOR:  # sysconf() returns -1, or a huge number, if there is no limit.
        return False

    free = 0
    for descriptor in reversed(range(limit)):
        try:
            os.get_inheritable(descriptor)  # This raises if the descriptor is not open.
        except OSError:
            free += 1
            if free == min_free:
                return False
    return True


def can_explain(error: BaseException) -> bool:
    """Return whether a lack of descriptors raises errors such as this one."""
    if isinstance(error, OSError) and error.errno == errno.EMFILE:
        return True
    # A resolver that cannot open its files or its socket may report an unknown host.
    return isinstance(error, socket.gaierror)
