"""The client of sentinels and servers on Trio, for the command line, ``serve`` and the demo."""
