"""The library: a full voting sentinel inside any Trio application. Its public names are exported by `trio_sentinel`.

`config` defines the configuration, `text` renders it as sentinel.conf lines, `opening` starts the sentinel, and
`sentinel` is the object that the application gets.
"""
