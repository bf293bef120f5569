"""The only code that writes observations: it sends probes, and records inputs, events and timers.

May import ``decide`` and the layers below it.
"""
