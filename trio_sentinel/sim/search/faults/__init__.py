"""Fault injection: one function for each fault."""
