"""The threads that run inboxes: one `Fetcher` per inbox talks to its broker, and one `InboxLoop` to the database."""
