"""What the errors of confirmed writes tell the user."""

from __future__ import annotations

from redis.exceptions import NoPermissionError

from trio_sentinel.follow.confirmation import unknown


def test_a_missing_permission_names_the_acl_rules() -> None:
    refused = NoPermissionError("this user has no permissions to access one of the channels used as arguments")
    assert str(unknown(refused)).endswith("needs +wait +publish &__confirm__")
    assert "ACL" not in str(unknown(TimeoutError("Timeout reading from socket")))
