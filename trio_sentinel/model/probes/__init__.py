"""What is sent over a link again and again: each file says when its probe is due, sends it, and notes the answer.

A function that sends returns when to look again (``schedule.py``). One that notes an answer returns the masters whose
rules must run (``heard.py``). Neither writes the state.
"""
