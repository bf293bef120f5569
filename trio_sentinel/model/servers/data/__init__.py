"""Which server has which data: positions on the ledger, restarts, losses, and the ranking of replicas.

May import ``servers``, except ``selection``, and the layers below it.
"""
