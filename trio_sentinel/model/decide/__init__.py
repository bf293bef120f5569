"""The rules: read-only functions from a situation to events. ``due`` says when time alone changes a result.

May import ``peers`` and the layers below it, but neither ``effects`` nor another rule.
"""
