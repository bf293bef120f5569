"""Querying running sentinels: addresses, credentials and replies."""
