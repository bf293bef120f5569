"""The HTTP port, for browsers, health checks and Prometheus. It serves the `Running` sentinel of its process, is
enabled by ``[http]`` in sentinel.toml (docs/http.md), and requires the ``web`` extra.

- `server`: connections and their limits.
- `app`: handling common to all requests; `access`: authorisation.
- `reports`, `entries`: pass data from the sentinel's event loop to the server's.
- `metrics`, `roles`, `openapi`: build the responses.
- `threads`: the server's thread; `start`: startup and shutdown.

A test can embed it with ``async with run_sentinel(...) as it, serving(it, Http(listen="127.0.0.1:0")) as where``, and
read ``where.port``. Or it can start a daemon with ``[http]`` in its sentinel.toml; the log shows the port.
"""

from trio_sentinel.web.start import serving as serving
from trio_sentinel.wire.conf.extras import Http as Http
