"""``trio-sentinel import``: moves the data of a running server into an empty deployment (docs/migrating.md)."""
