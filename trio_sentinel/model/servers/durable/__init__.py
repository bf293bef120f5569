"""Durable mode: no confirmed write is lost, and there are never two writable masters (decisions/0021).

With W as the number of replicas that must confirm a write, a confirmed write is on W + 1 servers. A leader first
detaches all but at most W servers from replication. The rest can confirm nothing more, and at least one detached server
has each confirmed write. Only then does it compare them, and promote one.

- ``marks.py``: how a detached server remembers the epoch of its leader.
- ``fence.py``: what keeps a master without replicas from accepting writes, and when that has happened.
- ``membership.py``: which servers count, and when one may be attached to a master or forgotten.
- ``rule.py``: when enough of them answer.
- ``streams.py``, ``markers.py``: how they are compared, by replication offset or by the marker in their data.
- ``choice.py``: which server has every confirmed write.

``decide/durable.py`` has the rules that act on these, and ``probes/`` reads the servers' settings and markers.
"""
