"""``python runtime.py PACKAGES TARGET``: bundle this Python and the installed PACKAGES into the directory TARGET.

The bundle has its own C library and dynamic loader, so it runs in any Linux image of the same architecture once it is
at /opt/trio-sentinel. It sets no environment variables, which the server would inherit. Needs ldd and patchelf.
"""

from __future__ import annotations

import compileall
import py_compile
import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

HOME = Path("/opt/trio-sentinel")
UNUSED = shutil.ignore_patterns(
    *("__pycache__", "site-packages", "config-*", "ensurepip", "idlelib", "pydoc_data", "turtledemo", "venv"),
    *("test", "tests", "_tests", "_test*.so", "tkinter", "_tkinter*", "_curses*", "_dbm*", "_gdbm*", "readline.*"),
)
PROGRAM = f"""\
#!{HOME}/bin/python -I
import sys
from trio_sentinel.__main__ import main
sys.exit(main())
"""


def bundle(packages: Path, target: Path) -> None:
    """Create `target`."""
    source, executable = Path(sysconfig.get_path("stdlib")), Path(sys.executable).resolve()
    stdlib, python = target / "lib" / source.name, target / "bin" / "python"
    shutil.copytree(source, stdlib, ignore=UNUSED)
    shutil.copytree(packages, stdlib / "site-packages", ignore=UNUSED)
    python.parent.mkdir()
    shutil.copy(executable, python)
    (program := python.with_name("trio-sentinel")).write_text(PROGRAM)
    program.chmod(0o755)

    extensions = [source / "lib-dynload" / one.name for one in (stdlib / "lib-dynload").glob("*.so")]
    libraries = _libraries([executable, *extensions, *packages.rglob("*.so")])
    libraries.setdefault("libgcc_s.so.1", libraries["libc.so.6"].with_name("libgcc_s.so.1"))  # for pthread_exit
    for name, path in libraries.items():
        shutil.copy(path, target / "lib" / name)
    # The RPATH of an executable applies to everything it loads, except to files that have a search path of their own.
    for path in target.rglob("*.so*"):
        if path.is_file() and _run("patchelf", "--print-rpath", path).strip():
            _run("patchelf", "--remove-rpath", path)
    loader = next(name for name in libraries if name.startswith("ld"))
    _run("patchelf", "--set-interpreter", HOME / "lib" / loader, "--force-rpath", "--set-rpath", HOME / "lib", python)

    # Containers are read-only, so every start would compile again. Copying changes the times of the files.
    mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
    if not compileall.compile_dir(stdlib, ddir=HOME / "lib" / source.name, quiet=1, invalidation_mode=mode):
        sys.exit("Some modules could not be compiled")


def _libraries(programs: list[Path]) -> dict[str, Path]:
    """The shared libraries that these files need, by name."""
    found = re.findall(r"(?:=> |^\t)(/\S+) \(0x", _run("ldd", *programs), re.MULTILINE)
    return {Path(path).name: Path(path) for path in reversed(found)}


def _run(*words: str | Path) -> str:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


if __name__ == "__main__":
    bundle(*map(Path, sys.argv[1:]))
