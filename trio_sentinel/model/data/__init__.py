"""Which server has the data: the ledger, each server's position on it, and the ranking of replicas."""
