"""An app with the schedules in code of the chaos run. Only its workers install it."""
