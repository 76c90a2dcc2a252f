"""Helpers of `backend.py`: bulk enqueues, argument checks, and the errors for refused jobs."""
