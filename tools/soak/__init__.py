"""A long, steady mix of jobs without faults that shows whether anything grows. See tools/soak/README.md."""
