import datetime
import ipaddress
import itertools
import os
import pathlib
import types

import pymysql
import pytest
import servers
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

PROGRAMS = pathlib.Path(os.environ["MYSQL_PROGRAMS"])
NUMBERS = itertools.count()

# Longer than the 250 bytes that a short field of the handshake holds.
TOKEN = "a-token-as-long-as-a-jwt-" * 20


@pytest.fixture(scope="session")
def mysql(tmp_path_factory):
    """The port of a real MySQL."""
    with servers.mysql(PROGRAMS, tmp_path_factory.mktemp("mysql")) as port:
        yield port


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    """One node without TLS and without tokens."""
    http, port = servers.free_ports(2)
    with servers.orion(tmp_path_factory.mktemp("orion"), http, f"mysql: {{listen: '127.0.0.1:{port}'}}") as server:
        server.wait()
        server.mysql = port
        yield server


@pytest.fixture
def name(node, mysql):
    """The name of a new database, which both of those servers have."""
    name = f"test{next(NUMBERS)}"
    node.create(name)
    with pymysql.connect(host="127.0.0.1", port=mysql, user="root") as connection:
        connection.query(f"CREATE DATABASE {name} COLLATE utf8mb4_0900_ai_ci")
    return name


def write_certificate(folder):
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.timezone.utc)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "localhost")])
    hosts = x509.SubjectAlternativeName([x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), 1, now - datetime.timedelta(1), now + datetime.timedelta(1))
    pem = serialization.Encoding.PEM
    (folder / "tls.crt").write_bytes(builder.add_extension(hosts, critical=False).sign(key, hashes.SHA256()).public_bytes(pem))
    (folder / "tls.key").write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))


@pytest.fixture(scope="session")
def group(tmp_path_factory):
    """Three nodes with TLS and a token."""
    folder = tmp_path_factory.mktemp("group")
    write_certificate(folder)
    access = servers.Access(TOKEN, folder / "tls.crt", folder / "tls.key")
    with servers.group(folder, access=access) as nodes:
        yield nodes


@pytest.fixture(params=["leader", "follower"])
def login(request, group):
    """What a client needs to reach a new database at one node of the group."""
    name = f"app{next(NUMBERS)}"
    group[0].create(name)
    states = [node.json("GET /_orion/v1/groups/default") for node in group]
    node = next(node for node, it in zip(group, states, strict=True) if (it["state"] == "leader") == (request.param == "leader"))
    return types.SimpleNamespace(port=node.mysql, database=name, token=TOKEN, ca=str(node.access.certificate))
