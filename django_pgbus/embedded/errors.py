"""The exception that the embedded server raises."""


class EmbeddedPostgresError(RuntimeError):
    """The embedded PostgreSQL server cannot be started. The message explains how to fix that."""
