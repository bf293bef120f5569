"""Machines that change their addresses: real servers, sentinels and host names. See tests/README.md."""
