"""The admin page with throughput, latency and failure charts."""
