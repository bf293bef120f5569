"""One module for each periodic probe: when it is due, what it sends, and how its reply is recorded.

May import ``observe`` and the layers below it, except ``on_input``, ``on_event`` and ``schedule``, which call it.
"""
