"""``trio-sentinel init``: from an inventory to a folder for each host, and the installer for such a folder."""
