"""Celery and RQ workers on a deployment from ``init``, under faults."""
