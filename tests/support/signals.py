"""Record the signals that are sent."""

from __future__ import annotations


def record_signal(signal):
    """Return a list that collects the signal's arguments, and the receiver. Keep it, since signals hold weak references."""
    calls = []

    def receiver(*, sender, signal, **kwargs):
        calls.append(kwargs)

    signal.connect(receiver)
    return calls, receiver
