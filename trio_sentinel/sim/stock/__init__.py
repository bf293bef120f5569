"""A pure model of Redis Sentinel and Valkey Sentinel."""
