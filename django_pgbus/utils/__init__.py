"""
Small helpers for durations, time zones, event loops, signatures, reprs, locks and interrupts.

They know nothing of jobs or of the database, and import no other part of the package.
"""
