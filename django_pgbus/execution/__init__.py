"""Run a claimed job: call its function, enforce its timeout, and turn the result into an outcome."""
