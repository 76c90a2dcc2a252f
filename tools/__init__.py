"""Programs for maintainers: benchmarks, chaos and soak runs, and mutation tests. They are not part of the wheel."""
