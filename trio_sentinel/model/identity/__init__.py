"""Identity: which servers belong to a master, host name resolution, and which sentinels are authenticated."""
