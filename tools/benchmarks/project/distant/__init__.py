"""An app with the handlers of `network --parts kinds`."""
