"""The admin pages for jobs in every state."""
