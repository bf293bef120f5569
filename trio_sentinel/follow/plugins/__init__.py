"""Adapters that give client libraries their connections from a followed master."""
