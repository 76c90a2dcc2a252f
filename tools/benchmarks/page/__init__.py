"""
The report of a record, for people: one HTML file with plots, and a page of the documentation.

    python -m tools.benchmarks.page RECORD --html FILE     the whole report, self-contained
    python -m tools.benchmarks.page RECORD --docs          docs/operations/benchmarks.md and what belongs to it
"""
