"""Paired days: the same faults with our sentinels and with stock ones, to compare the time without writes."""
