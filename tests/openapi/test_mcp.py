"""Runs MCP's conformance tool.

Its other scenarios need the tools of its own example server, or capabilities that Orion does not declare.
"""

import subprocess

import servers

TOOL = "@modelcontextprotocol/conformance@0.1.16"
SCENARIOS = ["server-initialize", "ping", "tools-list", "resources-list", "prompts-list", "dns-rebinding-protection"]


def test_the_endpoint_passes_the_scenarios_that_apply(tmp_path):
    (port,) = servers.free_ports(1)
    with servers.orion(tmp_path, port) as server:
        server.wait()
        database = server.create("app")
        database.script("CREATE TABLE note (body TEXT)")
        for scenario in SCENARIOS:
            options = ["--url", f"{database.url}/mcp", "--scenario", scenario]
            subprocess.run(["npx", "--yes", TOOL, "server", *options], check=True)
