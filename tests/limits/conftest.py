import doors
import pytest


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    """The node that has the databases, and a node of another group."""
    folder, lines = tmp_path_factory.mktemp("fleet"), ["fleet: {name: main}", "insights: {sample_rate: 1}"]
    with doors.node(folder, *lines, group="a") as a, doors.node(folder, *lines, "default_database: ''", group="b") as b:
        yield a, b
