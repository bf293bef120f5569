"""Reason codes, refusals, and the one sentence for each.

May import only ``values`` and ``structs``.
"""
