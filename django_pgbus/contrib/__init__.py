"""Optional apps that connect pgbus to other libraries."""
