"""Record the signals that are sent."""

from __future__ import annotations


def heard(signal):
    """Return a list to which the signal's arguments are added, and what has to be kept for that."""
    calls = []

    def hear(*, sender, signal, **kwargs):
        calls.append(kwargs)

    signal.connect(hear)
    return calls, hear
