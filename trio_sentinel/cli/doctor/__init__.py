"""``trio-sentinel doctor FILE``: read-only pre-flight checks of a configuration against its servers and sentinels."""
