"""The HTTP port, for browsers, probes and Prometheus: it uses the `Running` sentinel of its process. Switched on by
``[http]`` in sentinel.toml (docs/http.md). It needs the extra ``web``.

Parts: `server` has the connections and their limits; `app` what holds for every request; `access` decides who may ask
what; `reports` and `entries` bring what the sentinel knows from its event loop to that of the server; `metrics`,
`roles` and `openapi` make answers of it; `threads` has the server's thread, `start` the beginning and the end.

A test starts it inside a program with ``async with run_sentinel(...) as it, serving(it, Http(listen="127.0.0.1:0")) as
where``, and finds its port in ``where.port``. Or it starts a daemon with ``[http]`` in the sentinel.toml beside its
sentinel.conf; the log names the port.
"""

from trio_sentinel.web.start import serving as serving
from trio_sentinel.wire.conf.extras import Http as Http
