"""Operator requests: overrides (pause, drain, forget), and pending switchovers and drains."""
