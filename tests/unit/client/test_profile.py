"""The profile as people write and save it."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from trio_sentinel.client import profile
from trio_sentinel.client.access import Unusable
from trio_sentinel.client.profile import Group, load_profile, parse_profile, render_profile

ONE = 'sentinels = ["a:1"]\n'


@pytest.mark.parametrize("password", ["plain", 'a"b\\c #$ \n\x7f\0 ü 😀'])
@pytest.mark.parametrize("name", ["default", "east", 'eu.west "1"'])
def test_a_rendered_profile_reads_back(name: str, password: str) -> None:
    group = Group(name=name, sentinels=("a:1", "[::1]:2"), masters=("m",), password=password, tls=True, cacert="/ca")
    for groups in ((group,), (group, replace(group, name="other", sentinels=("b",)))):
        assert parse_profile(render_profile(groups).encode(), "p") == groups


def test_a_file_from_windows_is_read() -> None:
    (group,) = parse_profile(b'\xef\xbb\xbfsentinels = [\r\n"a:1",\r\n]\r\npassword = "x"\r\n', "p")
    assert (group.sentinels, group.password) == (("a:1",), "x")


def test_groups_inherit_from_the_top_and_paths_start_at_the_file() -> None:
    text = f'user = "ops"\npassword = "x"\ncacert = "ca.pem"\n[groups.a]\n{ONE}'
    text += '[groups.b]\nsentinels = ["b"]\npassword_file = "b.txt"\ntls = false\n'
    a, b = parse_profile(text.encode(), "/etc/p.toml")
    assert (a.user, a.password, a.cacert) == ("ops", "x", "/etc/ca.pem")
    assert (b.user, b.password, b.password_file, b.cacert) == ("ops", None, "/etc/b.txt", None)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("", "'sentinels' is missing"),
        (ONE.encode("utf-16"), "UTF-16"),
        (ONE.encode() + b"# \xe4", "line 2 is not UTF-8"),
        (ONE + "password = SECRET", "invalid TOML.*line 2"),
        pytest.param("a = " + "[" * 5000, "nested too deeply", id="brackets"),
        pytest.param("a." * 100 + "a = 1", "nested too deeply", id="dots"),
        pytest.param("a = " + "9" * 5000, "more than 64 bits", id="digits"),
        pytest.param("a = [0x" + "f" * 5000 + "]", "more than 64 bits", id="hexadecimal"),
        (ONE + 'password-file = "x"', "Did you mean 'password_file'"),
        (f"[group.a]\n{ONE}", "Did you mean 'groups'"),
        (f"[[groups]]\n{ONE}", r"like \[groups.NAME\]"),
        (f'[groups.a]\n{ONE}usr = "x"', r"'usr' in \[groups.a\]"),
        (f'{ONE}[groups.a]\nuser = "x"', "outside of the groups"),
        ('sentinels = "a:1"', "must be a list"),
        ('sentinels = ["a:1,b:1"]', "in its own quotes"),
        ('sentinels = ["redis://:SECRET@a:1"]', "HOST:PORT"),
        (ONE + "password = 123", "'password' must be a string"),
        (ONE + 'tls = "yes"', "true or false"),
        (ONE + 'password = "SECRET"\npassword_file = "x"', "both set"),
        (ONE + 'key = "x"', "also needs 'cert'"),
        (f"[groups.a]\n{ONE}[groups.b]\n{ONE}", "a:1 is in two groups"),
    ],
)
def test_a_bad_file_gets_a_message_with_the_cause(content: str | bytes, message: str) -> None:
    with pytest.raises(Unusable, match=f"^p.toml: .*{message}") as raised:
        parse_profile(content if isinstance(content, bytes) else content.encode(), "p.toml")
    assert "SECRET" not in str(raised.value)


def test_loose_permissions_are_reported(tmp_path: Path) -> None:
    path = tmp_path / "p.toml"
    for text, mode, warns in ((ONE, 0o644, False), (ONE + 'password = "x"', 0o640, False), (None, 0o644, True)):
        if text:
            path.write_text(text)
        path.chmod(mode)
        assert ("chmod o-r" in (load_profile(str(path)).warning or "")) == warns
    path.chmod(0o602)
    with pytest.raises(Unusable, match="any user can change"):
        load_profile(str(path))


def test_the_profile_of_the_user_comes_before_that_of_the_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    system, own = tmp_path / "system.toml", tmp_path / ".config/trio-sentinel/profile.toml"
    monkeypatch.setattr(profile, "SYSTEM_PATH", str(system))
    monkeypatch.setenv("HOME", str(tmp_path))
    assert profile.default_path({}) is None
    for path in (system, own):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
        assert profile.default_path({}) == str(path)
