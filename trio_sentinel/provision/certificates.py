"""The certificate authority and the hosts' certificates. They have the extensions that ``VERIFY_X509_STRICT`` requires,
which Python sets by default."""

from __future__ import annotations

import ipaddress
import secrets
from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID
from msgspec import Struct

from trio_sentinel.model.structs import hiding
from trio_sentinel.model.values import is_ip

AUTHORITY_DAYS: Final = 20 * 365
CLOCK_SKEW: Final = timedelta(days=1)
"""Certificates are backdated, for hosts whose clocks are behind."""


class KeyPair(Struct, frozen=True):
    """A certificate and its private key, in PEM."""

    certificate: str
    key: str

    __repr__ = hiding("key")

    @property
    def expires(self) -> datetime:
        """The end of its validity."""
        return _load(self).not_valid_after_utc


def new_authority(now: datetime) -> KeyPair:
    """A self-signed authority with a name of its own."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = _name(f"trio-sentinel CA {secrets.token_hex(4)}")
    return _pair(_sign(_authority(name, key, now), name, key), key)


def cross_sign(new: KeyPair, old: KeyPair, now: datetime) -> str:
    """A certificate for the `new` authority, signed by the `old` one. Peers that trust only the old one accept a
    certificate of the new one if this follows it."""
    return _pem(_sign(_authority(_load(new).subject, _key(new), now), _load(old).subject, _key(old)))


def issue(authority: KeyPair, host: str, names: Collection[str], now: datetime, days: int) -> KeyPair:
    """A new key, and a certificate for `names`."""
    key = ec.generate_private_key(ec.SECP256R1())
    purposes = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    builder = (
        _builder(_name(host[:64]), key, now, days)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_usage(is_authority=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
        .add_extension(x509.SubjectAlternativeName(map(_general_name, sorted(names))), critical=False)
    )
    return _pair(_sign(builder, _load(authority).subject, _key(authority)), key)


def is_current(pair: KeyPair, authority: KeyPair, names: Collection[str], now: datetime, days: int) -> bool:
    """Whether `issue` gave this certificate for the same arguments, and more than a third of its lifetime is left."""
    certificate, lifetime = _load(pair), timedelta(days=days)
    return (
        certificate.issuer == _load(authority).subject
        and set(certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value)
        == set(map(_general_name, names))
        and pair.expires - certificate.not_valid_before_utc == lifetime + CLOCK_SKEW
        and certificate.not_valid_before_utc <= now < pair.expires - lifetime / 3
    )


def _builder(subject: x509.Name, key: ec.EllipticCurvePrivateKey, now: datetime, days: int) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - CLOCK_SKEW)
        .not_valid_after(now + timedelta(days=days))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _authority(name: x509.Name, key: ec.EllipticCurvePrivateKey, now: datetime) -> x509.CertificateBuilder:
    return (
        _builder(name, key, now, AUTHORITY_DAYS)
        .add_extension(x509.BasicConstraints(ca=True, path_length=1), critical=True)  # 1 allows cross-signing
        .add_extension(_usage(is_authority=True), critical=True)
    )


def _usage(*, is_authority: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _sign(builder: x509.CertificateBuilder, issuer: x509.Name, key: ec.EllipticCurvePrivateKey) -> x509.Certificate:
    identifier = x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key())
    return builder.issuer_name(issuer).add_extension(identifier, critical=False).sign(key, hashes.SHA256())


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _general_name(host: str) -> x509.GeneralName:
    return x509.IPAddress(ipaddress.ip_address(host)) if is_ip(host) else x509.DNSName(host)


def _load(pair: KeyPair) -> x509.Certificate:
    return x509.load_pem_x509_certificate(pair.certificate.encode())


def _key(pair: KeyPair) -> ec.EllipticCurvePrivateKey:
    key = serialization.load_pem_private_key(pair.key.encode(), None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    return key


def _pem(certificate: x509.Certificate) -> str:
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


def _pair(certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> KeyPair:
    encoding, layout = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    return KeyPair(_pem(certificate), key.private_bytes(encoding, layout, serialization.NoEncryption()).decode())
