"""The relay of ``serve``: its speed, and its clients under faults."""
