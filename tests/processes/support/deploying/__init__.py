"""An app with an old and a new release, and a fleet of workers that runs both."""
