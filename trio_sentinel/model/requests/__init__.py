"""Operator requests whose replies wait for a switchover, a drain, or a majority of the sentinels.

May import ``observe`` and the layers below it.
"""
