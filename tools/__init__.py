"""Programs for maintainers: benchmarks, and chaos and soak runs. They are not part of the wheel."""
