#!/bin/sh
# Installs this folder on its host, or applies what has changed. Run it as root; it is safe to run again.
# Written by `trio-sentinel init`. For its options: sh install.sh --help
set -eu
folder=$(CDPATH= cd -- "$(dirname -- "$0")" && pwd)
release=@RELEASE@
python=${PYTHON:-$(command -v python3.15 || echo python3)} # a distribution's python3 is often older

fail() {
    printf '%s\n' "$@" >&2
    exit 1
}

[ "$(id -u)" = 0 ] || fail "Run this as root: sudo sh $0"
[ -d /run/systemd/system ] || fail "This host does not run systemd. Run install.sh on the host that the folder is named after."

# A run can outlive its ssh connection. The lock is inherited, and ends with the last process of a run.
umask 077
exec 9>/run/trio-sentinel-install.lock
umask 022
flock --nonblock 9 || { echo "Waiting for another install.sh on this host to finish"; flock 9; }

# Each release has a virtual environment of its own, so running processes keep their code until they are restarted.
if [ ! -e "$release/complete" ]; then
    "$python" -c 'import sys, ensurepip; sys.exit(sys.version_info < (3, 15))' 2>/dev/null ||
        fail "This needs Python 3.15 or later with venv, in a place that all users can read. Nothing was changed." \
            "To choose the Python: PYTHON=/opt/python/bin/python3 sh $0"
    # After an interrupted copy, these can be another release's files, which have the same names.
    [ "$(cat "$folder/requirements.lock" "$folder/@WHEEL@" | sha256sum)" = "@DIGEST@  -" ] ||
        fail "The folder is incomplete. Copy it again: the wheel or requirements.lock does not match install.sh"
    echo "Installing trio-sentinel in $release"
    "$python" -m venv --clear "$release"
    pip="$release/bin/python -m pip --quiet --disable-pip-version-check install"
    $pip --require-hashes --requirement "$folder/requirements.lock" ||
        fail "pip could not install the dependencies. Without a package index, download them elsewhere" \
            "(pip download --requirement requirements.lock --dest DIR), and run:" \
            "PIP_NO_INDEX=1 PIP_FIND_LINKS=DIR sh $0"
    $pip --no-index --no-deps "$folder/@WHEEL@"
    sync --file-system "$release"
    touch "$release/complete"
fi
exec "$release/bin/python" -I -m trio_sentinel.provision.install "$folder" "$@"
