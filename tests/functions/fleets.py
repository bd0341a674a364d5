"""A plugin for pytest: a fleet with tokens and the ports of the experimental wings."""

import collections
import contextlib
import itertools
import json
import subprocess
import urllib.request

import pytest
import servers

NUMBERS = itertools.count()
Target = collections.namedtuple("Target", "name token server")
WINGS = ["bolt", "cql", "aql"]


@pytest.fixture(scope="session")
def fleet(tmp_path_factory):
    """A group of three that has the databases, and a node of another group."""
    folder = tmp_path_factory.mktemp("fleet")
    ports = servers.free_ports(19)
    peers = [f"127.0.0.1:{port}" for port in ports[16:]]

    def token(*words):
        done = subprocess.run([servers.ORION, "token", *words], cwd=folder, check=True, capture_output=True, text=True)
        return done.stdout.strip()

    token("keys")
    token("keys", "server")
    admin = token("create", "--admin")
    common = [f"object_store: {{url: 'file://{folder}/objects'}}", "fleet: {name: main}", "default_database: ''"]
    common.append(f"auth: {{public_key_files: [{folder}/orion-token.pub], signing_key_file: {folder}/server.key}}")
    own = [["group: a", f"cluster: {{listen: '{peer}', peers: {peers}}}"] for peer in peers] + [["group: b"]]
    with contextlib.ExitStack() as stack:
        nodes = []
        for (http, *others), lines in zip(itertools.batched(ports[:16], 4, strict=True), own, strict=True):
            wings = dict(zip(WINGS, others, strict=True))
            lines += [f"{wing}: {{listen: '127.0.0.1:{port}'}}" for wing, port in wings.items()]
            node = stack.enter_context(servers.orion(folder / str(http), http, *common, *lines))
            node.ports, node.options = wings, ["--token", admin]
            node.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            node.opener.addheaders = [("authorization", f"Bearer {admin}")]
            nodes.append(node)
        for node in nodes:
            node.wait()
        yield nodes, token


def version(target):
    """The present version of its database."""
    return str(json.load(target.server.opener.open(f"{target.server.url}/_orion/v1/databases/{target.name}"))["version"])


def leads(node):
    lines = node.opener.open(f"{node.url}/metrics").read().decode().splitlines()
    return any(line.startswith("orion_group_leader") and line.endswith(" 1") for line in lines)


@pytest.fixture(params=["follower", "fleet"])
def target(request, fleet):
    """A new database, and a node that must pass its writes on."""
    (*members, outsider), token = fleet
    name = f"tenant{next(NUMBERS)}"
    servers.eventually(lambda: members[0].db("create", name, "--group", "a"))
    node = outsider if request.param == "fleet" else next(member for member in members if not leads(member))
    return Target(name, token("create", "-d", name), node)
