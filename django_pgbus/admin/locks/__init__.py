"""The admin page for uniqueness keys and concurrency limits."""
