"""`follow_master`: a client that tracks the current master through sentinels. It does not depend on the daemon's
code."""
