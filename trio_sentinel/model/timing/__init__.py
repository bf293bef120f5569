"""When things are due: probes, connections and elections, and how the pace drops under overload."""
