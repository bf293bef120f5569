"""Who is at an address: which servers belong to a master, host names, and which sentinels are authenticated."""
