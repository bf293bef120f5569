"""Faults with gigabytes of data, for Redis Sentinel and both set-ups of ``init``."""
