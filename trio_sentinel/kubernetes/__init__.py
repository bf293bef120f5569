"""Kubernetes Services that point to a master: `slices` builds the objects, and `publishing` decides when to write
them."""
