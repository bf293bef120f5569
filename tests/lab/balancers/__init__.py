"""Load balancers in a network partition."""
