"""The fixture ``lab``, as in ``tests/real``."""

from tests.real.conftest import lab as lab
