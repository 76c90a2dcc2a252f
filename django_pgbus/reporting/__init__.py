"""Read-only analysis for operators: overall health, why a job waits, and the checks of `pgbus_doctor`."""
