"""Keep what one job starts or changes from affecting the next job, and likewise for the project's tests."""
