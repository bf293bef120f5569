"""Measures everything in docs/performance.md, and writes its tables."""
