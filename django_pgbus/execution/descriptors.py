"""Recognize that this process has run out of file descriptors, as when a task leaks a socket in each run."""

from __future__ import annotations

import errno
import os
import socket
from typing import Final

# With fewer free descriptors, a few jobs that start together cannot all connect to the database.
MIN_FREE: Final = 16
MAX_DESCRIPTOR: Final = 2**31 - 1
REASON: Final = "too few free file descriptors"


def are_scarce() -> bool:
    """
    Return whether fewer than `MIN_FREE` descriptors are free. This opens none, because a job may need the last one.

    The system hands out the lowest free number, so a search from the limit downwards normally ends at once.
    """
    limit = os.sysconf("SC_OPEN_MAX") if hasattr(os, "sysconf") else -1
    if not 0 < limit <= MAX_DESCRIPTOR:  # The system sets no limit.
        return False

    free = 0
    for descriptor in reversed(range(limit)):
        try:
            os.get_inheritable(descriptor)
        except OSError:
            free += 1
            if free == MIN_FREE:
                return False
    return True


def have_caused(error: BaseException) -> bool:
    """
    Return whether `error` is due to a lack of descriptors that still lasts.

    A job that has opened too many files and closed them again has only itself to blame.
    """
    is_refusal = isinstance(error, OSError) and error.errno == errno.EMFILE
    # A resolver that cannot open its files or its socket may report an unknown host.
    return (is_refusal or isinstance(error, socket.gaierror)) and are_scarce()
