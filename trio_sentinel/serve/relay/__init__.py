"""``serve --relay-port``: a port on which every reply is confirmed by W replicas (docs/relay.md)."""
