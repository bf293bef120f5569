"""Diagnosis: why a failover fails or would fail, why a command is refused, and what to do next."""
