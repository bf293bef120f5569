"""Mutation tests: small mistakes made by a program, each tried against the tests and the simulator."""
