"""The model: a sentinel's state and decisions, in the layers that docs/architecture.md shows.

It is pure, and imports no I/O, clock, logging or random source.
"""
