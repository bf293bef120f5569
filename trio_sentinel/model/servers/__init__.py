"""Read-only questions about servers: identity, data, ranking, durable mode, and the choice of a master.

May import ``situation`` and the layers below it.
"""
