"""The members of a group, as processes that can be stopped, killed and started with another program."""

import contextlib
import json
import pathlib
import subprocess
import tempfile
from collections.abc import Iterator

import doors
import servers

PORTS = ["postgres", "mysql", "redis", "grpc"]


class Member(doors.Node):
    def __init__(self, folder: pathlib.Path, group: str, settings: dict) -> None:
        names = ["http", *PORTS]
        super().__init__(folder, dict(zip(names, servers.free_ports(len(names)), strict=True)))
        self.group, self.home = group, folder / f"{group}-{self.ports['http']}"
        self.home.mkdir()
        config = {name: {"listen": f"127.0.0.1:{self.ports[name]}"} for name in PORTS}
        config["postgres"]["dialect"] = "postgres"
        config |= {"group": group, "listen": f"127.0.0.1:{self.ports['http']}", "data_dir": f"{self.home}/data"}
        config |= {
            "object_store": {"url": f"file://{folder}/objects"},
            "default_database": "",
            "log": {"filter": "warn"},
        }
        config["auth"] = {"public_key_files": [f"{folder}/orion-token.pub"], "signing_key_file": f"{folder}/server.key"}
        (self.home / "orion.yaml").write_text(json.dumps(config | settings))

    def start(self, program: str = servers.ORION) -> None:
        with open(self.home / "log", "a") as log:
            self.process = subprocess.Popen(
                [program, "server", "--config", self.home / "orion.yaml"], stdout=log, stderr=log
            )

    def wait(self) -> None:
        servers.eventually(lambda: self.http("GET /readyz"))

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def lead(self) -> None:
        servers.eventually(lambda: self.orion("group", "set-leader", self.group, self.state()["node"]))

    def state(self) -> dict:
        return self.json(f"GET /_orion/v1/groups/{self.group}")

    def total(self, metric: str) -> float:
        lines = self.http("GET /metrics").decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith((f"{metric} ", f"{metric}{{")))


@contextlib.contextmanager
def groups(names: list[str], program: str = servers.ORION, **settings: object) -> Iterator[list[list[Member]]]:
    """Groups of three with tokens and one object store. Their folder stays after a failure, for the logs."""
    # /tmp may be in memory.
    keeper = tempfile.TemporaryDirectory(prefix="orion-endurance-", dir="/var/tmp", delete=False)
    folder, started = pathlib.Path(keeper.name), []
    print(f"The logs are in {folder}.")
    for words in [], ["server"]:
        subprocess.run([servers.ORION, "token", "keys", *words], cwd=folder, check=True, capture_output=True)
    with contextlib.ExitStack() as stack:
        for name in names:
            peers = [f"127.0.0.1:{port}" for port in servers.free_ports(3)]
            members = [Member(folder, name, settings | {"cluster": {"listen": peer, "peers": peers}}) for peer in peers]
            for member in members:
                member.start(program)
                stack.callback(member.kill)
            for member in members:
                member.wait()
            started.append(members)
        yield started
    keeper.cleanup()
