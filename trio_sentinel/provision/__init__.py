"""``trio-sentinel init``: generates a directory for each host from an inventory, and installs it there."""
