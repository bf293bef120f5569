"""One module for each periodic probe: when it is due, what it sends, and how its reply is recorded.

May import ``observe``, except ``on_input``, ``on_event`` and ``schedule``, which call the probes.
"""
