"""The admin page for events and subscriptions."""
