"""Slow disks and power failures under the durable set-up of ``init``."""
