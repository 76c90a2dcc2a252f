"""A small project for the tests of database backends. ROUTING_SETTINGS holds the settings that differ, as JSON."""
