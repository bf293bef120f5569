"""Periodic probes. Each module decides when its probe is due, sends it, and records the reply.

A sending function returns when it is next due (``schedule.py``). A reply handler returns the masters whose rules must
run (``heard.py``). Neither modifies the state.
"""
