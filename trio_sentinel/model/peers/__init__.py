"""Read-only questions about the other sentinels: authentication, reachability, and whose turn it is to lead.

May import ``servers`` and the layers below it.
"""
