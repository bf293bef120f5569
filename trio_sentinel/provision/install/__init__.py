"""The installer. ``install.sh`` runs it on a host, as root, once trio-sentinel is in place."""
