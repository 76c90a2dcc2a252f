"""What operators see: masked views, searches and health, which the admin, the command line and MCP only render."""
