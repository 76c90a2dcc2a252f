"""A long, steady mix of jobs without faults that shows whether anything grows. See docs/operations/soak.md."""
