"""Restoring a backup before the server starts (docs/backup.md)."""
