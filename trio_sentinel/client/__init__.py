"""A Trio client for sentinels and servers, used by the command line, ``serve`` and the demo."""
