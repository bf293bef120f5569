"""Passwords are not shown, whatever is wrong with their line; everything else is."""

from __future__ import annotations

import pytest

from tests.unit.wire.conf.test_rewrite import load
from trio_sentinel.errors import ConfigError
from trio_sentinel.wire.conf.secrets import shown_line

SECRET = "geheim"


@pytest.mark.parametrize(
    "line",
    [
        f"requirepass {SECRET} {SECRET}",
        f'requirepass "{SECRET}',
        f"  RequirePass   '{SECRET} more",
        f'"requirepass" {SECRET} x',
        f"tls-key-file-pass {SECRET} {SECRET}",
        f"tls-client-key-file-pass {SECRET} x",
        f"masterauth {SECRET} x {SECRET}",
        f"sentinel auth-pass mymaster {SECRET}",
        f'sentinel auth-pass mymaster "{SECRET}',
        f"SENTINEL Auth-Pass nobody {SECRET} x",
        f"sentinel sentinel-pass {SECRET} {SECRET}",
        f"user default on >{SECRET} +nonsense",
        f'user default on ">{SECRET} and {SECRET}" +nonsense',
        f"user default on #{SECRET} <{SECRET}",
        f"user default on '>{SECRET}",
        f"requirepas {SECRET}",
        f"requirepass={SECRET}",
        f"require pass {SECRET}",
        f"password: {SECRET}",
        f"auth-pass mymaster {SECRET}",
        f"sentinel auth_pass mymaster {SECRET}",
        f"sentinal auth-pass mymaster {SECRET}",
        f"sentinel auth-pass {SECRET}",
        f"sentinel auth-pass {SECRET} mymaster",
        f"sentinel monitor m redis://:{SECRET}@10.0.0.1:6379 2",
        f"sentinel monitor m app:{SECRET}@10.0.0.1 2",
    ],
)
def test_a_password_is_masked_in_the_report(line: str) -> None:
    assert SECRET not in shown_line(line)
    if line.startswith("user") and line.count("'") % 2 == 0:
        return  # its rules are judged elsewhere
    with pytest.raises(ConfigError) as caught:
        load(line.encode())
    assert caught.value.source is not None
    assert SECRET not in caught.value.source
    assert SECRET not in repr(caught.value.args) + caught.value.hint


def test_a_blamed_password_is_masked() -> None:
    """Stock blames the word two before the bad one, whatever it is."""
    with pytest.raises(ConfigError) as caught:
        load(f"user me on >{SECRET} on nonsense".encode())
    assert SECRET not in caught.value.problem
    assert "'>******'" in caught.value.problem
    with pytest.raises(ConfigError) as caught:
        load(f"user me >my on {SECRET} words".encode())
    assert SECRET not in caught.value.problem


@pytest.mark.parametrize(
    "line",
    ["port 1 2", "sentinel monitor m 1.1.1.1 x 1", "sentinel auth-pass", "sentinel auth-user m u", "user", "user a on"],
)
def test_other_lines_are_shown_whole(line: str) -> None:
    assert shown_line(line) == line
