"""Authentication and TLS against real servers. No credential may appear in a log, an error or an error report."""

from __future__ import annotations

import base64
import binascii
import gc
import ipaddress
import json
import logging
import secrets
import sys
import traceback
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from django.core.exceptions import ImproperlyConfigured
from django.views.debug import ExceptionReporter

from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.transports import (
    BrokerSubscription,
    BrokerUnavailable,
    Outgoing,
    get_transport,
    nats_connection,
    reset_transports,
)
from django_pgbus.conf import get_settings, problems
from tests.support.nats_cluster import HOST, NatsCluster
from tests.support.pages import blocks_of

# Random, because a debug page shows the source code around each frame.
RIGHT, WRONG = f"s{secrets.token_hex(12)}", f"s{secrets.token_hex(12)}"


def configure(settings, broker, **more):
    settings.DEBUG = True  # Django then shows every local variable.
    settings.PGBUS = {"ORIGIN": "shop", "BROKERS": {"default": {"TIMEOUT": 30} | broker}, **more}


def report_of_failure(expected):
    """Call the broker, and return everything that an error report could show about the failure."""
    try:
        get_transport().status()
    except expected:
        kind, error, frames = sys.exc_info()
    else:
        pytest.fail("The call succeeded.")
    with_locals = traceback.TracebackException(kind, error, frames, capture_locals=True)
    return "".join([*with_locals.format(), ExceptionReporter(None, kind, error, frames).get_traceback_html()])


def assert_no_secret(*texts):
    assert not [text for text in texts if RIGHT in text or WRONG in text]


@pytest.mark.parametrize(
    ("server_config", "key", "more"),
    [("user: shop, password: {}", "PASSWORD", {"USER": "shop"}), ("token: {}", "TOKEN", {})],
    ids=["password", "token"],
)
def test_credentials_are_used_and_never_shown(nats_installed, settings, caplog, server_config, key, more):
    caplog.set_level(logging.DEBUG)
    with NatsCluster(config=f"authorization {{ timeout: 30, {server_config.format(RIGHT)} }}") as server:
        configure(settings, server.broker_settings(**more, **{key: WRONG}))
        refused = report_of_failure(BrokerUnavailable)
        assert "Authorization Violation" in refused
        configure(settings, server.broker_settings(**more, **{key: RIGHT}))
        assert get_transport().status().messages == 0
        server.kill(0)
        lost = report_of_failure(BrokerUnavailable)
    shown = repr((get_settings(), get_config(), get_transport(), vars(get_transport())))
    reset_transports()
    gc.collect()
    assert_no_secret(refused, lost, shown, caplog.text)
    assert not [record for record in caplog.records if record.exc_info and record.name.startswith(("nats", "asyncio"))]


@pytest.mark.parametrize(
    ("broker", "more"),
    [({"REPLICAS": 0}, {}), ({"TOKEN": WRONG.encode()}, {}), ({}, {"THREADS": 0}), ({}, {"INBOXES": [RIGHT]})],
)
def test_a_mistake_in_the_settings_shows_no_credential(settings, broker, more):
    configure(settings, {"SERVERS": ["nats://broker.invalid"], "USER": "shop", "PASSWORD": RIGHT} | broker, **more)
    if "INBOXES" in more:  # Django's own table of settings would show this value.
        assert_no_secret(repr(list(problems(settings.PGBUS))))
    else:
        assert_no_secret(report_of_failure((ImproperlyConfigured, ValueError)))


@pytest.mark.parametrize(
    "url", ["nats://shop:{}@broker.invalid", "{}@broker.invalid", "nats://shop:{}", "nats://h?t={}"]
)
def test_credentials_in_a_url_are_refused_and_not_repeated(settings, url):
    configure(settings, {"SERVERS": [url.format(RIGHT)]})
    with pytest.raises(ImproperlyConfigured) as caught:
        get_config()
    assert_no_secret(*traceback.TracebackException.from_exception(caught.value, capture_locals=True).format())


