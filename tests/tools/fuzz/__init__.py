"""The fuzzer: what anybody can send, read by every parser, with an oracle for each (``python -m tests.tools.fuzz``)."""
