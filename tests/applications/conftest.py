"""A new database for each test, in Orion or in a real server, and the programs that are not Python's."""

import dataclasses
import os
import pathlib
import subprocess

import psycopg
import pymysql
import pytest
import servers

HERE = pathlib.Path(__file__).parent
USERS = {"postgres": "test", "mysql": "root"}
# No application may report to its vendor.
NO_TELEMETRY = {"DO_NOT_TRACK": "true", "MLFLOW_DISABLE_TELEMETRY": "true", "REDGATE_DISABLE_TELEMETRY": "true"}


@dataclasses.dataclass
class Site:
    """The database and the folder of one installation of an application."""

    dialect: str
    port: int
    name: str
    folder: pathlib.Path

    def url(self, **schemes):
        return f"{schemes[self.dialect]}://{USERS[self.dialect]}@127.0.0.1:{self.port}/{self.name}"

    def run(self, *command, **variables):
        """Runs a program in the folder, with the database's address in its environment. Returns its output."""
        address = {"DIALECT": self.dialect, "DB_PORT": str(self.port), "DB_NAME": self.name}
        env = os.environ | NO_TELEMETRY | address | {"DB_USER": USERS[self.dialect]} | variables
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        done = subprocess.run(command, cwd=self.folder, env=env, timeout=900, check=False, **pipes)
        if done.returncode != 0:
            pytest.fail(f"{command} ended with {done.returncode}:\n{done.stdout[-20000:]}", pytrace=False)
        return done.stdout


def pytest_addoption(parser):
    parser.addoption("--real", action="store_true", help="use a real PostgreSQL and a real MySQL instead of Orion")


def program(name):
    return pathlib.Path(subprocess.check_output([HERE.parent / "program", name], text=True).strip())


@pytest.fixture(scope="session")
def orion(tmp_path_factory):
    """This and the next two fixtures yield a function that creates a database and returns its port."""
    http, *others = servers.free_ports(3)
    ports = dict(zip(USERS, others, strict=True))
    postgres = f"postgres: {{listen: '127.0.0.1:{ports['postgres']}', dialect: postgres}}"
    mysql = f"mysql: {{listen: '127.0.0.1:{ports['mysql']}'}}"
    with servers.orion(tmp_path_factory.mktemp("orion"), http, postgres, mysql) as server:
        server.wait()

        def create(dialect, name):
            server.create(name)
            return ports[dialect]

        yield create


@pytest.fixture(scope="session")
def postgres(tmp_path_factory):
    with servers.postgres(program("postgres").parent, tmp_path_factory.mktemp("postgres")) as port:

        def create(dialect, name):
            with psycopg.connect(f"postgresql://{USERS[dialect]}@127.0.0.1:{port}/postgres", autocommit=True) as admin:
                admin.execute(f"CREATE DATABASE {name}")
            return port

        yield create


@pytest.fixture(scope="session")
def mysql(tmp_path_factory):
    with servers.mysql(program("mysqld").parent, tmp_path_factory.mktemp("mysql")) as port:

        def create(dialect, name):
            with pymysql.connect(host="127.0.0.1", port=port, user=USERS[dialect]) as admin:
                admin.query(f"CREATE DATABASE {name} COLLATE utf8mb4_0900_ai_ci")
            return port

        yield create


@pytest.fixture(params=list(USERS))
def site(request, tmp_path):
    dialect = request.param
    name = f"{request.node.originalname.removeprefix('test_')}_{dialect}"
    create = request.getfixturevalue(dialect if request.config.getoption("real") else "orion")
    return Site(dialect, create(dialect, name), name, tmp_path)


@pytest.fixture(scope="session")
def java(tmp_path_factory):
    """The command that runs a source file with the libraries of pom.xml."""
    libraries = tmp_path_factory.mktemp("java") / "classpath"
    goal = ["dependency:build-classpath", f"-Dmdep.outputFile={libraries}"]
    subprocess.run([program("mvn"), "--quiet", "--file", HERE / "java/pom.xml", *goal], check=True)
    return [program("java"), "-enableassertions", "--class-path", f"@{libraries}"]


@pytest.fixture(scope="session")
def debian():
    """A function that installs Debian's packages if they are missing."""

    def install(*packages):
        if subprocess.run(["dpkg", "--status", *packages], capture_output=True, check=False).returncode == 0:
            return
        assert os.geteuid() == 0, f"install Debian's packages {' '.join(packages)}"
        subprocess.run(["apt-get", "-qq", "update"], check=True)
        command = ["apt-get", "-qq", "install", "-y", "--no-remove", "--no-install-recommends", *packages]
        subprocess.run(command, env=os.environ | {"DEBIAN_FRONTEND": "noninteractive"}, check=True)

    return install
