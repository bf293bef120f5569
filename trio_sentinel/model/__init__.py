"""The model: a sentinel's state and decisions. It is pure: no I/O, clock, logging or random source of its own."""
