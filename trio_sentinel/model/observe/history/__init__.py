"""What accumulates over the INFO replies of a server, and cannot be read from the last one alone.

May import ``servers`` and the layers below it. ``probes/info.py`` calls these modules in a fixed order.
"""
