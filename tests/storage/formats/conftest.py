from tests.tasks.writers import writer

__all__ = ["writer"]
