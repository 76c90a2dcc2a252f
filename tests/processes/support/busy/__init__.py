"""An app whose jobs and handlers run while a C call holds the GIL."""