def test_a_credentials_file_without_a_jwt_is_refused(settings, nats_broker, tmp_path, monkeypatch):
    # nkeys need not be installed, because the file is checked first.
    monkeypatch.setattr("django_pgbus.brokers.transports.nats.find_spec", lambda name: name)
    path = tmp_path / "shop.creds"
    path.write_text(f"-----BEGIN USER NKEY SEED-----\n{RIGHT}\n------END USER NKEY SEED------\n")
    configure(settings, nats_broker | {"CREDENTIALS_FILE": path})
    with pytest.raises(BrokerUnavailable, match="JWT") as caught:
        get_transport().status()
    assert_no_secret(str(caught.value))


def test_the_guides_permissions_suffice_and_keep_the_databases_apart(nats_installed, settings):
    (config,) = [block.text for block in blocks_of("guides/multiple-databases.md") if "authorization {" in block.text]
    inbox = BrokerSubscription("east~default", "pgbus.east.>")

    def connect(user, origin=None, **options):
        configure(settings, server.broker_settings(USER=user, PASSWORD=RIGHT, **options), ORIGIN=origin or user)
        return get_transport()

    with NatsCluster(config=f"SHOP_PASSWORD: {RIGHT}\nEAST_PASSWORD: {RIGHT}\n{config}") as server:
        assert connect("shop").send([Outgoing("a", "pgbus.east.jobs.0", b"{}")])[0].state == "stored"
        east = connect("east")
        assert east.claim(inbox, "this database")
        east.acknowledge(fetched := east.fetch(inbox, 1, 30))
        assert [message.id for message in fetched] == ["a"]
        assert not east.recover(inbox, [fetched[0].broker_id])
        assert east.recover(inbox, ["pgbus:99:1"])  # This replaces the consumer.
        with pytest.raises(BrokerUnavailable, match="permissions"):
            east.fetch(BrokerSubscription(inbox.name, "pgbus.west.>"), 1, 0)

        shop = connect("shop")
        assert shop.subscriptions() == [inbox]
        assert shop.status(inbox).messages == 1
        with pytest.raises(BrokerUnavailable, match="permissions"):
            shop.fetch(inbox, 1, 0)
        with pytest.raises(BrokerUnavailable, match=r"subscription to ._inbox\.east"):
            connect("shop", origin="east", TIMEOUT=2).status()


def new_nkey(prefix):
    """Return a key pair, its public name and its seed, in the encoding of NATS."""

    def encode(raw):
        return base64.b32encode(raw + binascii.crc_hqx(raw, 0).to_bytes(2, "little")).decode().rstrip("=")

    key, kind = ed25519.Ed25519PrivateKey.generate(), ord(prefix) - ord("A")
    seed = bytes([18 << 3 | kind >> 2, (kind & 3) << 6]) + key.private_bytes_raw()
    return SimpleNamespace(
        key=key, name=encode(bytes([kind << 3]) + key.public_key().public_bytes_raw()), seed=encode(seed)
    )


def jwt(issuer, subject, kind, **claims):
    def encode(raw):
        return base64.urlsafe_b64encode(raw).decode().rstrip("=")

    body = {"iss": issuer.name, "sub": subject.name, "iat": 1, "nats": {"type": kind, "version": 2, **claims}}
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"typ": "JWT", "alg": "ed25519-nkey"}, body))
    return f"{signed}.{encode(issuer.key.sign(signed.encode()))}"


