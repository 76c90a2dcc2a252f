"""The rules that limit when a job may run: uniqueness, concurrency, rates and debouncing."""
