"""Real servers and sentinels on several hosts, random faults, and a verdict on what clients lost."""