def test_a_credentials_file_authenticates_and_is_never_shown(nats_installed, settings, tmp_path):
    pytest.importorskip("nkeys")
    operator, system, account, user, stranger = map(new_nkey, "OAAUU")
    unlimited = dict.fromkeys(("subs", "data", "payload"), -1)
    limits = unlimited | dict.fromkeys(("conn", "disk_storage", "mem_storage", "streams", "consumer"), -1)
    accounts = {
        system.name: jwt(operator, system, "account"),
        account.name: jwt(operator, account, "account", limits=limits),
    }
    config = (
        f"operator: {jwt(operator, operator, 'operator')}\nsystem_account: {system.name}\n"
        f"resolver: MEMORY\nresolver_preload: {json.dumps(accounts)}"
    )
    path = tmp_path / "shop.creds"

    def write(seed, newline="\n"):
        parts = {"NATS USER JWT": jwt(account, user, "user", **unlimited), "USER NKEY SEED": seed}
        text = "".join(f"-----BEGIN {name}-----\n{part}\n------END {name}------\n\n" for name, part in parts.items())
        path.write_text(text, newline=newline)

    write(user.seed)
    with NatsCluster(config=config) as server:
        configure(settings, server.broker_settings(CREDENTIALS_FILE=path))
        for seed in (stranger.seed, user.seed[:-9]):
            write(seed)
            assert seed not in report_of_failure(BrokerUnavailable)
        for number, newline in enumerate(("\n", "\r\n")):
            write(user.seed, newline)  # The file is read again for each connection.
            transport, inbox = get_transport(), BrokerSubscription("east~default", "pgbus.east.>")
            transport.send([Outgoing(str(number), "pgbus.east.jobs.0", b"{}")])
            assert [message.id for message in transport.fetch(inbox, 1, 30)] == [str(number)]
            transport.close()


def write_certificate(folder, name):
    """Write a self-signed certificate for the loopback address, and return its path and its key's path."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    certificate = (
        x509.CertificateBuilder(subject, subject, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(HOST))]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem, paths = serialization.Encoding.PEM, (folder / f"{name}.crt", folder / f"{name}.key")
    paths[0].write_bytes(certificate.public_bytes(pem))
    paths[1].write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    return paths


def test_tls_verifies_both_sides(nats_installed, settings, tmp_path):
    (ours, our_key), (theirs, their_key) = write_certificate(tmp_path, "client"), write_certificate(tmp_path, "server")
    tls = f'tls {{ cert_file: "{theirs}", key_file: "{their_key}", ca_file: "{ours}", verify: true, timeout: 30 }}'
    valid = {"TLS_CA": theirs, "TLS_CERT": ours, "TLS_KEY": our_key}
    with NatsCluster(config=tls) as server:
        for mistake in (
            {"TLS_CA": ours},
            {"TLS_CERT": None, "TLS_KEY": None},
            {"TLS_CA": tmp_path / "missing"},
        ):
            configure(settings, server.broker_settings(**valid | mistake))
            with pytest.raises(BrokerUnavailable):
                get_transport().status()
        configure(settings, server.broker_settings(**valid))
        assert get_transport().status().messages == 0


def test_tls_can_begin_before_the_greeting(nats_installed, settings, tmp_path):
    certificate, key = write_certificate(tmp_path, "server")
    tls = f'tls {{ cert_file: "{certificate}", key_file: "{key}", handshake_first: true, timeout: 30 }}'
    with NatsCluster(config=tls) as server:
        configure(settings, server.broker_settings(TLS_CA=certificate, TLS_HANDSHAKE_FIRST=True))
        assert get_transport().status().messages == 0


def test_a_server_that_is_too_old_is_refused(settings, nats_broker, monkeypatch):
    monkeypatch.setattr(nats_connection, "MIN_SERVER_VERSION", (99, 0))
    configure(settings, nats_broker)
    with pytest.raises(BrokerUnavailable, match=r"NATS 99\.0 or later"):
        get_transport().status()


def test_tls_never_falls_back_to_plain_text(settings, nats_broker, tmp_path):
    for asks in (
        {"SERVERS": nats_broker["SERVERS"][0].replace("nats:", "tls:")},
        {"TLS_CA": write_certificate(tmp_path, "ca")[0]},
        {"TLS_HANDSHAKE_FIRST": True},
    ):
        configure(settings, nats_broker | asks)
        with pytest.raises(BrokerUnavailable):
            get_transport().status()
