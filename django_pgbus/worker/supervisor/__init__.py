"""The parent process, which starts, replaces and stops worker processes and requeues their jobs after a crash."""
