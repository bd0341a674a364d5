"""A database of its own for each test. The server is running: ORION_URL says where (see ../run)."""

import json
import os
import urllib.request
import uuid

import libsql
import pytest


def create_database(variable):
    """Creates a database on the server that an environment variable names. Returns its URL and its name."""
    server = os.environ.get(variable, "").rstrip("/")
    assert server, f"{variable} is not set: start these tests with tests/clients/run"
    name = f"py-{uuid.uuid4()}"
    request = urllib.request.Request(
        f"{server}/_orion/v1/databases",
        data=json.dumps({"name": name}).encode(),
        headers={"content-type": "application/json"},
    )
    with urllib.request.urlopen(request) as reply:
        assert reply.status in (200, 201)
    return f"{server}/{name}/", name


@pytest.fixture(params=range(3))
def postgres_url(request):
    """The PostgreSQL URL of a new, empty database at each member of a group."""
    name = create_database("ORION_GROUP_URL")[1]
    return f"postgresql://test@{os.environ['ORION_POSTGRES'].split()[request.param]}/{name}"


@pytest.fixture(params=range(3))
def redis_url(request):
    """The Redis URL of a new, empty database at each member of a group."""
    name = create_database("ORION_GROUP_URL")[1]
    return f"redis://{name}:unused@{os.environ['ORION_GROUP_REDIS'].split()[request.param]}/0"


@pytest.fixture
def url():
    """The URL of a new, empty database."""
    return create_database("ORION_URL")[0]


@pytest.fixture
def connection(url):
    """A connection to it."""
    connection = libsql.connect(url)
    yield connection
    connection.close()
