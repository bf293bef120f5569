"""The properties that must hold in every run, and state coverage."""
