"""TLS contexts from the ``tls-*`` directives, with the errors of redis-sentinel (protocol/configuration.md 1.7).

Both sides verify certificates with the configured authorities. Host names in certificates are not checked, because
sentinels connect to addresses; redis-sentinel does the same.
"""

from __future__ import annotations

import ssl
import warnings
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from msgspec import Struct

from trio_sentinel.adapters.expiry import read_expiry
from trio_sentinel.errors import StartupError
from trio_sentinel.files import check_small
from trio_sentinel.reports.certificates import CertificateReport
from trio_sentinel.wire.conf.directives import Directives

FAILED: Final = "Failed to configure TLS. Check logs for more info."
NO_AUTHORITY: Final = (
    "Either tls-ca-cert-file or tls-ca-cert-dir must be specified "
    "when tls-cluster, tls-replication or tls-auth-clients are enabled!"
)
BAD_PROTOCOLS: Final = (
    "Invalid tls-protocols specified. Use a combination of 'TLSv1', 'TLSv1.1', 'TLSv1.2' and 'TLSv1.3'."
)

_VERSIONS: Final = {
    "tlsv1": (ssl.TLSVersion.TLSv1, ssl.OP_NO_TLSv1),
    "tlsv1.1": (ssl.TLSVersion.TLSv1_1, ssl.OP_NO_TLSv1_1),
    "tlsv1.2": (ssl.TLSVersion.TLSv1_2, ssl.OP_NO_TLSv1_2),
    "tlsv1.3": (ssl.TLSVersion.TLSv1_3, ssl.OP_NO_TLSv1_3),
}
OUT_OF_DATE: Final = (9, 10)
"""OpenSSL's codes for a certificate that is not yet valid, or has expired."""
_CLIENT_CHECKS: Final = {"yes": ssl.CERT_REQUIRED, "optional": ssl.CERT_OPTIONAL, "no": ssl.CERT_NONE}


class TlsContexts(Struct, frozen=True, kw_only=True):
    """The contexts for the client port and for links (None unless ``tls-replication``), and the warnings."""

    server: ssl.SSLContext
    client: ssl.SSLContext | None
    warnings: tuple[str, ...]
    certificates: tuple[CertificateReport, ...] = ()


def make_contexts(directives: Directives) -> TlsContexts | None:
    """The contexts that the directives ask for; None when nothing uses TLS.

    Raises:
        StartupError: with the lines for the log.
    """
    if not (directives.tls_port or directives.tls_replication or directives.tls_cluster):
        return None
    _check(directives)
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.verify_mode = _CLIENT_CHECKS[directives.tls_auth_clients]
    _load_certificate(server, directives.tls_cert_file, directives.tls_key_file, directives.tls_key_file_pass)
    _configure(server, directives)
    odd = [f"Peers will reject this sentinel: {problem}" for problem in _out_of_date(directives)]
    client = replication_context(directives) if directives.tls_replication else None
    chains = directives.tls_cert_file, None if client is None else _client_pair(directives)[0]
    certificates = read_expiry(chains, directives.tls_ca_cert_file)
    return TlsContexts(server=server, client=client, warnings=tuple(odd), certificates=certificates)


def replication_context(directives: Directives) -> ssl.SSLContext:
    """The context with which a server or sentinel that has these directives connects to others. Raises StartupError."""
    from trio_sentinel.follow.tls import client_context  # a start without TLS does not need that package

    with _loading_authorities():
        context = client_context(cafile=directives.tls_ca_cert_file or None, capath=directives.tls_ca_cert_dir or None)
    _load_certificate(context, *_client_pair(directives))
    _configure(context, directives)
    return context


@contextmanager
def _loading_authorities() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise StartupError(f"Failed to configure CA certificate(s) file/directory: {_words(error)}", FAILED) from error


