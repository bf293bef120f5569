"""``trio-sentinel serve``: starts a server in its current role, and switches over before stopping a master."""
