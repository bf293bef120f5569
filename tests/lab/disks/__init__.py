"""Slow disks under the durable set-up of ``init``."""
