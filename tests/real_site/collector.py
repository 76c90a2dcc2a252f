"""Loopback servers that stand in for Sentry, an OTLP collector, Elastic's APM Server, Datadog's agent and New Relic."""

from __future__ import annotations

import contextlib
import gzip
import io
import ipaddress
import json
import socket
import ssl
import threading
import time
import zlib
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

HOST = "127.0.0.1"
SLOW_EVENT = b'"value":"before a crash"'  # answered late, as a distant Sentry does, so that the next event must wait
DECODERS = {None: bytes, "identity": bytes, "gzip": gzip.decompress, "deflate": zlib.decompress}
REPLIES = {  # by a part of the path
    "method=preconnect": {"return_value": {"redirect_host": HOST}},
    "method=connect": {"return_value": {"agent_run_id": "1"}},
    "/agent_listener/": {"return_value": None},
    "/v0.": {"rate_by_service": {}},
    "/config/": {},
    "/": {"version": "8.15.0"},
}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        decode = DECODERS[self.headers.get("Content-Encoding", "identity").lower()]
        self.server.requests.append((self.path, body := decode(body)))
        if "/envelope/" in self.path and SLOW_EVENT in body:
            time.sleep(0.3)
        reply = json.dumps(next(reply for part, reply in REPLIES.items() if part in self.path)).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)

    def do_GET(self) -> None:
        self.do_POST()

    def do_PUT(self) -> None:
        self.do_POST()

    def log_message(self, *arguments: Any) -> None:
        pass


class Collector:
    """The requests that reached the HTTP and the HTTPS server. New Relic's agent speaks only HTTPS."""

    def __init__(self, folder: Path) -> None:
        self.requests: list[tuple[str, bytes]] = []
        self.certificate = folder / "collector.pem"
        write_certificate(self.certificate)
        self.http, self.https = (ThreadingHTTPServer((HOST, 0), Handler) for _ in range(2))
        self.http.requests = self.https.requests = self.requests
        self.statsd = socket.socket(type=socket.SOCK_DGRAM)
        self.statsd.bind((HOST, 0))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate)
        self.https.socket = context.wrap_socket(self.https.socket, server_side=True)

    def received(self, part: str) -> bytes:
        """Return the joined bodies of the requests whose path contains `part`."""
        return b"\n".join(body for path, body in self.requests if part in path)

    def span_names(self) -> Counter[str]:
        from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

        exports = [ExportTraceServiceRequest.FromString(body) for path, body in self.requests if "/v1/traces" in path]
        scopes = [scope for export in exports for resource in export.resource_spans for scope in resource.scope_spans]
        return Counter(span.name for scope in scopes for span in scope.spans)

    def sentry_events(self) -> list[dict[str, Any]]:
        events = []
        for envelope in (io.BytesIO(body) for path, body in self.requests if "/envelope/" in path):
            envelope.readline()
            while line := envelope.readline():
                if line.strip():
                    header = json.loads(line)
                    item = envelope.read(header["length"])
                    if header["type"] == "event":
                        events.append(json.loads(item))
        return events


@contextlib.contextmanager
def collecting(folder: Path) -> Iterator[Collector]:
    collector = Collector(folder)
    with contextlib.ExitStack() as stack:
        stack.enter_context(collector.statsd)
        for server in (collector.http, collector.https):
            stack.enter_context(server)
            threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
            stack.callback(server.shutdown)
        yield collector


def write_certificate(file: Path) -> None:
    """Write a key and its self-signed certificate for the loopback address."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, HOST)])
    now, day = datetime.now(UTC), timedelta(days=1)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number(), now - day, now + day)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(HOST))]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    file.write_bytes(private + certificate.public_bytes(pem))
