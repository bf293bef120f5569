"""Immutable values that the state, events and observations share: ledger, loss, server profile, overrides.

May import ``reasons``, ``values`` and ``structs``.
"""
