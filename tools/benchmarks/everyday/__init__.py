"""The everyday workload: jobs arrive at random times, and each inserts one row through the ORM."""
