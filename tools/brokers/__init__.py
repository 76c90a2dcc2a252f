"""Message brokers for tests, chaos runs and benchmarks."""
