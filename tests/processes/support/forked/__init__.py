"""An app that connects, starts threads and logs through queues on import."""
