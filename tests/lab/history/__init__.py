"""A history checker: which writes survive faults on real hosts, and whether two masters ever accept writes at once."""
