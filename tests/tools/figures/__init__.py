"""Measures tables for docs/performance.md."""
