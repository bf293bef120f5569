"""Scheduling of probes, connections and elections, and slowing down under overload."""
