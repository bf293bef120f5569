"""Compares a replica with its master, to find out whether it could take over (docs/preflight.md).

May import ``situation`` and the layers below it.
"""
