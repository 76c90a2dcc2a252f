"""An app whose task module does on import what the setting ON_IMPORT says."""
