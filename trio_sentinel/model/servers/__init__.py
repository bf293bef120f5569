"""Read-only questions about servers: identity, data, ranking and durable mode. ``selection.py`` chooses a master.

May import ``situation`` and the layers below it.
"""
