"""Hundreds of hostile connections at work against a deployment of ours (``make lab ARGS=hostile``)."""
