"""The core: every change of a job's state, from its creation to its end."""