def renew_contexts(directives: Directives) -> TlsContexts:
    """The contexts for a sentinel that runs. Unlike at a start, a certificate that no peer would accept now is refused:
    the one in use may be better."""
    contexts = make_contexts(directives)
    assert contexts is not None
    for problem in _out_of_date(directives):
        raise StartupError(f"Failed to load certificate: {problem}", FAILED)
    return contexts


def _out_of_date(directives: Directives) -> Iterator[str]:
    """The own certificates that are not valid now."""
    own = (directives.tls_cert_file, directives.tls_key_file, directives.tls_key_file_pass)
    for pair in {own, _client_pair(directives)}:
        with suppress(OSError, ValueError):
            if (problem := _problem_with_dates(*pair)) is not None:
                yield f"{pair[0]}: {problem}"


def fingerprint(directives: Directives) -> tuple[tuple[int, int, int] | None, ...]:
    """Changes whenever a file that `make_contexts` reads is written or replaced (files in a directory of authorities
    are found by OpenSSL when it needs them)."""
    return tuple(map(_stamp, _files(directives)))


def _files(directives: Directives) -> list[str]:
    names = (
        directives.tls_cert_file,
        directives.tls_key_file,
        directives.tls_client_cert_file,
        directives.tls_client_key_file,
        directives.tls_ca_cert_file,
        directives.tls_dh_params_file,
    )
    return [name for name in names if name]


def _stamp(path: str) -> tuple[int, int, int] | None:
    try:
        about = Path(path).stat()
    except OSError:
        return None
    return about.st_mtime_ns, about.st_size, about.st_ino


def _check(directives: Directives) -> None:
    if not directives.tls_cert_file:
        raise StartupError("No tls-cert-file configured!", FAILED)
    if not directives.tls_key_file:
        raise StartupError("No tls-key-file configured!", FAILED)
    verifies = directives.tls_auth_clients != "no" or directives.tls_cluster or directives.tls_replication
    if verifies and not (directives.tls_ca_cert_file or directives.tls_ca_cert_dir):
        raise StartupError(NO_AUTHORITY, FAILED)
    for path in _files(directives):
        try:
            check_small(path)
        except OSError as error:
            raise StartupError(f"Failed to load {path}: {error.strerror}", FAILED) from None


def _client_pair(directives: Directives) -> tuple[str, str, str]:
    """Certificate, key and password for links: those of ``tls-client-*`` if both files are set."""
    if directives.tls_client_cert_file and directives.tls_client_key_file:
        return directives.tls_client_cert_file, directives.tls_client_key_file, directives.tls_client_key_file_pass
    return directives.tls_cert_file, directives.tls_key_file, directives.tls_key_file_pass


def _load_certificate(context: ssl.SSLContext, certificate: str, key: str, password: str) -> None:
    try:
        # Always pass a password, if only an empty one: otherwise OpenSSL would ask for it at the terminal and block.
        context.load_cert_chain(certificate, key, password=lambda: password)
    except (OSError, ValueError) as error:
        if (problem := _problem_with_certificate(certificate)) is not None:
            raise StartupError(f"Failed to load certificate: {certificate}: {problem}", FAILED) from error
        raise StartupError(f"Failed to load private key: {key}: {_words(error)}", FAILED) from error


def _problem_with_certificate(path: str) -> str | None:
    """What is wrong with the certificate file; None when the key is. `ssl` reports both alike."""
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_verify_locations(cadata=_first_certificate(path))
    except (OSError, ValueError) as error:
        return _words(error)
    return None


def _first_certificate(path: str) -> bytes:
    """The certificate that is shown; those of authorities may follow in the file. Raises OSError or ValueError."""
    text = Path(path).read_text("ascii", "replace")
    end = "-----END CERTIFICATE-----"
    begin = text.find("-----BEGIN CERTIFICATE-----")
    stop = text.find(end, begin)
    if begin < 0 or stop < 0:
        raise ValueError("no start line")
    return ssl.PEM_cert_to_DER_cert(text[begin : stop + len(end)])


