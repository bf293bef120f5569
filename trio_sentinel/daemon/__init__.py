"""The daemon: command-line parsing, process setup and the service."""
