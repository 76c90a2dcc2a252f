"""The admin pages for streams, consumer groups and failed entries."""