def _problem_with_dates(certificate: str, key: str, password: str) -> str | None:
    """Why the certificate is not valid now: expired, or not yet valid. `ssl` tells it only to the other side of a
    connection, so each side verifies the other once, in memory; a certificate may be good for one side only."""
    trusted = _first_certificate(certificate)
    for client_verifies in (True, False):
        server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        client.check_hostname = False
        for context, verifies in ((client, client_verifies), (server, not client_verifies)):
            _load_certificate(context, certificate, key, password)
            context.load_verify_locations(cadata=trusted)
            context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # no authority is asked
            context.verify_mode = ssl.CERT_REQUIRED if verifies else ssl.CERT_NONE
        try:
            _shake(server, client)
        except ssl.SSLCertVerificationError as error:
            if error.verify_code in OUT_OF_DATE:
                return error.verify_message
        except ssl.SSLError:
            pass  # other reasons do not concern the dates
    return None


def _shake(server: ssl.SSLContext, client: ssl.SSLContext) -> None:
    """A handshake in memory. Raises `ssl.SSLError`."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = (client.wrap_bio(down, up), server.wrap_bio(up, down, server_side=True))
    for _ in range(3):
        for side in sides:
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()


def _configure(context: ssl.SSLContext, directives: Directives) -> None:
    """Set everything but the certificate."""
    _choose_versions(context, directives.tls_protocols)
    authority, directory = directives.tls_ca_cert_file or None, directives.tls_ca_cert_dir or None
    if (authority or directory) and context.protocol is ssl.PROTOCOL_TLS_SERVER:
        with _loading_authorities():
            context.load_verify_locations(authority, directory)
    if directives.tls_ciphers:
        try:
            context.set_ciphers(directives.tls_ciphers)
        except ssl.SSLError as error:
            raise StartupError(f"Failed to configure ciphers: {directives.tls_ciphers}", FAILED) from error
    if directives.tls_ciphersuites:
        try:
            context.set_ciphersuites(directives.tls_ciphersuites)
        except ssl.SSLError as error:
            raise StartupError(f"Failed to configure ciphersuites: {directives.tls_ciphersuites}", FAILED) from error
    if directives.tls_prefer_server_ciphers:
        context.options |= ssl.OP_CIPHER_SERVER_PREFERENCE
    else:
        context.options &= ~ssl.OP_CIPHER_SERVER_PREFERENCE
    context.options |= getattr(ssl, "OP_NO_RENEGOTIATION", 0)
    if not directives.tls_session_caching:
        context.options |= ssl.OP_NO_TICKET
        if context.protocol is ssl.PROTOCOL_TLS_SERVER:
            context.num_tickets = 0
    if directives.tls_dh_params_file and context.protocol is ssl.PROTOCOL_TLS_SERVER:
        try:
            context.load_dh_params(directives.tls_dh_params_file)
        except OSError as error:
            path = directives.tls_dh_params_file
            raise StartupError(f"Failed to load DH params file: {path}: {_words(error)}", FAILED) from error


def _choose_versions(context: ssl.SSLContext, words: str) -> None:
    names = words.lower().split() or ["tlsv1.2", "tlsv1.3"]
    if not all(name in _VERSIONS for name in names):
        raise StartupError(BAD_PROTOCOLS, FAILED)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # the configuration names old versions
        chosen = sorted(_VERSIONS[name][0] for name in names)
        context.minimum_version, context.maximum_version = chosen[0], chosen[-1]
        for name, (_, without) in _VERSIONS.items():
            if name not in names:
                context.options |= without


def _words(error: Exception) -> str:
    """The text of an error of OpenSSL or the system, without file names and line numbers of their sources."""
    reason = getattr(error, "reason", None)
    if reason:
        return str(reason).replace("_", " ").lower()
    return getattr(error, "strerror", None) or str(error)
