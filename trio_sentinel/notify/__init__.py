"""Notifications: `notices` decides what to send, `delivery` manages the sending, and `send` is the child process that
contacts a receiver."""
