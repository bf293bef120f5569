"""Every way to delay or lose a few messages and saves of one failover, and to end one process (``make scopes``)."""
