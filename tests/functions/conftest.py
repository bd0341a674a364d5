import itertools
import os
import random

import psycopg
import pytest
import servers

SEED = int(os.environ.get("ORION_SEED", "20270104"))
NUMBERS = itertools.count()


def pytest_report_header():
    return f"ORION_SEED={SEED}"


@pytest.fixture
def rng():
    return random.Random(SEED)


@pytest.fixture(scope="session")
def ports():
    return dict(zip(["http", "postgres", "redis"], servers.free_ports(3), strict=True))


@pytest.fixture(scope="session")
def server(tmp_path_factory, ports):
    postgres = f"postgres: {{listen: '127.0.0.1:{ports['postgres']}', dialect: postgres}}"
    redis = f"redis: {{listen: '127.0.0.1:{ports['redis']}'}}"
    with servers.orion(tmp_path_factory.mktemp("orion"), ports["http"], postgres, redis) as server:
        server.wait()
        yield server


@pytest.fixture
def name(server):
    """The name of a new database."""
    name = f"test{next(NUMBERS)}"
    server.create(name)
    return name


@pytest.fixture
def db(server, name):
    return server.database(name)


@pytest.fixture(scope="session")
def postgis(tmp_path_factory):
    with servers.postgres(os.environ["POSTGRES_PROGRAMS"], tmp_path_factory.mktemp("postgis")) as port:
        url = f"postgresql://test@127.0.0.1:{port}"
        with psycopg.connect(f"{url}/postgres", autocommit=True) as admin:
            yield url, admin


@pytest.fixture
def both(postgis, ports, name):
    """Connections to a new database of Orion in PostgreSQL's dialect, and to one of PostgreSQL with PostGIS."""
    url, admin = postgis
    admin.execute(f"CREATE DATABASE {name}")
    with (
        psycopg.connect(f"postgresql://test@127.0.0.1:{ports['postgres']}/{name}", autocommit=True) as ours,
        psycopg.connect(f"{url}/{name}", autocommit=True) as theirs,
    ):
        for connection in (ours, theirs):
            connection.execute("CREATE EXTENSION IF NOT EXISTS postgis")
        yield ours, theirs


@pytest.fixture(scope="session")
def pgvector(tmp_path_factory):
    with servers.postgres(os.environ["PGVECTOR_PROGRAMS"], tmp_path_factory.mktemp("pgvector")) as port:
        yield f"postgresql://test@127.0.0.1:{port}"


@pytest.fixture
def with_pgvector(pgvector, ports, name):
    """The same with pgvector."""
    with psycopg.connect(f"{pgvector}/postgres", autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name}")
    with (
        psycopg.connect(f"postgresql://test@127.0.0.1:{ports['postgres']}/{name}", autocommit=True) as ours,
        psycopg.connect(f"{pgvector}/{name}", autocommit=True) as theirs,
    ):
        for connection in (ours, theirs):
            connection.execute("CREATE EXTENSION vector")
        yield ours, theirs
