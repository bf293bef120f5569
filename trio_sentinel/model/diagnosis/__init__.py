"""Read-only explanations: why a failover fails or would fail, and what to do next.

May import ``decide`` and the layers below it. Nothing else in the model imports it.
"""
