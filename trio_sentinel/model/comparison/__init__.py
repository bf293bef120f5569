"""Would a replica do its master's job? The one comparison of the two (docs/preflight.md)."""
