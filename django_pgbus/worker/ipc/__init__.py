"""The pipe and the shared memory between a worker process and its supervisor."""
