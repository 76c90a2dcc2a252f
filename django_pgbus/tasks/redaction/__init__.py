"""Keep sensitive arguments out of tracebacks, lock keys and payloads that operators see."""
