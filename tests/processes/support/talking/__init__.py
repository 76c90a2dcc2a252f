"""An app whose jobs log."""
