"""The random search on the real product. ``tests/README.md`` describes it."""
