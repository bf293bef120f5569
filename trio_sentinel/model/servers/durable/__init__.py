"""Durable mode: which server has every confirmed write, and when the old master is fenced. Start at ``choice.py``.

May import ``servers``, except ``selection``, and the layers below it.
"""
