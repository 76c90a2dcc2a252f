"""The admin pages for batches."""
